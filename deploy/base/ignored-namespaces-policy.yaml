# Made by `make generate` from deploy/chart. Do not edit.
# The API server calls the webhook neither for kube-system, nor for Konductor's own namespace, nor for those of AKS, so
# that the webhook's outage cannot block their repair. A pod there would run without its waits and locks. This policy
# refuses the change that adds Konductor's annotations there, and never a pod or Job of an existing workload.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: konductor-ignored-namespaces
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  # An expression that fails must not block the cluster's own workloads.
  failurePolicy: Ignore
  matchConditions:
    - name: not-made-by-an-owner
      expression: >-
        !(request.kind.kind in ['Pod', 'Job', 'ReplicaSet']) || object.metadata.?ownerReferences.orValue([]).size() == 0
    - name: not-a-mirror-pod
      expression: request.kind.kind != 'Pod' || !object.metadata.?annotations['kubernetes.io/config.mirror'].hasValue()
    - name: not-a-rerun
      expression: >-
        request.kind.kind != 'Job' || request.operation != 'CREATE'
        || !object.metadata.?annotations['arrival.konductor.io/first-created'].hasValue()
  matchConstraints:
    namespaceSelector:
      matchExpressions:
        - key: konductor.io/enabled
          operator: NotIn
          values: ['false', 'False', 'FALSE']
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [replicationcontrollers]
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [deployments, statefulsets, daemonsets, replicasets]
      - apiGroups: [batch]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [jobs, cronjobs]
  variables:
    # `dyn` lets one expression read kinds that have different fields.
    - name: new
      expression: dyn(object)
    - name: old
      expression: "request.operation == 'CREATE' ? dyn({}) : dyn(oldObject)"
    - name: newPodAnnotations
      expression: >-
        (request.kind.kind == 'Pod' ? optional.of(variables.new)
        : request.kind.kind == 'CronJob' ? variables.new.?spec.?jobTemplate.?spec.?template
        : variables.new.?spec.?template).?metadata.?annotations.orValue({})
    # Konductor's annotations as `PLACE NAME`, also those that stand above the pod template by mistake.
    - name: newIgnored
      expression: >-
        variables.newPodAnnotations[?'konductor.io/inject'].orValue('').trim().lowerAscii() == 'false' ? [] :
        variables.newPodAnnotations.filter(name, name.startsWith('konductor.io/')).map(name, 'pod ' + name)
        + variables.new.?spec.?jobTemplate.?metadata.?annotations.orValue({})
        .filter(name, name.startsWith('konductor.io/')).map(name, 'job ' + name)
        + variables.new.?metadata.?annotations.orValue({})
        .filter(name, name.startsWith('konductor.io/')).map(name, 'top ' + name)
    - name: oldPodAnnotations
      expression: >-
        (request.kind.kind == 'Pod' ? optional.of(variables.old)
        : request.kind.kind == 'CronJob' ? variables.old.?spec.?jobTemplate.?spec.?template
        : variables.old.?spec.?template).?metadata.?annotations.orValue({})
    # Konductor's annotations as `PLACE NAME`, also those that stand above the pod template by mistake.
    - name: oldIgnored
      expression: >-
        variables.oldPodAnnotations[?'konductor.io/inject'].orValue('').trim().lowerAscii() == 'false' ? [] :
        variables.oldPodAnnotations.filter(name, name.startsWith('konductor.io/')).map(name, 'pod ' + name)
        + variables.old.?spec.?jobTemplate.?metadata.?annotations.orValue({})
        .filter(name, name.startsWith('konductor.io/')).map(name, 'job ' + name)
        + variables.old.?metadata.?annotations.orValue({})
        .filter(name, name.startsWith('konductor.io/')).map(name, 'top ' + name)
    - name: added
      expression: variables.newIgnored.filter(entry, !(entry in variables.oldIgnored))
  validations:
    - expression: variables.added.size() == 0
      messageExpression: >-
        'annotation ' + variables.added[0].split(' ')[1] + ' would do nothing, because Konductor ignores the namespace '
        + request.namespace + ': use another namespace, remove the annotations of Konductor, or give the pod the '
        + 'annotation konductor.io/inject: "false" to run it without its waits and locks'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: konductor-ignored-namespaces
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  policyName: konductor-ignored-namespaces
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: ["kube-system","konductor-system"]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: konductor-ignored-namespaces-aks
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  policyName: konductor-ignored-namespaces
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.azure.com/managedby
          operator: In
          values: ["aks"]
