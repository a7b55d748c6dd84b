# Made by `make generate` from docs/tasks/cancel-outdated-deployments.md.
apiVersion: batch/v1
kind: Job
metadata: {name: deploy-ci-301}
spec:
  backoffLimit: 0 # a cancelled Job needs no retry
  template:
    metadata:
      annotations:
        konductor.io/acquire-mutex: production
    spec:
      restartPolicy: Never
      containers:
      - name: deploy
        image: busybox:1.37
        command: [sh, -c, 'sleep 40; echo deployed shop-1.0']
