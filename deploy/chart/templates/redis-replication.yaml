{{- /* What redis.replicas=3 adds to redis.yaml. */ -}}
{{- if .Values.redis.enabled }}
{{- include "konductor.checkRedisChange" . }}
{{- end }}
{{- if include "konductor.replicated" . }}
{{- range $number := until 3 }}
---
# An address that stays when the pod moves.
apiVersion: v1
kind: Service
metadata:
  {{- include "konductor.metadata" (tuple $ "redis" (print "konductor-redis-" $number)) | nindent 2 }}
spec:
  publishNotReadyAddresses: true
  selector:
    {{- include "konductor.selector" (tuple $ "redis") | nindent 4 }}
    statefulset.kubernetes.io/pod-name: konductor-redis-{{ $number }}
  ports:
    - name: redis
      port: {{ include "konductor.redisPort" $ }}
      targetPort: redis
    - name: sentinel
      port: 26379
      targetPort: sentinel
{{- end }}
{{- end }}

{{- /* Refuses the changes of an installation that a rolling update cannot make. */ -}}
{{- define "konductor.checkRedisChange" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace "konductor-redis" }}
{{- $was := eq (.spec.podManagementPolicy | default "") "Parallel" }}
{{- $is := ne (include "konductor.replicated" $) "" }}
{{- if ne $was $is }}
{{- fail "redis.replicas changes: delete the StatefulSet konductor-redis first, which keeps its volumes; docs/high-availability.md has the steps" }}
{{- end }}
{{- $port := (first (last .spec.template.spec.containers).ports).containerPort }}
{{- if and $is (ne (include "konductor.text" $port) (include "konductor.redisPort" $)) }}
{{- fail "redis.tls.enabled cannot change with three servers: return to one first; docs/high-availability.md has the steps" }}
{{- end }}
{{- end }}
{{- end }}

{{- define "konductor.replicationEnv" -}}
{{- if include "konductor.replicated" . }}
{{- range $name, $path := dict "POD_NAME" "metadata.name" "POD_NAMESPACE" "metadata.namespace" }}
- name: {{ $name }}
  valueFrom:
    fieldRef:
      fieldPath: {{ $path }}
{{- end }}
- name: REPLICATION_PASSWORD
  valueFrom:
    secretKeyRef:
      name: konductor-redis-replication
      key: password
{{- end }}
{{- end }}

{{- define "konductor.replicationConfig" -}}
# A master that restarts gives its data to the replicas, so its volume must have all that it has acknowledged.
appendfsync always
masteruser replication
{{- if include "konductor.redisCertificate" . }}
tls-replication yes
{{- end }}
# A master that is cut off refuses writes before Sentinels replace it.
min-replicas-max-lag 3
repl-ping-replica-period 2
repl-timeout 15
repl-diskless-sync-delay 0
repl-backlog-size 16mb
# Sentinel cannot tell how old the data of a restarted replica is. ready.sh lets it be promoted once it has caught up.
replica-priority 0
{{- end }}

{{- define "konductor.sentinelConfig" -}}
{{- if include "konductor.redisCertificate" . -}}
port 0
tls-port 26379
tls-cert-file /etc/redis-tls/tls.crt
tls-key-file /etc/redis-tls/tls.key
tls-ca-cert-file /etc/redis-tls/ca.crt
tls-auth-clients no
tls-replication yes
{{- else -}}
port 26379
{{- end }}
dir /data
protected-mode no
maxclients {{ int .Values.redis.maxclients }}
tcp-keepalive 60
# Clients can only find the master and its replicas, and need no password for that.
user default on nopass resetchannels &+switch-master &+promoted-slave -@all +client|setname +ping +subscribe +sentinel|ckquorum +sentinel|get-master-addr-by-name +sentinel|master +sentinel|masters +sentinel|replicas
sentinel sentinel-user replication
sentinel auth-user konductor replication
sentinel resolve-hostnames yes
sentinel announce-hostnames yes
sentinel down-after-milliseconds konductor 4000
sentinel failover-timeout konductor 5000
{{- end }}

{{- /* It starts before Redis, which may wait for a failover. */ -}}
{{- define "konductor.sentinel" -}}
- name: sentinel
  image: {{ .Values.redis.image }}
  imagePullPolicy: {{ .Values.redis.imagePullPolicy }}
  command: [sh, /etc/redis/sentinel.sh]
  env:
    {{- include "konductor.replicationEnv" . | trim | nindent 4 }}
  ports:
    - name: sentinel
      containerPort: 26379
  startupProbe:
    exec:
      command: [sh, /etc/redis/sentinel-alive.sh]
    periodSeconds: 2
    timeoutSeconds: 5
    failureThreshold: 60
  livenessProbe:
    exec:
      command: [sh, /etc/redis/sentinel-alive.sh]
    periodSeconds: 10
    timeoutSeconds: 5
    failureThreshold: 6
  readinessProbe:
    exec:
      command: [sh, -c, '. /etc/redis/settings.sh && sentinel -e SENTINEL CKQUORUM konductor']
    periodSeconds: 5
    timeoutSeconds: 5
  resources:
    {{- toYaml .Values.redis.sentinelResources | nindent 4 }}
  {{- include "konductor.containerSecurity" . | nindent 2 }}
  volumeMounts:
    - {name: config, mountPath: /etc/redis, readOnly: true}
    {{- if include "konductor.redisCertificate" . }}
    - {name: certificates, mountPath: /etc/redis-tls, readOnly: true}
    {{- end }}
    - {name: data, mountPath: /data}
    - {name: data, subPath: hosts, mountPath: /etc/hosts, readOnly: true}
{{- end }}
