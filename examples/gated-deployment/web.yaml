# Made by `make generate` from docs/tasks/require-approval.md.
apiVersion: apps/v1
kind: Deployment
metadata: {name: checkout}
spec:
  replicas: 2
  progressDeadlineSeconds: 86400 # an approval may take a day
  strategy:
    rollingUpdate: {maxUnavailable: 0} # keep all old replicas while the new ones wait
  selector: {matchLabels: {app: checkout}}
  template:
    metadata:
      labels: {app: checkout}
      annotations:
        konductor.io/run: release-1
        konductor.io/wait-gate: approved
    spec:
      containers:
      - name: web
        image: busybox:1.37
        command: [sleep, 1d]
