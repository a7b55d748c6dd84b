# Made by `make generate` from deploy/chart. Do not edit.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: priority
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
description: What coordinates other pods goes before them.
value: 1000000
