# Made by `make generate` from docs/tasks/start-replicas-in-turn.md.
apiVersion: konductor.io/v1
kind: Mutex
metadata: {name: schema}
spec: {maxHold: 10m} # longer than your slowest start
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 5
  selector: {matchLabels: {app: web}}
  template:
    metadata:
      labels: {app: web, release: v1-4-0} # only a worker that waits for web needs the release
      annotations:
        konductor.io/acquire-mutex: schema
        konductor.io/early-release: ready
    spec:
      containers:
      - name: web
        image: busybox:1.37
        command: [sh, -c, 'sleep 5; echo migrated; touch /state/ready; exec sleep 1d']
        readinessProbe:
          exec: {command: [test, -e, /state/ready]}
          periodSeconds: 1
        volumeMounts: [{name: state, mountPath: /state}]
      volumes: [{name: state, emptyDir: {}}]
