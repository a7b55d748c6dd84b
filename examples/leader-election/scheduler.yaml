# Made by `make generate` from docs/tasks/elect-a-leader.md.
apiVersion: konductor.io/v1
kind: Lease
metadata: {name: scheduler}
spec:
  ttl: 15s
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: scheduler}
spec:
  replicas: 3
  selector: {matchLabels: {app: scheduler}}
  template:
    metadata:
      labels: {app: scheduler}
      annotations:
        konductor.io/connect: scheduler # lets koncli in this container reach Redis
    spec:
      containers:
      - name: scheduler
        image: ghcr.io/konductor/koncli:0.10.0
        command: [koncli, exec, --lease, scheduler, --, sh, -c, 'echo leading; sleep 86400']
