# Made by `make generate` from deploy/chart. Do not edit.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  annotations:
    admissions.enforcer/disabled: "true"
  name: konductor-webhook
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: '0.10.0'
webhooks:
- name: pods.webhook.konductor.io
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: konductor-webhook
      namespace: 'konductor-system'
      path: /mutate
      port: 443
  failurePolicy: Fail
  matchPolicy: Equivalent
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - 'konductor-system'
    - key: konductor.io/enabled
      operator: NotIn
      values:
      - 'false'
      - 'False'
      - 'FALSE'
    - key: kubernetes.azure.com/managedby
      operator: NotIn
      values:
      - aks
  sideEffects: None
  timeoutSeconds: 10
  rules:
  - apiGroups:
    - ''
    apiVersions:
    - v1
    operations:
    - CREATE
    resources:
    - pods
    scope: Namespaced
  matchConditions:
  - name: annotated
    expression: (has(object.metadata.annotations) && object.metadata.annotations.exists(k, k.startsWith('konductor.io/')))
      || (!has(object.metadata.ownerReferences) && type(object.spec.containers) == list && object.spec.containers.exists(c,
      has(c.env) && c.env.exists(v, v.name == 'KONDUCTOR_ARRIVAL_NAME') && c.env.exists(v, v.name == 'KONDUCTOR_POD_UID')))
  reinvocationPolicy: IfNeeded
- name: environment.webhook.konductor.io
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: konductor-webhook
      namespace: 'konductor-system'
      path: /mutate
      port: 443
  failurePolicy: Ignore
  matchPolicy: Equivalent
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - 'konductor-system'
    - key: konductor.io/enabled
      operator: NotIn
      values:
      - 'false'
      - 'False'
      - 'FALSE'
    - key: kubernetes.azure.com/managedby
      operator: NotIn
      values:
      - aks
    - key: konductor.io/enabled
      operator: In
      values:
      - 'true'
      - 'True'
      - 'TRUE'
  sideEffects: None
  timeoutSeconds: 5
  rules:
  - apiGroups:
    - ''
    apiVersions:
    - v1
    operations:
    - CREATE
    resources:
    - pods
    scope: Namespaced
  matchConditions:
  - name: unchanged
    expression: '!has(object.metadata.annotations) || !(''konductor.io/status'' in object.metadata.annotations)'
  reinvocationPolicy: IfNeeded
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  annotations:
    admissions.enforcer/disabled: "true"
  name: konductor-webhook
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: '0.10.0'
webhooks:
- name: templates.webhook.konductor.io
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: konductor-webhook
      namespace: 'konductor-system'
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchPolicy: Equivalent
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - 'konductor-system'
    - key: konductor.io/enabled
      operator: NotIn
      values:
      - 'false'
      - 'False'
      - 'FALSE'
    - key: kubernetes.azure.com/managedby
      operator: NotIn
      values:
      - aks
  sideEffects: None
  timeoutSeconds: 5
  rules:
  - apiGroups:
    - apps
    apiVersions:
    - v1
    operations:
    - CREATE
    - UPDATE
    resources:
    - deployments
    - statefulsets
    - daemonsets
    - replicasets
    scope: Namespaced
  - apiGroups:
    - batch
    apiVersions:
    - v1
    operations:
    - CREATE
    - UPDATE
    resources:
    - jobs
    scope: Namespaced
  matchConditions:
  - name: annotated
    expression: ((has(object.metadata.annotations) && object.metadata.annotations.exists(k, k.matches('(?i)^[^/]*(kon|ndu|uct|ukt)[^/]*[./]|^(wait|acquire|arrive|done)-')))
      || (has(object.metadata.labels) && object.metadata.labels.exists(k, k.matches('(?i)^[^/]*(kon|ndu|uct|ukt)[^/]*[./]|^(wait|acquire|arrive|done)-'))))
      || (has(object.spec) && has(object.spec.template) && has(object.spec.template.metadata) && ((has(object.spec.template.metadata.annotations)
      && object.spec.template.metadata.annotations.exists(k, k.matches('(?i)^[^/]*(kon|ndu|uct|ukt)[^/]*[./]|^(wait|acquire|arrive|done)-')))
      || (has(object.spec.template.metadata.labels) && object.spec.template.metadata.labels.exists(k, k.matches('(?i)^[^/]*(kon|ndu|uct|ukt)[^/]*[./]|^(wait|acquire|arrive|done)-')))))
      || (request.kind.kind == 'Job' && request.operation == 'CREATE' && (object.spec.template.spec.containers + object.spec.template.spec.?initContainers.orValue([])).exists(c,
      (c.?command.orValue([]) + c.?args.orValue([])).exists(w, w.contains('koncli'))))
- name: cronjobs.webhook.konductor.io
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: konductor-webhook
      namespace: 'konductor-system'
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchPolicy: Equivalent
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - 'konductor-system'
    - key: konductor.io/enabled
      operator: NotIn
      values:
      - 'false'
      - 'False'
      - 'FALSE'
    - key: kubernetes.azure.com/managedby
      operator: NotIn
      values:
      - aks
  sideEffects: None
  timeoutSeconds: 5
  rules:
  - apiGroups:
    - batch
    apiVersions:
    - v1
    operations:
    - CREATE
    - UPDATE
    resources:
    - cronjobs
    scope: Namespaced
  matchConditions:
  - name: annotated
    expression: ((has(object.metadata.annotations) && object.metadata.annotations.exists(k, k.matches('(?i)^[^/]*(kon|ndu|uct|ukt)[^/]*[./]|^(wait|acquire|arrive|done)-')))
      || (has(object.metadata.labels) && object.metadata.labels.exists(k, k.matches('(?i)^[^/]*(kon|ndu|uct|ukt)[^/]*[./]|^(wait|acquire|arrive|done)-'))))
      || (has(object.spec) && has(object.spec.jobTemplate) && has(object.spec.jobTemplate.metadata) && ((has(object.spec.jobTemplate.metadata.annotations)
      && object.spec.jobTemplate.metadata.annotations.exists(k, k.matches('(?i)^[^/]*(kon|ndu|uct|ukt)[^/]*[./]|^(wait|acquire|arrive|done)-')))
      || (has(object.spec.jobTemplate.metadata.labels) && object.spec.jobTemplate.metadata.labels.exists(k, k.matches('(?i)^[^/]*(kon|ndu|uct|ukt)[^/]*[./]|^(wait|acquire|arrive|done)-')))))
      || (has(object.spec) && has(object.spec.jobTemplate) && has(object.spec.jobTemplate.spec) && has(object.spec.jobTemplate.spec.template)
      && has(object.spec.jobTemplate.spec.template.metadata) && ((has(object.spec.jobTemplate.spec.template.metadata.annotations)
      && object.spec.jobTemplate.spec.template.metadata.annotations.exists(k, k.matches('(?i)^[^/]*(kon|ndu|uct|ukt)[^/]*[./]|^(wait|acquire|arrive|done)-')))
      || (has(object.spec.jobTemplate.spec.template.metadata.labels) && object.spec.jobTemplate.spec.template.metadata.labels.exists(k,
      k.matches('(?i)^[^/]*(kon|ndu|uct|ukt)[^/]*[./]|^(wait|acquire|arrive|done)-')))))
- name: barepods.webhook.konductor.io
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: konductor-webhook
      namespace: 'konductor-system'
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchPolicy: Equivalent
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - 'konductor-system'
    - key: konductor.io/enabled
      operator: NotIn
      values:
      - 'false'
      - 'False'
      - 'FALSE'
    - key: kubernetes.azure.com/managedby
      operator: NotIn
      values:
      - aks
  sideEffects: None
  timeoutSeconds: 5
  rules:
  - apiGroups:
    - ''
    apiVersions:
    - v1
    operations:
    - CREATE
    resources:
    - pods
    scope: Namespaced
  matchConditions:
  - name: bare
    expression: '!has(object.metadata.ownerReferences)'
  - name: meant
    expression: (has(object.metadata.annotations) && object.metadata.annotations.exists(k, k.matches('(?i)^[^/]*(kon|ndu|uct|ukt)[^/]*[./]|^(wait|acquire|arrive|done)-')
      && !k.startsWith('konductor.io/') && k != 'arrival.konductor.io/work')) || (has(object.metadata.labels) && object.metadata.labels.exists(k,
      k.matches('(?i)^[^/]*(kon|ndu|uct|ukt)[^/]*[./]|^(wait|acquire|arrive|done)-') && k != 'konductor.io/coordinated'))
- name: objects.webhook.konductor.io
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: konductor-webhook
      namespace: 'konductor-system'
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchPolicy: Equivalent
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - 'konductor-system'
    - key: konductor.io/enabled
      operator: NotIn
      values:
      - 'false'
      - 'False'
      - 'FALSE'
    - key: kubernetes.azure.com/managedby
      operator: NotIn
      values:
      - aks
  sideEffects: None
  timeoutSeconds: 5
  rules:
  - apiGroups:
    - konductor.io
    apiVersions:
    - v1
    operations:
    - CREATE
    - UPDATE
    - DELETE
    resources:
    - barriers
    - semaphores
    - leases
    - mutexes
    - rwmutexes
    - onces
    - waitgroups
    - gates
    scope: Namespaced
  matchConditions:
  - name: used
    expression: request.operation != 'DELETE' || (has(oldObject.status) && ((has(oldObject.status.holdersTotal) && oldObject.status.holdersTotal
      > 0) || (has(oldObject.status.keysBusy) && oldObject.status.keysBusy > 0) || (has(oldObject.status.waiting) && oldObject.status.waiting
      > 0)))
- name: endedpods.webhook.konductor.io
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: konductor-webhook
      namespace: 'konductor-system'
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchPolicy: Equivalent
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - 'konductor-system'
    - key: konductor.io/enabled
      operator: NotIn
      values:
      - 'false'
      - 'False'
      - 'FALSE'
    - key: kubernetes.azure.com/managedby
      operator: NotIn
      values:
      - aks
  sideEffects: NoneOnDryRun
  timeoutSeconds: 5
  rules:
  - apiGroups:
    - ''
    apiVersions:
    - v1
    operations:
    - DELETE
    resources:
    - pods
    scope: Namespaced
  matchConditions:
  - name: ended
    expression: oldObject.?status.?phase.orValue('') == 'Failed' || ((oldObject.?status.?phase.orValue('') == 'Succeeded'
      || 'konductor.io/main-container' in oldObject.metadata.?annotations.orValue({})) && (oldObject.metadata.?annotations.orValue({}).exists(k,
      k in ['konductor.io/arrive-barrier', 'konductor.io/done-waitgroup', 'arrival.konductor.io/stopped']) || oldObject.metadata.?annotations.orValue({})[?'konductor.io/on-lost'].orValue('').contains('signal')))
  objectSelector:
    matchExpressions:
    - key: konductor.io/coordinated
      operator: Exists
- name: endedjobs.webhook.konductor.io
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: konductor-webhook
      namespace: 'konductor-system'
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchPolicy: Equivalent
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - kube-system
      - 'konductor-system'
    - key: konductor.io/enabled
      operator: NotIn
      values:
      - 'false'
      - 'False'
      - 'FALSE'
    - key: kubernetes.azure.com/managedby
      operator: NotIn
      values:
      - aks
  sideEffects: NoneOnDryRun
  timeoutSeconds: 5
  rules:
  - apiGroups:
    - batch
    apiVersions:
    - v1
    operations:
    - DELETE
    resources:
    - jobs
    scope: Namespaced
  matchConditions:
  - name: ended
    expression: has(oldObject.spec.template.metadata.annotations) && oldObject.spec.template.metadata.annotations.exists(k,
      k.startsWith('konductor.io/'))
