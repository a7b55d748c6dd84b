{{- range $name, $verbs := dict "view" (tuple "get" "list" "watch") "edit" (tuple "create" "update" "patch" "delete" "deletecollection") }}
---
# Users who may {{ $name }} a namespace may {{ $name }} the Konductor objects in it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: konductor-{{ $name }}
  labels:
    {{- include "konductor.labels" (tuple $ "users") | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-{{ $name }}: "true"
    {{- if eq $name "edit" }}
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    {{- end }}
rules:
  - apiGroups: [konductor.io]
    resources: [{{ include "konductor.kinds" $ }}, waitrecords]
    verbs: [{{ join ", " $verbs }}]
{{- end }}
---
# Reads a namespace's connection to Redis, with its password: bind it in that namespace to users without the role `edit`.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  {{- include "konductor.clusterMetadata" (tuple . "users" "konductor-connection") | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [konductor-connection]
    verbs: [get]
{{- if .Values.redis.enabled }}
---
# Forwards a port to Redis, as koncli does on a machine outside the cluster. kubectl needs both verbs.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "konductor.metadata" (tuple . "users" "konductor-redis-portforward") | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [pods]
    resourceNames: [konductor-redis-0{{ if include "konductor.replicated" . }}, konductor-redis-1, konductor-redis-2{{ end }}]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods/portforward]
    resourceNames: [konductor-redis-0{{ if include "konductor.replicated" . }}, konductor-redis-1, konductor-redis-2{{ end }}]
    verbs: [get, create]
{{- with .Values.redis.portForward }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "konductor.metadata" (tuple $ "users" "konductor-redis-portforward") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: konductor-redis-portforward
subjects:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
