# Made by `make generate` from deploy/chart. Do not edit.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- namespace.yaml
- chart/files/crds/barriers.yaml
- chart/files/crds/semaphores.yaml
- chart/files/crds/leases.yaml
- chart/files/crds/mutexes.yaml
- chart/files/crds/rwmutexes.yaml
- chart/files/crds/onces.yaml
- chart/files/crds/waitgroups.yaml
- chart/files/crds/gates.yaml
- chart/files/crds/waitrecords.yaml
- base/admission-policies.yaml
- base/controller-rbac.yaml
- base/controller.yaml
- base/disruption.yaml
- base/gated-pods-policy.yaml
- base/ignored-namespaces-policy.yaml
- base/networkpolicies.yaml
- base/pod-policy.yaml
- base/priority.yaml
- base/redis.yaml
- base/users-rbac.yaml
- base/webhook-configuration.yaml
- base/webhook.yaml
configMapGenerator:
- name: konductor-functions
  namespace: konductor-system
  behavior: merge
  files:
  - chart/files/functions.lua.gz.b64
  options:
    disableNameSuffixHash: true
