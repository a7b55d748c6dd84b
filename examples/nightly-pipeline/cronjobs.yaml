# Made by `make generate` from docs/tasks/chain-cronjobs.md.
apiVersion: batch/v1
kind: CronJob
metadata: {name: extract}
spec:
  schedule: "30 23 * * *"
  timeZone: Etc/UTC
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        metadata:
          annotations:
            konductor.io/run: "$(scheduled-6h:%Y-%m-%d)"
        spec:
          restartPolicy: Never
          containers:
          - name: extract
            image: busybox:1.37
            command: [sh, -c, 'sleep 20; echo extracted $KONDUCTOR_RUN']
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: "30 0 * * *"
  timeZone: Etc/UTC
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        metadata:
          annotations:
            konductor.io/run: "$(scheduled-6h:%Y-%m-%d)"
            konductor.io/wait-for: cronjob/extract
            konductor.io/wait-timeout: 20h
        spec:
          restartPolicy: Never
          containers:
          - name: report
            image: busybox:1.37
            command: [sh, -c, 'echo reported $KONDUCTOR_RUN']
