# Made by `make generate` from README.md.
apiVersion: konductor.io/v1
kind: Semaphore
metadata: {name: warehouse}
spec: {permits: 2}
---
apiVersion: batch/v1
kind: Job
metadata: {name: import}
spec:
  completions: 4
  parallelism: 4
  template:
    metadata:
      annotations:
        konductor.io/acquire-semaphore: warehouse
    spec:
      restartPolicy: Never
      containers:
      - {name: import, image: "busybox:1.37", command: [sleep, "2"]}
---
apiVersion: batch/v1
kind: Job
metadata: {name: report}
spec:
  template:
    metadata:
      annotations:
        konductor.io/wait-for: job/import
    spec:
      restartPolicy: Never
      containers:
      - {name: report, image: "busybox:1.37", command: [echo, reported]}
