# Made by `make generate` from deploy/chart. Do not edit.
# Konductor's own pods may use only the connections listed below.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: konductor-default-deny
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: network
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/part-of: konductor
  policyTypes: [Ingress, Egress]
---
# The controller reaches DNS, the API server and Redis; Prometheus reads its metrics.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: konductor-controller
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: network
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: konductor
      app.kubernetes.io/component: controller
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - port: http
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
        - {port: 5353, protocol: UDP}
        - {port: 5353, protocol: TCP}
    - ports:
        - port: 443
        - port: 6443
        - port: 8443
        - port: 16443
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: konductor
              app.kubernetes.io/component: redis
      ports:
        - port: 6380
---
# The webhook is asked by the API server, whose address no selector can name, and speaks to it alone.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: konductor-webhook
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: network
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: konductor
      app.kubernetes.io/component: webhook
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - port: https
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - port: http
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
        - {port: 5353, protocol: UDP}
        - {port: 5353, protocol: TCP}
    - ports:
        - port: 443
        - port: 6443
        - port: 8443
        - port: 16443
---
# Redis connects only to its replicas. The controller adds a policy with the namespaces whose pods may connect to it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: konductor-redis
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: network
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: konductor
      app.kubernetes.io/component: redis
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: konductor
              app.kubernetes.io/component: controller
      ports:
        - port: redis
        - port: redis-plain
