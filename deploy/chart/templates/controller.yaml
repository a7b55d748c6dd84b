apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    # While an installation has a lower number, `koncli doctor` lists what the new defaults affect.
    chart.konductor.io/defaults: "3"
  {{- include "konductor.metadata" (tuple . "controller" "konductor-controller") | nindent 2 }}
spec:
  replicas: {{ .Values.controller.replicas }}
  selector:
    matchLabels:
      {{- include "konductor.selector" (tuple . "controller") | nindent 6 }}
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      {{- include "konductor.podMetadata" (tuple . "controller" .Values.controller) | nindent 6 }}
    spec:
      serviceAccountName: konductor-controller
      automountServiceAccountToken: true
      enableServiceLinks: false
      terminationGracePeriodSeconds: 15
      {{- with include "konductor.placement" (tuple . .Values.controller) | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- include "konductor.spread" (tuple . "controller" .Values.controller) | nindent 6 }}
      {{- include "konductor.podSecurity" (tuple . 65532) | nindent 6 }}
      {{- if .Values.redis.enabled }}
      initContainers:
        # Creates the password and the certificate of Redis if there are none; Redis' pod waits for them too.
        - name: password
          image: {{ include "konductor.image" (tuple . "konductor" .Values.image.digests.konductor .Values.image.full) }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [konductor-password, {{ .Values.redis.passwordSecret }}{{ if include "konductor.replicated" . }}, konductor-redis-replication{{ end }}{{ if eq (include "konductor.redisTls" .) "own" }}, --certificate{{ end }}]
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {memory: 256Mi}
          {{- include "konductor.containerSecurity" . | nindent 10 }}
      {{- end }}
      containers:
        - name: controller
          image: {{ include "konductor.image" (tuple . "konductor" .Values.image.digests.konductor .Values.image.full) }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [konductor-controller]
          env:
            {{- include "konductor.env" (tuple (include "konductor.controllerEnv" .) .Values.controller.extraEnv) | nindent 12 }}
          ports:
            - name: http
              containerPort: 8080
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
            {{- toYaml .Values.controller.resources | nindent 12 }}
          {{- include "konductor.containerSecurity" . | nindent 10 }}
          {{- if include "konductor.redisCertificate" . }}
          volumeMounts:
            - name: authority
              mountPath: /etc/konductor/redis
              readOnly: true
          {{- end }}
          {{- if include "konductor.clientCertificate" . }}
          volumeMounts:
            - name: client-certificate
              mountPath: /etc/konductor/redis
              readOnly: true
          {{- end }}
      {{- with include "konductor.redisCertificate" . }}
      volumes:
        # A new authority reaches the controller while it runs. Before its first start there is none.
        - name: authority
          secret:
            secretName: {{ . }}
            optional: true
            items:
              - {key: ca.crt, path: ca.crt}
      {{- end }}
      {{- with include "konductor.clientCertificate" . }}
      volumes:
        - name: client-certificate
          secret:
            secretName: {{ . }}
            defaultMode: 0440
      {{- end }}
---
# The metrics of every replica.
apiVersion: v1
kind: Service
metadata:
  {{- include "konductor.metadata" (tuple . "controller" "konductor-controller") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "konductor.selector" (tuple . "controller") | nindent 4 }}
  ports:
    - name: http
      port: 8080
      targetPort: http

{{- define "konductor.controllerEnv" -}}
{{- range $name, $path := dict "POD_NAME" "metadata.name" "POD_NAMESPACE" "metadata.namespace" "POD_UID" "metadata.uid" "NODE_NAME" "spec.nodeName" }}
- name: {{ $name }}
  valueFrom:
    fieldRef:
      fieldPath: {{ $path }}
{{- end }}
{{- include "konductor.redisEnv" . | trim | nindent 0 }}
- name: KONDUCTOR_LOG_LEVEL
  value: {{ .Values.controller.logLevel }}
- name: KONDUCTOR_LOG_FORMAT
  value: {{ .Values.controller.logFormat }}
- name: KONDUCTOR_RESYNC
  value: {{ .Values.controller.resync | quote }}
- name: KONDUCTOR_WORKERS
  value: {{ .Values.controller.workers | quote }}
- name: KONDUCTOR_METRICS_OBJECTS
  value: {{ .Values.controller.metricsObjects | int | quote }}
- name: KONDUCTOR_TENANCY
  value: {{ .Values.controller.tenancy }}
- name: KONDUCTOR_REDIS_MAXMEMORY
  value: {{ ternary (include "konductor.text" .Values.redis.maxmemory) "0" .Values.redis.enabled | quote }}
- name: KONDUCTOR_MEMORY_QUOTA
  value: {{ include "konductor.text" .Values.controller.quotas.memory | quote }}
- name: KONDUCTOR_CONNECTION_QUOTA
  value: {{ include "konductor.text" .Values.controller.quotas.connections | quote }}
- name: KONDUCTOR_OBJECT_QUOTA
  value: {{ .Values.controller.quotas.objects | int | quote }}
{{- if include "konductor.replicated" . }}
- name: KONDUCTOR_MIN_REPLICAS
  value: {{ max (int .Values.controller.minReplicas) 1 | quote }}
{{- else if ne (toString .Values.controller.minReplicas) "auto" }}
- name: KONDUCTOR_MIN_REPLICAS
  value: {{ .Values.controller.minReplicas | int | quote }}
{{- end }}
- name: KONDUCTOR_REDIS_POLICY
  value: {{ ternary "konductor-redis-clients" "" (and .Values.networkPolicy.enabled .Values.redis.enabled) | quote }}
- name: KONDUCTOR_REDIS_TLS
  value: {{ include "konductor.redisTls" . }}
{{- with .Values.controller.gateKinds }}
- name: KONDUCTOR_GATE_KINDS
  value: {{ join "," . | quote }}
{{- end }}
{{- end }}
