# Made by `make generate` from deploy/chart. Do not edit.
# A drain waits until the other replicas are ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: konductor-controller
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: konductor
      app.kubernetes.io/component: controller
---
# A drain waits until the other replicas are ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: konductor-webhook
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: konductor
      app.kubernetes.io/component: webhook
