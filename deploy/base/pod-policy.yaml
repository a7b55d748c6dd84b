# Made by `make generate` from deploy/chart. Do not edit.
# Refuses pods with annotations that the webhook has not seen. It stays when the release is uninstalled, as the CRDs do,
# so that no pod runs unguarded until Konductor is installed again.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: konductor-guarded-pods
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  failurePolicy: Fail
  matchConditions:
    - name: annotated
      expression: >-
        object.metadata.?annotations.orValue({}).exists(name,
        name.matches('^konductor[.]io/(wait|acquire|arrive|done)-'))
    - name: meant
      expression: >-
        object.metadata.annotations[?'konductor.io/inject'].orValue('').trim().lowerAscii() != 'false'
        && !('kubernetes.io/config.mirror' in object.metadata.annotations)
  matchConstraints:
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: [kube-system, konductor-system]
        - key: konductor.io/enabled
          operator: NotIn
          values: ['false', 'False', 'FALSE']
        - key: kubernetes.azure.com/managedby
          operator: NotIn
          values: [aks]
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
  validations:
    - expression: "'konductor.io/status' in object.metadata.annotations"
      message: >-
        Konductor's webhook is not installed, so nothing would wait or acquire for this pod. Install Konductor, or
        delete the ValidatingAdmissionPolicy konductor-guarded-pods
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: konductor-guarded-pods
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  policyName: konductor-guarded-pods
  validationActions: [Deny]
