{{- if .Values.redis.enabled }}
{{- $tls := include "konductor.redisCertificate" . }}
{{- $replicated := include "konductor.replicated" . }}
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
{{- with .Files.Get "files/functions.lua.gz.b64" }}
data:
  functions.lua.gz.b64: |
    {{- . | trim | nindent 4 }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "konductor.metadata" (tuple . "redis" "konductor-redis") | nindent 2 }}
spec:
  selector:
    {{- include "konductor.selector" (tuple . "redis") | nindent 4 }}
    {{- if $replicated }}
    # For pods from the time of one server, until they have read their new connection.
    statefulset.kubernetes.io/pod-name: konductor-redis-0
    {{- end }}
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
  replicas: {{ ternary 3 1 (ne $replicated "") }}
  {{- if $replicated }}
  podManagementPolicy: Parallel
  minReadySeconds: 5
  {{- end }}
  serviceName: konductor-redis
  selector:
    matchLabels:
      {{- include "konductor.selector" (tuple . "redis") | nindent 6 }}
  template:
    metadata:
      {{- $checksum := dict "checksum/config" (include "konductor.redisFiles" . | sha256sum) }}
      {{- $stays := dict "cluster-autoscaler.kubernetes.io/safe-to-evict" "false" "karpenter.sh/do-not-disrupt" "true" }}
      {{- $ours := ternary (dict "kubectl.kubernetes.io/default-container" "redis") $stays (ne $replicated "") }}
      {{- $annotations := merge $checksum .Values.redis.podAnnotations $ours }}
      {{- include "konductor.podMetadata" (tuple . "redis" (dict "podLabels" .Values.redis.podLabels "podAnnotations" $annotations)) | nindent 6 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: {{ ne $replicated "" }}
      terminationGracePeriodSeconds: 60
      {{- with include "konductor.placement" (tuple . .Values.redis) | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- if $replicated }}
      {{- include "konductor.spread" (tuple . "redis" .Values.redis) | nindent 6 }}
      {{- else if .Values.redis.affinity }}
      affinity:
        {{- toYaml .Values.redis.affinity | nindent 8 }}
      {{- end }}
      {{- include "konductor.podSecurity" (tuple . .Values.redis.userId) | nindent 6 }}
      initContainers:
        - name: users
          image: {{ .Values.redis.image }}
          imagePullPolicy: {{ .Values.redis.imagePullPolicy }}
          command: [sh, /etc/redis/{{ ternary "join" "users" (ne $replicated "") }}.sh]
          env:
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.redis.passwordSecret }}
                  key: password
            {{- with include "konductor.replicationEnv" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
          resources:
            requests: {cpu: 10m, memory: 16Mi}
            limits: {memory: 64Mi}
          {{- include "konductor.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - name: config
              mountPath: /etc/redis
              readOnly: true
            {{- if and $tls $replicated }}
            - name: certificates
              mountPath: /etc/redis-tls
              readOnly: true
            {{- end }}
            - name: data
              mountPath: /data
      containers:
        {{- if $replicated }}
        {{- include "konductor.sentinel" . | nindent 8 }}
        {{- end }}
        - name: redis
          image: {{ .Values.redis.image }}
          imagePullPolicy: {{ .Values.redis.imagePullPolicy }}
          command: [sh, /etc/redis/server.sh]
          env:
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.redis.passwordSecret }}
                  key: password
            {{- with include "konductor.replicationEnv" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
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
              command: [sh, /etc/redis/ready.sh]
            periodSeconds: 5
            timeoutSeconds: 15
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
            {{- if $replicated }}
            - {name: data, subPath: hosts, mountPath: /etc/hosts, readOnly: true}
            {{- end }}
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
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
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
  dir /data
  appendonly yes
  {{- if include "konductor.replicated" . }}
  {{- include "konductor.replicationConfig" . | nindent 2 }}
  {{- else if .Values.redis.persistence.enabled }}
  # A grant is on the volume before it is acknowledged, so the loss of the machine gives no lock a second holder.
  appendfsync always
  {{- else }}
  # These data do not outlast the pod, so waiting for the disk would only cost.
  appendfsync everysec
  {{- end }}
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
settings.sh: |
  PORT={{ include "konductor.redisPort" . }}
  TLS='{{ if include "konductor.redisCertificate" . }}--tls --cacert /etc/redis-tls/ca.crt{{ end }}'
  MIN_REPLICAS={{ ternary 1 0 (ne (include "konductor.replicated" .) "") }}
  cli() { redis-cli $TLS -p $PORT "$@"; }
  {{- if include "konductor.replicated" . }}
  sentinel() { redis-cli $TLS -p 26379 "$@"; }
  certificates() { cat /etc/redis-tls/* 2> /dev/null | sha256sum; }
sentinel.conf: |
  {{- include "konductor.sentinelConfig" . | nindent 2 }}
  {{- end }}
{{- range $path, $_ := .Files.Glob (ternary "files/{redis,replication}/*" "files/redis/*" (ne (include "konductor.replicated" .) "")) }}
{{ base $path }}: |
  {{- $.Files.Get $path | trim | nindent 2 }}
{{- end }}
{{- end }}
