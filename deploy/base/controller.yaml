# Made by `make generate` from deploy/chart. Do not edit.
# The metrics of every replica.
apiVersion: v1
kind: Service
metadata:
  name: konductor-controller
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
  ports:
    - name: http
      port: 8080
      targetPort: http
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    # While an installation has a lower number, `koncli doctor` lists what the new defaults affect.
    chart.konductor.io/defaults: "3"
  name: konductor-controller
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: controller
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: konductor
      app.kubernetes.io/component: controller
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: konductor
        app.kubernetes.io/component: controller
        app.kubernetes.io/part-of: konductor
    spec:
      serviceAccountName: konductor-controller
      automountServiceAccountToken: true
      enableServiceLinks: false
      terminationGracePeriodSeconds: 15
      priorityClassName: konductor-system
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: konductor
              app.kubernetes.io/component: controller
          matchLabelKeys: [pod-template-hash]
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: controller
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
      initContainers:
        # Creates the password and the certificate of Redis if there are none; Redis' pod waits for them too.
        - name: password
          image: ghcr.io/konductor/konductor:0.10.0
          imagePullPolicy: IfNotPresent
          command: [konductor-password, konductor-redis, --certificate]
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
      containers:
        - name: controller
          image: ghcr.io/konductor/konductor:0.10.0
          imagePullPolicy: IfNotPresent
          command: [konductor-controller]
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: POD_UID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.uid
            - name: KONDUCTOR_REDIS_URL
              value: rediss://konductor-redis.konductor-system.svc:6380/0
            - name: KONDUCTOR_REDIS_USERNAME
              value: controller
            - name: KONDUCTOR_REDIS_PASSWORD
              valueFrom:
                secretKeyRef:
                  key: password
                  name: konductor-redis
            - name: KONDUCTOR_REDIS_CA
              valueFrom:
                secretKeyRef:
                  key: ca.crt
                  name: konductor-redis-tls
                  optional: true
            - name: KONDUCTOR_CONNECTION_DIR
              value: /etc/konductor/redis
            - name: KONDUCTOR_LOG_LEVEL
              value: info
            - name: KONDUCTOR_LOG_FORMAT
              value: text
            - name: KONDUCTOR_RESYNC
              value: 10m
            - name: KONDUCTOR_WORKERS
              value: "8"
            - name: KONDUCTOR_METRICS_OBJECTS
              value: "1000"
            - name: KONDUCTOR_TENANCY
              value: isolated
            - name: KONDUCTOR_REDIS_MAXMEMORY
              value: 512mb
            - name: KONDUCTOR_MEMORY_QUOTA
              value: 25%
            - name: KONDUCTOR_CONNECTION_QUOTA
              value: 25%
            - name: KONDUCTOR_OBJECT_QUOTA
              value: "5000"
            - name: KONDUCTOR_REDIS_POLICY
              value: konductor-redis-clients
            - name: KONDUCTOR_REDIS_TLS
              value: own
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
            limits:
              memory: 512Mi
            requests:
              cpu: 100m
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: authority
              mountPath: /etc/konductor/redis
              readOnly: true
      volumes:
        # A new authority reaches the controller while it runs. Before its first start there is none.
        - name: authority
          secret:
            secretName: konductor-redis-tls
            optional: true
            items:
              - {key: ca.crt, path: ca.crt}
