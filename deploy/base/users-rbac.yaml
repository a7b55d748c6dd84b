# Made by `make generate` from deploy/chart. Do not edit.
# Users who may edit a namespace may edit the Konductor objects in it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: konductor-edit
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: users
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [konductor.io]
    resources: [barriers, gates, leases, mutexes, onces, rwmutexes, semaphores, waitgroups, waitrecords]
    verbs: [create, update, patch, delete, deletecollection]
---
# Users who may view a namespace may view the Konductor objects in it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: konductor-view
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: users
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [konductor.io]
    resources: [barriers, gates, leases, mutexes, onces, rwmutexes, semaphores, waitgroups, waitrecords]
    verbs: [get, list, watch]
---
# Reads a namespace's connection to Redis, with its password: bind it in that namespace to users without the role `edit`.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: konductor-connection
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: users
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [konductor-connection]
    verbs: [get]
---
# Forwards a port to Redis, as koncli does on a machine outside the cluster. kubectl needs both verbs.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: konductor-redis-portforward
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: users
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
rules:
  - apiGroups: [""]
    resources: [pods]
    resourceNames: [konductor-redis-0]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods/portforward]
    resourceNames: [konductor-redis-0]
    verbs: [get, create]
