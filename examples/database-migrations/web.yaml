# Made by `make generate` from docs/tasks/migrate-once.md.
apiVersion: konductor.io/v1
kind: Once
metadata: {name: schema}
spec:
  keyed: true # once for each value of konductor.io/run
  ttl: 30s
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: blog}
spec:
  replicas: 3
  strategy:
    rollingUpdate: {maxUnavailable: 0} # keep all old replicas while the new ones wait
  selector: {matchLabels: {app: blog}}
  template:
    metadata:
      labels: {app: blog}
      annotations:
        konductor.io/run: release-1
    spec:
      initContainers:
      - name: migrate
        image: ghcr.io/konductor/koncli:0.10.0
        command: [koncli, once, run, schema, --, sh, -c, 'sleep 20; echo migrated']
      containers:
      - name: web
        image: busybox:1.37
        command: [sleep, 1d]
