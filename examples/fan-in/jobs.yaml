# Made by `make generate` from docs/tasks/fan-in.md.
apiVersion: batch/v1
kind: Job
metadata: {name: extract-orders, labels: {stage: extract}}
spec:
  completions: 2
  parallelism: 2
  completionMode: Indexed
  template:
    metadata:
      annotations:
        konductor.io/run: wednesday
    spec:
      restartPolicy: Never
      containers:
      - name: extract
        image: busybox:1.37
        command: [sh, -c, 'sleep 5; echo extracted']
---
apiVersion: batch/v1
kind: Job
metadata: {name: extract-customers, labels: {stage: extract}}
spec:
  backoffLimit: 0
  template:
    metadata:
      annotations:
        konductor.io/run: wednesday
    spec:
      restartPolicy: Never
      containers:
      - name: extract
        image: busybox:1.37
        command: [sh, -c, 'sleep 30; echo extracted']
---
apiVersion: batch/v1
kind: Job
metadata: {name: merge}
spec:
  backoffLimit: 0
  template:
    metadata:
      annotations:
        konductor.io/run: wednesday
        konductor.io/wait-for: job[stage=extract]:2
    spec:
      restartPolicy: Never
      containers:
      - name: merge
        image: busybox:1.37
        command: [echo, merged]
