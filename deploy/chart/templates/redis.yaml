{{- if .Values.redis.enabled }}
{{- $tls := include "konductor.redisCertificate" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "konductor.metadata" (tuple . "redis" "konductor-redis") | nindent 2 }}
data:
  {{- include "konductor.redisFiles" . | nindent 2 }}
---
# Apart from the configuration: new functions do not restart Redis.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "konductor.metadata" (tuple . "redis" "konductor-functions") | nindent 2 }}
data:
  library.lua: |
    {{- .Files.Get "files/functions.lua" | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "konductor.metadata" (tuple . "redis" "konductor-redis") | nindent 2 }}
spec:
  selector:
    {{- include "konductor.selector" (tuple . "redis") | nindent 4 }}
  ports:
    - name: redis
      port: {{ include "konductor.redisPort" . }}
      targetPort: redis
    {{- if $tls }}
    - name: redis-plain
      port: 6379
      targetPort: redis-plain
    {{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "konductor.metadata" (tuple . "redis" "konductor-redis") | nindent 2 }}
spec:
  replicas: 1
  serviceName: konductor-redis
  selector:
    matchLabels:
      {{- include "konductor.selector" (tuple . "redis") | nindent 6 }}
  template:
    metadata:
      {{- $checksum := dict "checksum/config" (include "konductor.redisFiles" . | sha256sum) }}
      {{- $annotations := merge $checksum .Values.redis.podAnnotations }}
      {{- include "konductor.podMetadata" (tuple . "redis" (dict "podLabels" .Values.redis.podLabels "podAnnotations" $annotations)) | nindent 6 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      {{- with include "konductor.placement" (tuple . .Values.redis) | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- with .Values.redis.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- include "konductor.podSecurity" .Values.redis.userId | nindent 6 }}
      initContainers:
        - name: users
          image: {{ .Values.redis.image }}
          imagePullPolicy: {{ .Values.redis.imagePullPolicy }}
          command: [sh, /etc/redis/users.sh]
          env:
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.redis.passwordSecret }}
                  key: password
          resources:
            requests: {cpu: 10m, memory: 16Mi}
            limits: {memory: 64Mi}
          {{- include "konductor.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - name: config
              mountPath: /etc/redis
              readOnly: true
            - name: data
              mountPath: /data
      containers:
        - name: redis
          image: {{ .Values.redis.image }}
          imagePullPolicy: {{ .Values.redis.imagePullPolicy }}
          command: [redis-server, /etc/redis/redis.conf]
          env:
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.redis.passwordSecret }}
                  key: password
          # Pods can call the functions while no controller runs.
          lifecycle:
            postStart:
              exec:
                command: [sh, /etc/redis/functions.sh]
          ports:
            - name: redis
              containerPort: {{ include "konductor.redisPort" . }}
            {{- if $tls }}
            - name: redis-plain
              containerPort: 6379
            {{- end }}
          # While it loads its file it is alive, and not ready.
          startupProbe:
            exec:
              command: [sh, /etc/redis/alive.sh]
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            exec:
              command: [sh, /etc/redis/alive.sh]
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            exec:
              command: [sh, -c, exec {{ include "konductor.redisCli" . }} -e ping]
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            {{- toYaml .Values.redis.resources | nindent 12 }}
          {{- include "konductor.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - name: config
              mountPath: /etc/redis
              readOnly: true
            - name: functions
              mountPath: /etc/redis-functions
              readOnly: true
            {{- if $tls }}
            - name: certificates
              mountPath: /etc/redis-tls
              readOnly: true
            {{- end }}
            - name: data
              mountPath: /data
      volumes:
        - name: config
          configMap:
            name: konductor-redis
        - name: functions
          configMap:
            name: konductor-functions
        {{- with $tls }}
        - name: certificates
          secret:
            secretName: {{ . }}
            defaultMode: 0440
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: ca.crt, path: ca.crt}
        {{- end }}
        {{- if not .Values.redis.persistence.enabled }}
        - name: data
          emptyDir:
            sizeLimit: {{ .Values.redis.persistence.size }}
        {{- end }}
  {{- if .Values.redis.persistence.enabled }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.redis.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.redis.persistence.size }}
  {{- end }}
{{- end }}

{{- /* redis-cli in the pod of Redis. */ -}}
{{- define "konductor.redisCli" -}}
redis-cli{{ if include "konductor.redisCertificate" . }} -p 6380 --tls --cacert /etc/redis-tls/ca.crt{{ end }}
{{- end }}

{{- /* The files of Redis' configuration; a change of them restarts it. */ -}}
{{- define "konductor.redisFiles" -}}
redis.conf: |
  {{- if include "konductor.redisCertificate" . }}
  # The controller closes this port, unless pods still run that were started before Redis had TLS.
  port 6379
  tls-port 6380
  tls-cert-file /etc/redis-tls/tls.crt
  tls-key-file /etc/redis-tls/tls.key
  tls-ca-cert-file /etc/redis-tls/ca.crt
  tls-auth-clients no
  {{- else }}
  port 6379
  {{- end }}
  # What was acknowledged a second ago is on the volume; snapshots beside that would only cost.
  dir /data
  appendonly yes
  appendfsync everysec
  save ""
  # Commands in place of a snapshot, which an earlier version of the server could not read after a rollback.
  aof-use-rdb-preamble no
  # A full Redis refuses writes instead of forgetting who holds what.
  maxmemory {{ include "konductor.text" .Values.redis.maxmemory }}
  maxmemory-policy noeviction
  # No client can make it hold more than a part of that for one command or for unread replies. 60,000 idle connections
  # take 110 MB.
  maxmemory-clients 50%
  proto-max-bulk-len 1mb
  client-output-buffer-limit normal 64mb 32mb 30
  # The users, one for each namespace; the controller makes and saves them.
  aclfile /data/users.acl
  tcp-keepalive 60
  # Redis raises its own limit of open files for them, as far as the container runtime allows.
  maxclients {{ int .Values.redis.maxclients }}
  {{- with .Values.redis.config }}
  {{- . | trim | nindent 2 }}
  {{- end }}
{{- $cli := include "konductor.redisCli" . }}
# redis-cli succeeds with any reply, also with that of a server that hangs in a script.
alive.sh: |
  case "$({{ $cli }} ping)" in
    PONG | LOADING*) ;;
    *) exit 1 ;;
  esac
# Runs as Redis starts. A full Redis refuses new functions, and keeps those that are in its file.
functions.sh: |
  until [ "$({{ $cli }} ping)" = PONG ]; do sleep 0.2; done
  {{ $cli }} -x FUNCTION LOAD REPLACE < /etc/redis-functions/library.lua || true
# The user `default` gets the password of the Secret, at every start; the other users stay as they were saved.
users.sh: |
  set -eu
  umask 077
  hash=$(printf %s "$REDISCLI_AUTH" | sha256sum | cut -d ' ' -f 1)
  {
    echo "user default on #$hash ~* &* +@all"
    if [ -f /data/users.acl ]; then sed '/^user default /d' /data/users.acl; fi
  } > /data/users.acl.new
  mv /data/users.acl.new /data/users.acl
{{- end }}
