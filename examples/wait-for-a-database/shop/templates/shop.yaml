# Made by `make generate` from docs/tasks/wait-for-a-database.md.
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  selector: {app: db}
  ports: [{port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata:
      labels: {app: db}
    spec:
      containers:
      - name: postgres
        image: postgres:18
        env: [{name: POSTGRES_HOST_AUTH_METHOD, value: trust}]
        readinessProbe: {exec: {command: [pg_isready, -h, 127.0.0.1]}, periodSeconds: 2}
---
apiVersion: konductor.io/v1
kind: Mutex
metadata: {name: schema}
spec: {}
---
{{- define "migration" }}
  backoffLimit: 0
  template:
    metadata:
      labels: {app: migrate}
      annotations:
        konductor.io/wait-for: service/db # unlike the StatefulSet, it is ready with one good pod
        konductor.io/acquire-mutex: schema # an earlier release's migration may still run
        konductor.io/sidecar: "false" # the pod queues unscheduled, and gets no extra container
    spec:
      restartPolicy: Never
      containers:
      - name: migrate
        image: busybox:1.37
        command: [sh, -c, 'sleep 20; echo migrated to {{ .Values.schema | default .Values.version }}']
        env: # without this, Postgres goes on with the statement of an evicted migration
        - {name: PGOPTIONS, value: -c client_connection_check_interval=1s}
{{- end }}
# The Job is named by what it runs. .Release.Revision would always be 1 in helm template.
{{- $job := printf "migrate-%s" (include "migration" . | sha256sum | trunc 10) }}
apiVersion: batch/v1
kind: Job # no hook: with --wait, a post hook and web would wait for each other
metadata:
  name: {{ $job }}
  annotations:
    argocd.argoproj.io/sync-options: PruneLast=true # the next sync lets this migration finish
spec: {{- include "migration" . }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  progressDeadlineSeconds: 86400 # waiting counts, and Helm gives up when this has passed
  strategy:
    rollingUpdate: {maxUnavailable: 0} # keep all old replicas while the new ones wait
  selector: {matchLabels: {app: web}}
  template:
    metadata:
      labels: {app: web}
      annotations:
        konductor.io/wait-for: "job/{{ $job }}, service/db"
    spec:
      containers:
      - name: web
        image: busybox:1.37
        command: [sh, -c, 'echo serving {{ .Values.version }}; sleep 1d']
