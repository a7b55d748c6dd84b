# Made by `make generate` from docs/tasks/limit-concurrent-jobs.md.
apiVersion: batch/v1
kind: Job
metadata: {name: load-orders}
spec:
  completions: 3
  parallelism: 3
  template:
    metadata:
      annotations:
        konductor.io/acquire-semaphore: loaders
    spec:
      restartPolicy: Never
      containers:
      - name: load
        image: busybox:1.37
        command: [sh, -c, 'sleep 20; echo loaded']
---
apiVersion: batch/v1
kind: Job
metadata: {name: load-customers}
spec:
  template:
    metadata:
      annotations:
        konductor.io/acquire-semaphore: loaders
    spec:
      restartPolicy: Never
      containers:
      - name: load
        image: busybox:1.37
        command: [sh, -c, 'sleep 20; echo loaded']
