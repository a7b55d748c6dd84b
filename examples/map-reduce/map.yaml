# Made by `make generate` from docs/tasks/wait-for-dynamic-tasks.md.
apiVersion: batch/v1
kind: Job
metadata: {name: map-orders-friday}
spec:
  backoffLimit: 0
  template:
    metadata:
      annotations:
        konductor.io/run: "friday"
        konductor.io/done-waitgroup: tables
    spec:
      restartPolicy: Never
      containers:
      - name: map
        image: busybox:1.37
        command: [sh, -c, 'sleep 20; echo mapped orders']
