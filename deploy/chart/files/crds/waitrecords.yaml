# Made by `make generate` from the models in konductor_core/models. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: waitrecords.konductor.io
  labels:
    app.kubernetes.io/part-of: konductor
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: konductor.io
  scope: Namespaced
  names:
    kind: WaitRecord
    listKind: WaitRecordList
    plural: waitrecords
    singular: waitrecord
  versions:
  - name: v1
    served: true
    storage: true
    additionalPrinterColumns:
    - name: Passed
      type: string
      jsonPath: .spec.passed
    - name: Run
      type: string
      jsonPath: .spec.run
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        type: object
        description: Records that its owner, a revision of a workload, no longer has to wait for some Jobs.
        required:
        - spec
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            description: What the revision has passed.
            required:
            - passed
            properties:
              passed:
                type: array
                description: The conditions that were met, as NAMESPACE/job/NAME=STATE, and perhaps :VALUE.
                items:
                  type: string
              run:
                type: string
                description: The run of the pod that has passed them; empty for none.
