{{- if .Values.webhook.enabled }}
# The API server calls the webhook neither for kube-system, nor for Konductor's own namespace, nor for those of AKS, so
# that the webhook's outage cannot block their repair. A pod there would run without its waits and locks. This policy
# refuses the change that adds Konductor's annotations there, and never a pod or Job of an existing workload.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  {{- include "konductor.clusterMetadata" (tuple . "webhook" "konductor-ignored-namespaces") | nindent 2 }}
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
    {{- range $version := tuple "new" "old" }}
    - name: {{ $version }}PodAnnotations
      expression: >-
        (request.kind.kind == 'Pod' ? optional.of(variables.{{ $version }})
        : request.kind.kind == 'CronJob' ? variables.{{ $version }}.?spec.?jobTemplate.?spec.?template
        : variables.{{ $version }}.?spec.?template).?metadata.?annotations.orValue({})
    # Konductor's annotations as `PLACE NAME`, also those that stand above the pod template by mistake.
    - name: {{ $version }}Ignored
      expression: >-
        variables.{{ $version }}PodAnnotations[?'konductor.io/inject'].orValue('').trim().lowerAscii() == 'false' ? [] :
        variables.{{ $version }}PodAnnotations.filter(name, name.startsWith('konductor.io/')).map(name, 'pod ' + name)
        + variables.{{ $version }}.?spec.?jobTemplate.?metadata.?annotations.orValue({})
        .filter(name, name.startsWith('konductor.io/')).map(name, 'job ' + name)
        + variables.{{ $version }}.?metadata.?annotations.orValue({})
        .filter(name, name.startsWith('konductor.io/')).map(name, 'top ' + name)
    {{- end }}
    - name: added
      expression: variables.newIgnored.filter(entry, !(entry in variables.oldIgnored))
  validations:
    - expression: variables.added.size() == 0
      messageExpression: >-
        'annotation ' + variables.added[0].split(' ')[1] + ' would do nothing, because Konductor ignores the namespace '
        + request.namespace + ': use another namespace, remove the annotations of Konductor, or give the pod the '
        + 'annotation konductor.io/inject: "false" to run it without its waits and locks'
{{- /* The terms of one selector must all match, so each sort of namespace needs a binding of its own. */}}
{{- $byName := dict "key" "kubernetes.io/metadata.name" "values" (list "kube-system" .Release.Namespace) }}
{{- $ofAks := dict "key" "kubernetes.azure.com/managedby" "values" (list "aks") }}
{{- range $name, $term := dict "konductor-ignored-namespaces" $byName "konductor-ignored-namespaces-aks" $ofAks }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  {{- include "konductor.clusterMetadata" (tuple $ "webhook" $name) | nindent 2 }}
spec:
  policyName: konductor-ignored-namespaces
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchExpressions:
        - key: {{ $term.key }}
          operator: In
          values: {{ toJson $term.values }}
{{- end }}
{{- end }}
