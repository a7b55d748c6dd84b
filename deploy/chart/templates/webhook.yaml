{{- if .Values.webhook.enabled }}
{{- $given := .Values.webhook.certificateSecret }}
{{- $port := int (.Values.webhook.port | default 10250) }}
{{- $healthPort := int (.Values.webhook.healthPort | default 8081) }}
{{- if and .Values.webhook.hostNetwork (eq $port 10250) }}
{{- fail "with webhook.hostNetwork, the kubelet has port 10250: set webhook.port to a free one, such as 9443" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "konductor.metadata" (tuple . "webhook" "konductor-webhook") | nindent 2 }}
spec:
  replicas: {{ .Values.webhook.replicas }}
  selector:
    matchLabels:
      {{- include "konductor.selector" (tuple . "webhook") | nindent 6 }}
  strategy:
    rollingUpdate:
      {{- /* On the host's network, a further replica may find no node with a free port. */}}
      maxSurge: {{ ternary 0 1 (not (empty .Values.webhook.hostNetwork)) }}
      maxUnavailable: {{ ternary 1 0 (not (empty .Values.webhook.hostNetwork)) }}
  template:
    metadata:
      {{- include "konductor.podMetadata" (tuple . "webhook" .Values.webhook) | nindent 6 }}
    spec:
      serviceAccountName: konductor-webhook
      automountServiceAccountToken: true
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      {{- if .Values.webhook.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      {{- with include "konductor.placement" (tuple . .Values.webhook) | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- include "konductor.spread" (tuple . "webhook" .Values.webhook) | nindent 6 }}
      {{- include "konductor.podSecurity" (tuple . 65532) | nindent 6 }}
      containers:
        - name: webhook
          image: {{ include "konductor.image" (tuple . "konductor" .Values.image.digests.konductor .Values.image.full) }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [konductor-webhook]
          env:
            {{- include "konductor.env" (tuple (include "konductor.webhookEnv" (tuple . $port $healthPort)) .Values.webhook.extraEnv) | nindent 12 }}
          ports:
            - name: https
              containerPort: {{ $port }}
            - name: http
              containerPort: {{ $healthPort }}
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            {{- toYaml .Values.webhook.resources | nindent 12 }}
          {{- include "konductor.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - name: tmp
              mountPath: /tmp
            {{- if $given }}
            - name: certificate
              mountPath: /etc/konductor/webhook
              readOnly: true
            {{- end }}
      volumes:
        # The key passes through it, because Python's TLS reads keys from files only.
        - name: tmp
          emptyDir:
            medium: Memory
            sizeLimit: 1Mi
        {{- with $given }}
        - name: certificate
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "konductor.metadata" (tuple . "webhook" "konductor-webhook") | nindent 2 }}
spec:
  selector:
    {{- include "konductor.selector" (tuple . "webhook") | nindent 4 }}
  ports:
    - name: https
      port: 443
      targetPort: https
    - name: http
      port: 8081
      targetPort: http
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "konductor.metadata" (tuple . "webhook" "konductor-webhook") | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  {{- include "konductor.clusterMetadata" (tuple . "webhook" "konductor-webhook") | nindent 2 }}
rules:
  # How many completions the Job of a pod wants decides under which id the pod arrives. The time for which a CronJob
  # scheduled it, in the CronJob's time zone, can name the pod's run.
  - apiGroups: [batch]
    resources: [jobs, cronjobs]
    verbs: [get]
  # A Job made by hand repeats one of the other Jobs of its CronJob. A Barrier without keys is refused if one CronJob
  # arrives there and another waits. A Job is refused at an open Barrier whose Jobs no longer exist.
  - apiGroups: [batch]
    resources: [jobs, cronjobs]
    verbs: [list]
  # The tombstone of a deleted pod has what the API server says of it.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get]
  # Which gates a gate waits for decides whether it waits for itself. An object that a template names and that does not
  # exist is a warning.
  - apiGroups: [konductor.io]
    resources: [barriers, gates, leases, mutexes, onces, rwmutexes, semaphores, waitgroups]
    verbs: [get]
  # The containers that it adds keep to the limits of their namespace.
  - apiGroups: [""]
    resources: [limitranges, resourcequotas]
    verbs: [list]
  # Whether a namespace is in a service mesh decides whether a template in it gets a warning.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  {{- if not $given }}
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
    resourceNames: [konductor-webhook]
    verbs: [get, patch]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  {{- include "konductor.clusterMetadata" (tuple . "webhook" "konductor-webhook") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: konductor-webhook
subjects:
  - kind: ServiceAccount
    name: konductor-webhook
    namespace: {{ .Release.Namespace }}
---
# It writes and counts tombstones. It makes and renews its certificate, which all replicas share.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "konductor.metadata" (tuple . "webhook" "konductor-webhook") | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create, list]
  {{- if not $given }}
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [konductor-webhook]
    verbs: [get, patch]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "konductor.metadata" (tuple . "webhook" "konductor-webhook") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: konductor-webhook
subjects:
  - kind: ServiceAccount
    name: konductor-webhook
    namespace: {{ .Release.Namespace }}
{{- end }}

{{- /* The webhook's own variables: the root, its port, and that of its probes. */}}
{{- define "konductor.webhookEnv" -}}
{{- $port := index . 1 }}
{{- $healthPort := index . 2 }}
{{- with index . 0 }}
- name: POD_NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
- name: KONDUCTOR_SIDECAR_IMAGE
  value: {{ include "konductor.image" (tuple . "konductor-slim" .Values.image.digests.slim .Values.image.slim) }}
- name: KONDUCTOR_SIDECAR_PULL_POLICY
  value: {{ .Values.image.pullPolicy }}
{{- with .Values.webhook.sidecar.pullSecrets }}
- name: KONDUCTOR_SIDECAR_PULL_SECRETS
  value: {{ join "," . | quote }}
{{- end }}
- name: KONDUCTOR_SIDECAR_INJECT
  value: {{ .Values.webhook.sidecar.inject }}
- name: KONDUCTOR_SIDECAR_RESOURCES
  value: {{ .Values.webhook.sidecar.resources | quote }}
- name: KONDUCTOR_SIDECAR_USER
  {{- $user := include "konductor.text" .Values.webhook.sidecar.user }}
  value: {{ ternary "none" $user (and (eq $user "65532") (ne (include "konductor.openshift" .) "")) | quote }}
- name: KONDUCTOR_WEBHOOK_LISTEN
  value: ":{{ $port }}"
- name: KONDUCTOR_WEBHOOK_HEALTH_PORT
  value: {{ $healthPort | quote }}
- name: KONDUCTOR_WAIT_MODE
  value: {{ .Values.webhook.waitMode }}
- name: KONDUCTOR_CONNECT
  value: {{ .Values.webhook.connect }}
- name: KONDUCTOR_POD_VARIABLES
  value: {{ join "," .Values.webhook.podVariables | default "none" }}
{{- with .Values.webhook.clientCA }}
- name: KONDUCTOR_WEBHOOK_CLIENT_CA
  value: {{ . | quote }}
{{- end }}
# Only its port is used: warnings about service meshes name it.
- name: KONDUCTOR_REDIS_URL
  {{- if .Values.redis.enabled }}
  value: {{ include "konductor.redisUrl" . }}
  {{- else }}
  valueFrom:
    secretKeyRef:
      name: {{ .Values.externalRedis.secretName }}
      key: redis-url
      optional: true
  {{- end }}
- name: KONDUCTOR_LOG_LEVEL
  value: {{ .Values.webhook.logLevel }}
- name: KONDUCTOR_LOG_FORMAT
  value: {{ .Values.webhook.logFormat }}
- name: KONDUCTOR_WEBHOOK_LINGER
  value: {{ .Values.webhook.linger | quote }}
{{- if .Values.webhook.certificateSecret }}
- name: KONDUCTOR_WEBHOOK_CERTIFICATES
  value: /etc/konductor/webhook
{{- end }}
{{- end }}
{{- end }}
