# Made by `make generate` from docs/tasks/run-one-migration-at-a-time.md.
apiVersion: konductor.io/v1
kind: Mutex
metadata: {name: migrations}
spec: {}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: store}
spec:
  replicas: 5
  selector: {matchLabels: {app: store}}
  template:
    metadata:
      labels: {app: store}
      annotations:
        konductor.io/acquire-mutex: migrations
        konductor.io/acquire-for: migrate
    spec:
      initContainers:
      - name: migrate
        image: busybox:1.37
        command: [sh, -c, 'sleep 5; echo migrated']
        env: # without this, Postgres goes on with the statement of an evicted migration
        - {name: PGOPTIONS, value: -c client_connection_check_interval=1s}
      containers:
      - name: web
        image: busybox:1.37
        command: [sleep, 1d]
