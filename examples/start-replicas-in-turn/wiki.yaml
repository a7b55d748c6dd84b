# Made by `make generate` from docs/tasks/start-replicas-in-turn.md.
apiVersion: konductor.io/v1
kind: Mutex
metadata: {name: startup}
spec: {maxHold: 10m} # longer than your slowest start
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: wiki}
spec:
  replicas: 5
  selector: {matchLabels: {app: wiki}}
  template:
    metadata:
      labels: {app: wiki, release: v1-4-0} # only a worker that waits for wiki needs the release
      annotations:
        konductor.io/acquire-mutex: startup
        konductor.io/early-release: ready
    spec:
      containers:
      - name: wiki
        image: busybox:1.37
        command: [sh, -c, 'sleep 5; echo migrated; touch /state/ready; exec sleep 1d']
        readinessProbe:
          exec: {command: [test, -e, /state/ready]}
          periodSeconds: 1
        volumeMounts: [{name: state, mountPath: /state}]
      volumes: [{name: state, emptyDir: {}}]
