# Made by `make generate` from docs/tasks/run-a-job-after-another.md.
apiVersion: batch/v1
kind: Job
metadata: {name: build}
spec:
  backoffLimit: 0
  template:
    metadata:
      annotations:
        konductor.io/run: monday
    spec:
      restartPolicy: Never
      containers:
      - name: build
        image: busybox:1.37
        command: [sh, -c, 'sleep 20; echo built']
---
apiVersion: batch/v1
kind: Job
metadata: {name: publish}
spec:
  template:
    metadata:
      annotations:
        konductor.io/run: monday
        konductor.io/wait-for: job/build
    spec:
      restartPolicy: Never
      containers:
      - name: publish
        image: busybox:1.37
        command: [echo, published]
