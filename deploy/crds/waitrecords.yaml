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
    - name: Outcome
      type: string
      jsonPath: .spec.outcome.state
    - name: Proof for
      type: string
      jsonPath: .spec.proof.kind
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        type: object
        description: Remembers awaited Jobs, so that pods can start after those Jobs are deleted.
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
            description: What a revision has passed, or an outcome, or a proof.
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
                description: The run of the pod, or of the Job; empty for none.
              outcome:
                type: object
                description: What one Job of this namespace did.
                required:
                - job
                - uid
                - state
                - work
                - createdAt
                - version
                properties:
                  job:
                    type: string
                    description: The Job's name.
                  uid:
                    type: string
                    description: The Job's uid.
                  state:
                    type: string
                    description: How the Job has ended. Finished is a failure that may have been a cancellation.
                    enum:
                    - Unfinished
                    - Finished
                    - Complete
                    - Failed
                    - Stopped
                    - Superseded
                  succeeded:
                    type: integer
                    format: int64
                    description: The Job's completions.
                  work:
                    type: string
                    description: What all attempts of the Job share.
                  cronJob:
                    type: string
                    description: The name of the Job's CronJob.
                  labels:
                    type: object
                    description: The Job's labels.
                    additionalProperties:
                      type: string
                  createdAt:
                    type: string
                    description: When the Job was created.
                    format: date-time
                  endedAt:
                    type: string
                    description: When the Job has ended.
                    format: date-time
                  version:
                    type: integer
                    format: int64
                    description: The Job's resource version.
                  witnesses:
                    type: array
                    description: The outcome counts for the owners of the proofs with these IDs.
                    items:
                      type: string
              proof:
                type: object
                description: Which outcomes count for the record's owner.
                required:
                - kind
                - witness
                properties:
                  kind:
                    type: string
                    description: The kind of the owner.
                    enum:
                    - Deployment
                    - StatefulSet
                    - DaemonSet
                    - ReplicaSet
                    - ControllerRevision
                    - Job
                    - Pod
                    - CronJob
                  witness:
                    type: string
                    description: The ID under which outcomes name the owner.
                  jobs:
                    type: array
                    description: The uids of further Jobs whose outcomes count.
                    items:
                      type: string
                  since:
                    type: string
                    description: When the CronJob's own Job of the run had last succeeded.
                    format: date-time
