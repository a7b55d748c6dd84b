# Made by `make generate` from docs/tasks/cancel-outdated-deployments.md.
apiVersion: batch/v1
kind: Job
metadata: {name: migrate-ci-401}
spec:
  backoffLimit: 0
  template:
    metadata:
      annotations:
        konductor.io/run: ci-401
        konductor.io/acquire-mutex: preview
        konductor.io/hold-until: barrier/released
        konductor.io/arrive-barrier: released
    spec:
      restartPolicy: Never
      containers:
      - name: task
        image: busybox:1.37
        command: [sh, -c, 'sleep 20; echo done']
