# Made by `make generate` from deploy/chart. Do not edit.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: konductor-controller
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
automountServiceAccountToken: false
---
# What the controller may do is what its code does: a test compares the two.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: konductor-controller
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
rules:
  - apiGroups: [konductor.io]
    resources: [barriers, gates, leases, mutexes, onces, rwmutexes, semaphores, waitgroups]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [konductor.io]
    resources: [barriers/status, gates/status, leases/status, mutexes/status, onces/status, rwmutexes/status, semaphores/status, waitgroups/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, patch, delete]
  - apiGroups: [""]
    resources: [pods/status]
    verbs: [patch]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, watch]
  # For konductor.io/wait-for, it remembers the Jobs that each run of a CronJob awaits.
  - apiGroups: [batch]
    resources: [cronjobs]
    verbs: [get, list]
  - apiGroups: [apps]
    resources: [deployments, statefulsets, daemonsets]
    verbs: [get, list, watch]
  # For konductor.io/wait-for, it records which Jobs each revision of a workload has passed.
  - apiGroups: [apps]
    resources: [replicasets, controllerrevisions]
    verbs: [get, list]
  # With the admission plugin OwnerReferencesPermissionEnforcement, giving a restored record its owner takes `delete`.
  - apiGroups: [konductor.io]
    resources: [waitrecords]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [namespaces, nodes]
    verbs: [list, watch]
  # It watches the Events that say that a ResourceQuota has refused the pods of a Job, and looks for image pulls.
  - apiGroups: [""]
    resources: [events]
    verbs: [create, list, watch]
  # Of all Secrets it can read those that it makes, and no other.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [konductor-connection]
    verbs: [get, list, watch, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: konductor-controller
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: konductor-controller
subjects:
  - kind: ServiceAccount
    name: konductor-controller
    namespace: konductor-system
---
# In its own namespace: the tombstones of deleted pods, the password and the certificate of Redis, and the policy with
# the namespaces that may connect.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: konductor-controller
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
rules:
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [list, watch, delete]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [konductor-redis]
    verbs: [get]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [konductor-redis-tls]
    verbs: [get, patch]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [create]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    resourceNames: [konductor-redis-clients]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: konductor-controller
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: konductor-controller
subjects:
  - kind: ServiceAccount
    name: konductor-controller
    namespace: konductor-system
