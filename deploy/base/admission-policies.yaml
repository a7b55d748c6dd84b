# Made by `make generate` from deploy/chart. Do not edit.
# RBAC grants verbs on whole objects. These policies limit Konductor's accounts to the changes that its code makes, so
# that a stolen token of the controller gives no access to other workloads.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: konductor-controller-secrets
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  failurePolicy: Fail
  matchConditions:
    - name: controller
      expression: request.userInfo.username == 'system:serviceaccount:konductor-system:konductor-controller'
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [secrets]
  validations:
    - expression: object.type == 'Opaque'
      message: The controller may write Secrets of the type Opaque only.
    - expression: >-
        object.metadata.name == 'konductor-connection' ||
        (object.metadata.name in ['konductor-redis', 'konductor-redis-replication', 'konductor-redis-tls']
        && request.namespace == 'konductor-system')
      message: The controller may write its own Secrets only.
    - expression: >-
        request.operation != 'CREATE' || request.namespace == 'konductor-system' ||
        !(request.namespace in ['kube-system', 'kube-public', 'kube-node-lease']) ||
        namespaceObject.metadata.?labels['konductor.io/enabled'].orValue('').lowerAscii() == 'true'
      reason: Forbidden
      message: The controller may connect a namespace of Kubernetes itself only if it has the label konductor.io/enabled=true.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: konductor-controller-network
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  failurePolicy: Fail
  matchConditions:
    - name: controller
      expression: request.userInfo.username == 'system:serviceaccount:konductor-system:konductor-controller'
  matchConstraints:
    resourceRules:
      - apiGroups: [networking.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [networkpolicies]
  validations:
    - expression: >-
        object.metadata.name == 'konductor-redis-clients' && object.spec.policyTypes == ['Ingress']
        && object.spec.?podSelector.?matchLabels['app.kubernetes.io/component'].orValue('') == 'redis'
        && object.spec.?ingress.orValue([]).all(rule, rule.?ports.orValue([]).size() > 0
        && rule.?from.orValue([]).size() > 0 && rule.from.all(peer,
        peer.?namespaceSelector.?matchExpressions.orValue([]).exists(names,
        names.key == 'kubernetes.io/metadata.name' && names.operator == 'In')))
      message: The controller may write no NetworkPolicy but the list of namespaces that may connect to Redis.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: konductor-controller-pods
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  failurePolicy: Fail
  matchConditions:
    - name: controller
      expression: request.userInfo.username == 'system:serviceaccount:konductor-system:konductor-controller'
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE, DELETE]
        resources: [pods, pods/status]
  variables:
    - name: mayBeStopped
      expression: >-
        oldObject.metadata.?annotations['konductor.io/on-lost'].orValue('').trim() in ['delete-pod', 'signal']
        || ['semaphore', 'mutex', 'rwmutex', 'lease'].exists(kind,
        oldObject.metadata.?annotations['konductor.io/acquire-' + kind].hasValue())
    - name: mayBeOutdated
      expression: >-
        (oldObject.spec.?schedulingGates.orValue([]).exists(gate, gate.name == 'konductor.io/wait')
        || (oldObject.?status.?phase.orValue('') == 'Pending'
        && oldObject.spec.?initContainers.orValue([]).exists(container, container.name.startsWith('konductor-'))))
        && oldObject.metadata.?ownerReferences.orValue([]).exists(owner,
        owner.apiVersion == 'apps/v1' && owner.kind == 'StatefulSet' && owner.?controller.orValue(false))
    - name: releasesWhenReady
      expression: oldObject.metadata.?annotations['konductor.io/early-release'].orValue('').trim() == 'ready'
    - name: getsGrants
      expression: >-
        (oldObject.metadata.?annotations['konductor.io/sidecar'].orValue('').trim().lowerAscii() == 'false'
        || variables.releasesWhenReady)
        && oldObject.spec.?schedulingGates.orValue([]).exists(gate, gate.name == 'konductor.io/wait')
  validations:
    - expression: >-
        request.?subResource.orValue('') != 'status' || (object.status.phase == 'Failed'
        && oldObject.spec.?schedulingGates.orValue([]).exists(gate, gate.name == 'konductor.io/wait'))
      message: The controller may change no status of a pod but to fail one that waits behind its scheduling gate.
    - expression: >-
        request.operation == 'DELETE' ||
        (object.spec.containers == oldObject.spec.containers
        && object.spec.?initContainers == oldObject.spec.?initContainers
        && object.spec.?ephemeralContainers == oldObject.spec.?ephemeralContainers
        && object.spec.?tolerations == oldObject.spec.?tolerations
        && object.spec.?nodeSelector == oldObject.spec.?nodeSelector
        && object.spec.?affinity == oldObject.spec.?affinity
        && (object.spec.?activeDeadlineSeconds == oldObject.spec.?activeDeadlineSeconds || variables.mayBeStopped)
        && object.spec.?terminationGracePeriodSeconds == oldObject.spec.?terminationGracePeriodSeconds
        && object.metadata.?labels == oldObject.metadata.?labels
        && object.metadata.?finalizers == oldObject.metadata.?finalizers
        && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences)
      message: >-
        The controller may change nothing but the scheduling gates of a pod, and the activeDeadlineSeconds of a pod
        that it may delete.
    - expression: >-
        request.operation == 'DELETE' || object.metadata.?annotations == oldObject.metadata.?annotations ||
        (variables.mayBeStopped && oldObject.metadata.annotations.all(name, name in object.metadata.annotations)
        && object.metadata.annotations.all(name, name == 'arrival.konductor.io/stopped'
        || (name.startsWith('grant.konductor.io/') && variables.getsGrants)
        || (name == 'grant.konductor.io/released' && variables.releasesWhenReady)
        || name.startsWith('grant.konductor.io/released-')
        || oldObject.metadata.annotations[?name] == optional.of(object.metadata.annotations[name])))
      message: >-
        The controller may change no annotation but arrival.konductor.io/stopped and grant.konductor.io/released-*, of
        a pod that it may delete, those of grant.konductor.io, of a pod without a sidecar that waits behind its
        scheduling gate, and grant.konductor.io/released, of a pod with konductor.io/early-release=ready.
    - expression: >-
        request.operation == 'DELETE' ||
        oldObject.spec.?schedulingGates.orValue([]).all(gate, gate.name.startsWith('konductor.io/')
        || object.spec.?schedulingGates.orValue([]).exists(left, left.name == gate.name))
      message: The controller may remove no scheduling gates but its own.
    - expression: request.operation != 'DELETE' || variables.mayBeStopped || variables.mayBeOutdated
      message: >-
        The controller may delete no pods but those whose annotations acquire permits, those with the annotation
        konductor.io/on-lost=delete-pod or signal, and those of StatefulSets that wait behind its scheduling gate
        or are pending with its init containers.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: konductor-tombstones
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  failurePolicy: Fail
  matchConditions:
    - name: konductor
      expression: request.userInfo.username in ['system:serviceaccount:konductor-system:konductor-controller', 'system:serviceaccount:konductor-system:konductor-webhook']
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE, DELETE]
        resources: [configmaps]
  validations:
    - expression: request.name.startsWith('konductor-tombstone-')
      message: Konductor may create and delete no ConfigMaps but its tombstones.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: konductor-webhook
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  failurePolicy: Fail
  matchConditions:
    - name: webhook
      expression: request.userInfo.username == 'system:serviceaccount:konductor-system:konductor-webhook'
  matchConstraints:
    resourceRules:
      - apiGroups: [admissionregistration.k8s.io]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
  validations:
    - expression: >-
        object.webhooks.size() == oldObject.webhooks.size() && object.webhooks.all(hook,
        oldObject.webhooks.exists(old, old.name == hook.name
        && old.clientConfig.?service == hook.clientConfig.?service
        && old.clientConfig.?url == hook.clientConfig.?url
        && old.rules == hook.rules
        && old.failurePolicy == hook.failurePolicy
        && old.matchPolicy == hook.matchPolicy
        && old.sideEffects == hook.sideEffects
        && old.timeoutSeconds == hook.timeoutSeconds
        && old.?namespaceSelector == hook.?namespaceSelector
        && old.?objectSelector == hook.?objectSelector
        && old.?matchConditions == hook.?matchConditions))
      message: The webhook may change nothing but the CA bundles of its configurations.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: konductor-webhook-secrets
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  failurePolicy: Fail
  matchConditions:
    - name: webhook
      expression: request.userInfo.username == 'system:serviceaccount:konductor-system:konductor-webhook'
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [secrets]
  validations:
    - expression: object.metadata.name == 'konductor-webhook' && object.type in ['Opaque', 'kubernetes.io/tls']
      message: The webhook may write no Secret but that of its certificate.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: konductor-controller-secrets
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  policyName: konductor-controller-secrets
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: konductor-controller-network
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  policyName: konductor-controller-network
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: konductor-controller-pods
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  policyName: konductor-controller-pods
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: konductor-tombstones
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  policyName: konductor-tombstones
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: konductor-webhook
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  policyName: konductor-webhook
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: konductor-webhook-secrets
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  policyName: konductor-webhook-secrets
  validationActions: [Deny]
