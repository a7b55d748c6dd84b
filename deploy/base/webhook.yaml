# Made by `make generate` from deploy/chart. Do not edit.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: konductor-webhook
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: konductor-webhook
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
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
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
    resourceNames: [konductor-webhook]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: konductor-webhook
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: konductor-webhook
subjects:
  - kind: ServiceAccount
    name: konductor-webhook
    namespace: konductor-system
---
# It writes and counts tombstones. It makes and renews its certificate, which all replicas share.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: konductor-webhook
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
rules:
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create, list]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [konductor-webhook]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: konductor-webhook
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: konductor-webhook
subjects:
  - kind: ServiceAccount
    name: konductor-webhook
    namespace: konductor-system
---
apiVersion: v1
kind: Service
metadata:
  name: konductor-webhook
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  selector:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
  ports:
    - name: https
      port: 443
      targetPort: https
    - name: http
      port: 8081
      targetPort: http
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: konductor-webhook
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: webhook
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: konductor
      app.kubernetes.io/component: webhook
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: konductor
        app.kubernetes.io/component: webhook
        app.kubernetes.io/part-of: konductor
    spec:
      serviceAccountName: konductor-webhook
      automountServiceAccountToken: true
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      priorityClassName: konductor-system
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: konductor
              app.kubernetes.io/component: webhook
          matchLabelKeys: [pod-template-hash]
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: webhook
                  app.kubernetes.io/name: konductor
              matchLabelKeys:
              - pod-template-hash
              topologyKey: topology.kubernetes.io/zone
            weight: 100
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: webhook
          image: ghcr.io/konductor/konductor:0.10.0
          imagePullPolicy: IfNotPresent
          command: [konductor-webhook]
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: KONDUCTOR_SIDECAR_IMAGE
              value: ghcr.io/konductor/konductor-slim:0.10.0
            - name: KONDUCTOR_SIDECAR_PULL_POLICY
              value: IfNotPresent
            - name: KONDUCTOR_SIDECAR_INJECT
              value: always
            - name: KONDUCTOR_SIDECAR_RESOURCES
              value: cpu=10m:500m,memory=32Mi:128Mi
            - name: KONDUCTOR_SIDECAR_USER
              value: "65532"
            - name: KONDUCTOR_WEBHOOK_LISTEN
              value: :10250
            - name: KONDUCTOR_WEBHOOK_HEALTH_PORT
              value: "8081"
            - name: KONDUCTOR_WAIT_MODE
              value: init
            - name: KONDUCTOR_CONNECT
              value: auto
            - name: KONDUCTOR_POD_VARIABLES
              value: POD_NAME,POD_NAMESPACE,POD_UID,NODE_NAME
            - name: KONDUCTOR_REDIS_URL
              value: rediss://konductor-redis.konductor-system.svc:6380/0
            - name: KONDUCTOR_LOG_LEVEL
              value: info
            - name: KONDUCTOR_LOG_FORMAT
              value: text
            - name: KONDUCTOR_WEBHOOK_LINGER
              value: 5s
          ports:
            - name: https
              containerPort: 10250
            - name: http
              containerPort: 8081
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
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: tmp
              mountPath: /tmp
      volumes:
        # The key passes through it, because Python's TLS reads keys from files only.
        - name: tmp
          emptyDir:
            medium: Memory
            sizeLimit: 1Mi
