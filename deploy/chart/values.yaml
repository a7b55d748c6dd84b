# Every setting of the chart, with its default. values.schema.json refuses a name that is not here.
# The names of objects are fixed (konductor-controller, konductor-redis, ...): one installation serves a whole cluster.

# The images: `konductor` runs the controller and the webhook; `konductor-slim` is what the webhook adds to users' pods.
image:
  # The registry of both, with the path before their names.
  registry: ghcr.io/konductor
  # Another name for `konductor`, with its registry and without a tag. It is pulled by tag.
  full: ""
  # Another name for `konductor-slim`, likewise.
  slim: ""
  # The tag of both. Empty: the version of this chart, and its digests.
  tag: ""
  # The digests, sha256:..., that belong to the version of this chart. Published charts have them; empty, the tag counts.
  digests:
    # The digest of `konductor`.
    konductor: ""
    # The digest of `konductor-slim`.
    slim: ""
  # Pull policy: Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent
  # Names of Secrets with the registry's credentials, for the pods of Konductor itself. Your own pods need
  # webhook.sidecar.pullSecrets.
  pullSecrets: []

# On OpenShift, leave user and group IDs to the platform, also those of the containers that the webhook adds: true, false,
# or auto, if the cluster has OpenShift's API.
openshift: auto

controller:
  # One replica is active, the others stand by and take over within seconds.
  replicas: 2
  # Minimum level of log messages: debug, info, warning or error.
  logLevel: info
  # Format of log lines: text or json.
  logFormat: text
  # Interval of complete checks of all objects.
  resync: 10m
  # Number of objects that are reconciled at once.
  workers: 8
  # Maximum number of objects of each kind with metrics.
  metricsObjects: 1000
  # isolated: each namespace has its own Redis user, confined to its keys. shared: all namespaces use the controller's
  # user, for a Redis that does not let it create users.
  tenancy: isolated
  # Further kinds that gates may name, as PLURAL.GROUP: [certificates.cert-manager.io]. The controller gets read access to
  # them in all namespaces. Secrets are refused.
  gateKinds: []
  # The most that one namespace may take. While Redis is nearly full, the controller disables the Redis user of a namespace
  # above the first two; docs/security.md has the details. Both are a percentage or an amount; 0 is no quota.
  quotas:
    # Data in Redis: of its maxmemory, or such as 128mb.
    memory: 25%
    # Connections to Redis: of its maxclients, or a number.
    connections: 25%
    # Objects of Konductor. Those beyond this number are not created, and say so.
    objects: 5000
  # Number of Redis replicas that must acknowledge a grant, a renewal or an arrival before it counts. With auto,
  # clients wait for the replicas, and go on if they are dead. With 0 they never wait. With redis.replicas 3 it is at
  # least 1.
  minReplicas: auto
  # Requests and limits of its container.
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 512Mi}
  # Environment variables, as in a container's `env`. One that the chart also sets replaces the chart's.
  extraEnv: []
  # Additional annotations of its pods.
  podAnnotations: {}
  # Additional labels of its pods.
  podLabels: {}
  # Node selector of its pods.
  nodeSelector: {}
  # Tolerations of its pods.
  tolerations: []
  # Affinity of its pods, in addition to the spread over nodes and zones.
  affinity: {}

# The webhook adds containers to pods according to their annotations.
webhook:
  # Install the webhook. Without it annotations have no effect, and containers need the connection's variables set by
  # hand.
  enabled: true
  # While no replica answers, pods with annotations are refused; all others start.
  replicas: 2
  # Minimum level of log messages: debug, info, warning or error.
  logLevel: info
  # Format of its log lines: text or json.
  logFormat: text
  # The port on which the API server reaches its pods. The firewall of a private GKE cluster admits 10250. On EKS Fargate
  # the kubelet has that port: choose another.
  port: 10250
  # The port of its health checks and metrics.
  healthPort: 8081
  # Run it on the network of its nodes, for an API server that cannot reach pods. Both ports must be free there.
  hostNetwork: false
  # Time for which a replica keeps answering after it was told to stop, until every API server knows; at most 15s.
  linger: 5s
  # How pods wait and acquire that have no annotation konductor.io/wait-mode: init, in init containers, or schedule,
  # before they are scheduled. docs/without-a-sidecar.md#three-ways-to-wait compares the modes.
  waitMode: init
  # Containers that get the connection to Redis in a pod that waits, acquires or arrives, and has no annotation
  # konductor.io/connect. detected: those whose image, command, arguments or variables name koncli or Konductor.
  # all: every container. auto: all in namespaces with the label konductor.io/enabled=true, and detected in others.
  connect: auto
  # Variables without the prefix KONDUCTOR_ that the containers of such a pod get, unless they set them in `env`. They
  # override the ENV of an image: leave out those that your images define.
  podVariables: [POD_NAME, POD_NAMESPACE, POD_UID, NODE_NAME]
  # The containers that it adds to pods.
  sidecar:
    # Which pods with locks get a sidecar, unless they have the annotation konductor.io/sidecar. always: all of them.
    # when-needed: only those that need one. The others start faster, but wait unscheduled, and depend on the controller
    # for their locks. docs/without-a-sidecar.md has the rules.
    inject: always
    # Requests and limits of each container, as resource=request:limit. The annotation konductor.io/resources overrides
    # them.
    resources: cpu=10m:500m,memory=32Mi:128Mi
    # The user ID if the pod sets none; none leaves the choice to the image or the platform.
    user: "65532"
    # Names of Secrets with the registry's credentials, which the webhook adds to each pod that gets these containers.
    # Create them in the namespace of each such pod.
    pullSecrets: []
  # A Secret with tls.crt and tls.key for konductor-webhook.<namespace>.svc, renewed outside Konductor. Empty: the
  # webhook creates and renews its own certificate.
  certificateSecret: ""
  # PEM certificates of the authority that signed the client certificate of the API server. Empty: the webhook answers
  # any client. docs/security.md shows how to give the API server a certificate.
  clientCA: ""
  # Annotations of the webhook configurations, such as cert-manager.io/inject-ca-from.
  configurationAnnotations: {}
  # Requests and limits of its container.
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 256Mi}
  # Environment variables, as in a container's `env`. One that the chart also sets replaces the chart's.
  extraEnv: []
  # Additional annotations of its pods.
  podAnnotations: {}
  # Additional labels of its pods.
  podLabels: {}
  # Node selector.
  nodeSelector: {}
  # Tolerations.
  tolerations: []
  # Affinity, in addition to the spread over nodes and zones.
  affinity: {}

# The bundled Redis. Disable it to use your own; see externalRedis.
redis:
  # Install it.
  enabled: true
  # 1, or 3 for a master and two replicas with Sentinel, which survive the loss of a node. To change it, follow
  # docs/high-availability.md.
  replicas: 1
  # Its image: Redis 7.0 to 8, or Valkey 7.2 to 9. After a restart, Valkey 8.1 or newer gives all leases a grace
  # period. With other servers, only the leases of pods get one, from the controller.
  image: docker.io/valkey/valkey:9.0-alpine
  # Pull policy: Always, IfNotPresent or Never.
  imagePullPolicy: IfNotPresent
  # The user and group ID of its process and its volume.
  userId: 999
  # The Secret whose key `password` is the password of the user `default`. If it does not exist, the controller creates
  # it, with a random password, before it first starts.
  passwordSecret: konductor-redis
  # Memory limit for its data. It evicts no keys: when it is full, writes are refused and releases still work. A fifth of
  # it is a reserve for the time after one namespace has filled the rest.
  maxmemory: 512mb
  # Connections that it accepts at one time. A pod that waits for permits has two. A pod that holds a lease, or waits
  # for a barrier, gate or wait group, has one.
  maxclients: 100000
  # Additional lines of its configuration file.
  config: ""
  # Users, groups and service accounts who may forward a port to it, and so use koncli on their own machines: subjects
  # of a RoleBinding, such as {kind: Group, name: data-engineers}.
  portForward: []
  tls:
    # Encrypt all connections to it.
    enabled: true
    # A Secret with tls.crt, tls.key and ca.crt, valid for konductor-redis.<namespace>.svc, that others renew, such as
    # cert-manager. Empty: the controller creates and renews the certificate.
    secretName: ""
  persistence:
    # Without a volume, a restart of the pod loses all state, and the controller restores it from the custom resources.
    enabled: true
    # The size of the volume. docs/operations.md#enlarge-the-redis-volume says how to enlarge it later.
    size: 2Gi
    # Its storage class. Empty: the cluster's default.
    storageClass: ""
  # Requests and limits of its container. Rewriting the append-only file can double the memory in use, and TLS takes
  # 30 KB for each connection that do not count towards maxmemory.
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 4Gi}
  # Requests and limits of Sentinel's container. Each connected pod has a connection to one of the three.
  sentinelResources:
    requests: {cpu: 20m, memory: 32Mi}
    limits: {memory: 1Gi}
  # Additional annotations of its pod. One server has those that keep cluster autoscalers from evicting it.
  podAnnotations: {}
  # Additional labels of its pod.
  podLabels: {}
  # Node selector.
  nodeSelector: {}
  # Tolerations.
  tolerations: []
  # Affinity.
  affinity: {}

# Your own Redis, if redis.enabled is false.
externalRedis:
  # The Secret whose key `redis-url` is the URL, with user and password: redis:// rediss:// redis+sentinel:// or
  # redis+cluster://. An optional key `ca.crt` has the CA of its certificate. The keys `sentinel-username` and
  # `sentinel-password` are for Sentinels that need a login; the pods of all namespaces get them too.
  secretName: ""
  # Use `tls.crt` and `tls.key` of that Secret as the controller's client certificate. Redis must still accept the
  # users' pods, which have no certificate.
  clientCertificate: false
  # Its ports, for the network policy, including those of Sentinel and of all cluster nodes. Empty: all ports.
  ports: [6379, 6380, 26379]

crds:
  # Install the CRDs with the release, so that an upgrade updates them. Uninstalling
  # keeps them, and all objects.
  install: true

priorityClass:
  # Create the priority class. A cluster has only one of each name.
  create: true
  # The priority class of all pods of Konductor. Empty: none.
  name: konductor-system
  # Its value: above ordinary pods, below the cluster's own. Kubernetes does not let it change: choose another name with
  # another value.
  value: 1000000

podDisruptionBudget:
  # Keep one replica of the controller and of the webhook running during a drain.
  enabled: true

admissionPolicies:
  # Limit the accounts of the controller and the webhook to the changes that their code makes.
  enabled: true

networkPolicy:
  # Allow only the traffic that Konductor needs, to and from its own pods.
  enabled: true
  # Network policy peers that may connect to the bundled Redis, besides the namespaces that use Konductor. The controller
  # keeps a policy with those.
  redisFrom: []
  # Network policy peers that may read the metrics, which name all objects.
  metricsFrom:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
  # Ports on which pods reach the API server. Empty: all ports.
  apiServerPorts: [443, 6443, 8443, 16443]

metrics:
  # Scraping by the Prometheus operator.
  serviceMonitor:
    # Create a ServiceMonitor.
    enabled: false
    # Labels that your Prometheus selects. For kube-prometheus-stack: `release`, with the name of its Helm release.
    labels: {}
    # Scrape interval.
    interval: 30s
  # Alerts for the Prometheus operator; docs/incidents.md has the steps for each.
  prometheusRule:
    # Create a PrometheusRule.
    enabled: false
    # Labels that your Prometheus selects. For kube-prometheus-stack: `release`, with the name of its Helm release.
    labels: {}
  # The dashboard, for Grafana.
  dashboard:
    # Create a ConfigMap with the dashboard.
    enabled: false
    # Labels that your Grafana selects.
    labels:
      grafana_dashboard: "1"
