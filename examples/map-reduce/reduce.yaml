# Made by `make generate` from docs/tasks/wait-for-dynamic-tasks.md.
apiVersion: batch/v1
kind: Job
metadata: {name: reduce-friday}
spec:
  template:
    metadata:
      annotations:
        konductor.io/run: "friday"
        konductor.io/wait-waitgroup: tables
    spec:
      restartPolicy: Never
      containers:
      - name: reduce
        image: busybox:1.37
        command: [echo, reduced]
