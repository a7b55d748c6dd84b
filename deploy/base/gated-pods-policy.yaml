# Made by `make generate` from deploy/chart. Do not edit.
# The webhook has checked a pod's annotations, and built the pod from them. A controller that starts after an edit would
# act on other annotations, or fail to parse them and never remove the scheduling gate. This policy refuses such an
# edit, and never the removal of the gate.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: konductor-gated-pods
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  # An expression that fails must not block the start or the deletion of a pod.
  failurePolicy: Ignore
  matchConditions:
    - name: admitted
      expression: oldObject.metadata.?annotations['konductor.io/status'].hasValue()
    - name: stays-gated
      expression: object.spec.?schedulingGates.orValue([]).exists(gate, gate.name == 'konductor.io/wait')
    - name: not-being-deleted
      expression: "!has(object.metadata.deletionTimestamp)"
  matchConstraints:
    namespaceSelector:
      matchExpressions:
        - key: konductor.io/enabled
          operator: NotIn
          values: ['false', 'False', 'FALSE']
    objectSelector:
      matchExpressions:
        - key: konductor.io/coordinated
          operator: Exists
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [pods]
  validations:
    - expression: >-
        [object, oldObject].all(pod, pod.metadata.?annotations.orValue({}).all(name, !name.startsWith('konductor.io/')
        || object.metadata.?annotations[name] == oldObject.metadata.?annotations[name]))
      message: >-
        the konductor.io annotations of a pod cannot change while it waits behind Konductor's scheduling gate: correct
        the manifest, and replace the pod or its Job
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: konductor-gated-pods
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  policyName: konductor-gated-pods
  validationActions: [Deny]
