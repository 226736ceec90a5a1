# Default values. values.schema.json validates them; README.md explains the decisions.

image:
  repository: footfall
  # Empty: the chart's appVersion.
  tag: ""
  # sha256:…; overrides the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

nameOverride: ""
fullnameOverride: ""

# The same for all nodes. Time zone and currency cannot change once the cluster has data, and shards only by
# a rebuild (docs/operate/back-up.md).
cluster:
  # The label cluster of metrics, by which dashboards and alerts tell clusters apart. Empty: RELEASE.NAMESPACE.
  name: ""
  shards: 64
  timezone: UTC
  currency: USD
  clock: wall

# Further keys of the nodes' configuration (docs/reference/configuration.md), such as {"log.retention.age": 60d}.
# memory.limit follows resources.limits.memory.
config: {}

# The chart does not install RabbitMQ and PostgreSQL. Put their URLs into a secret, since they contain passwords.
log:
  # Name of the secret, and the key with amqp:// or amqps://USER:PASSWORD@HOST1:PORT,HOST2:PORT,HOST3:PORT/VHOST.
  # List the brokers themselves, not their service: nodes then fail over between them, and check their replicas.
  secretName: ""
  secretKey: log-url
  # For amqps: a secret with ca.crt, if the broker's CA is private, and with tls.crt and tls.key, if nodes need a client
  # certificate.
  tlsSecretName: ""
  tlsClientCertificate: false
  # Ports of the broker that the network policy allows.
  ports: [5672, 5671]
store:
  # Name of the secret, and the key with postgres://USER:PASSWORD@HOST:PORT/DATABASE. A primary and its standbys are
  # HOST:PORT,HOST:PORT in one URL; several databases are complete URLs separated by commas.
  secretName: ""
  secretKey: store-url
  # A secret with ca.crt, and with tls.crt and tls.key if nodes need a client certificate. Pods have its files in
  # /etc/footfall/store-tls. The URL must name them: ?sslmode=verify-full&sslrootcert=/etc/footfall/store-tls/ca.crt.
  tlsSecretName: ""
  # Ports of PostgreSQL and PgBouncer that the network policy allows.
  ports: [5432, 6432]

# Authentication of nodes and callers. Each pod needs its own certificate, with the name
# footfall://TRUST-DOMAIN/node/POD: cert-manager's CSI driver issues it, or a secret contains all of them.
tls:
  trustDomain: footfall
  certManager:
    # The issuer, which must sign certificates for nodes only. Empty: use the certificates of secretName.
    issuerName: ""
    issuerKind: Issuer
    issuerGroup: cert-manager.io
    duration: 720h
  # A secret with POD.crt and POD.key for each pod, and ca.crt.
  secretName: ""
auth:
  # Name of the secret, and the key with the tokens file.
  tokensSecretName: ""
  tokensSecretKey: tokens
gossip:
  # Name of the secret, and the key with the keys that encrypt gossip, one per line.
  keysSecretName: ""
  keysSecretKey: keys
# true: no TLS and no authentication. Only for trials, or behind a proxy that authenticates callers.
insecure: false

# The nodes that own shards.
nodes:
  # Ignored with autoscaling.
  replicas: 3
  # Remove inference if inference.enabled adds separate nodes for it.
  roles: [shards, inference]
  resources:
    requests: {cpu: "2", memory: 4Gi}
    limits: {memory: 4Gi}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  # Topology spread constraints; each has maxSkew 1.
  topologySpread:
    - {topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway}
    - {topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}
  extraEnv: []
  # Further volumes and mounts, in the format of a pod.
  extraVolumes: []
  extraVolumeMounts: []

# Separate nodes that only score, usually on GPUs.
inference:
  enabled: false
  replicas: 1
  image:
    repository: footfall
    tag: ""
    digest: ""
  # GPUs of each pod, and their resource name.
  gpus: 1
  gpuResource: nvidia.com/gpu
  resources:
    requests: {cpu: "2", memory: 6Gi}
    limits: {memory: 6Gi}
  runtimeClassName: ""
  nodeSelector: {}
  tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
  affinity: {}
  topologySpread:
    - {topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

# Workers that train models on the shop's own history whenever the nodes ask for it (docs/guides/train-models.md). They read the
# warehouse, so config must set warehouse.url to an object store, and models.url, too.
training:
  enabled: false
  replicas: 1
  image:
    repository: footfall-training
    tag: ""
    digest: ""
  # Name of the secret, and the key with a token with the roles read and operate. Not needed with insecure.
  tokenSecretName: ""
  tokenSecretKey: token
  # A secret with the nodes' CA as ca.crt. Not needed with insecure.
  caSecretName: ""
  resources:
    requests: {cpu: "1", memory: 4Gi}
    limits: {memory: 4Gi}
  nodeSelector: {}
  tolerations: []
  # Such as the credentials of the object store.
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

# Size limits of a pod's temporary volumes. Kubernetes evicts a pod that exceeds them. data caches models of an object
# store, up to models.cache_size (4GiB); tmp holds models while they are uploaded or loaded, the temporary files of
# reports (6 GiB and a sixth of the memory limit), the cache of a warehouse in an object store, and files that are imported in the
# console (up to 12 times limits.max_upload).
scratch:
  data: 6Gi
  tmp: 20Gi

# Stopping a pod: it still takes calls for preStopSeconds, until load balancers send no new ones (drain.delay), hands over
# its shards within drainSeconds, and then has graceSeconds to end.
shutdown:
  preStopSeconds: 5
  drainSeconds: 30
  graceSeconds: 10

disruption:
  # Largest number of nodes that Kubernetes may evict at the same time.
  maxUnavailable: 1

service:
  type: ClusterIP
  annotations: {}

# Access from outside the cluster. README.md has examples.
route:
  # "", ingress or gateway (Gateway API 1.4 or newer)
  kind: ""
  # Host names of the HTTP API with the console, and of gRPC; empty: not reachable.
  host: ""
  grpcHost: ""
  # Host name for the trackers in web pages and apps. Only their endpoints can be reached by it.
  trackersHost: ""
  ingress:
    className: ""
    # A secret with the certificate of all host names.
    tlsSecretName: ""
    # Annotations for your controller: nodes have TLS, unless insecure is true.
    annotations: {http: {}, grpc: {}}
  gateway:
    # The gateways, such as [{name: public, namespace: gateways}].
    parentRefs: []
    # A config map with the CA of the nodes as ca.crt, with which the gateway verifies them. Not needed with insecure.
    caConfigMapName: ""

# Scheduled backups: pg_dump of all databases while nodes run, each restored into an empty server as a check
# (docs/operate/back-up.md).
backup:
  enabled: false
  # Cron format, in the time zone of the cluster.
  schedule: "0 3 * * *"
  # Number of backups that are kept.
  keep: 7
  # If store.secretKey leads to a pooler such as PgBouncer: another key of that secret, with the URLs of the servers themselves.
  secretKey: ""
  # At least the version of the databases.
  image: {repository: postgres, tag: "18.6", digest: ""}
  volume:
    # An existing claim; empty: the chart creates one, which helm uninstall keeps.
    claimName: ""
    size: 50Gi
    storageClassName: ""
  # Limit of the temporary disk for the check: it holds all restored databases.
  scratch: 50Gi
  resources:
    requests: {cpu: 500m, memory: 512Mi}
    limits: {memory: 1Gi}

# Autoscaling of the nodes that own shards.
autoscaling:
  # "", hpa or keda (2.18 or newer)
  kind: ""
  minReplicas: 3
  # At most shards / 8, so that each node has at least eight shards.
  maxReplicas: 8
  # Target in percent of the requested CPU. docs/operate/scale.md shows how these settings follow the load of a day.
  cpu: 60
  # Target for unfolded messages per shard. With hpa, prometheus-adapter needs the rule in README.md.
  lagPerShard: 20000
  scaleUpPodsPerMinute: 4
  scaleDownStabilizationSeconds: 900
  keda:
    # URL of Prometheus.
    prometheusAddress: ""
    pollingIntervalSeconds: 15
    cooldownSeconds: 900

serviceAccount:
  annotations: {}

networkPolicy:
  enabled: true
  # Sources that may call the API; empty: all pods of the namespace.
  apiFrom: []
  # Sources that may scrape metrics; empty: all pods of the namespace.
  metricsFrom: []
  # Destinations of broker and databases; empty: any address, with their ports.
  logTo: []
  storeTo: []
  # Further egress rules, in the format of a NetworkPolicy. They are needed for models.url and warehouse.url in an
  # object store, trace.endpoint and inference.servers.
  extraEgress: []

# Objects for the Prometheus operator and for Grafana's sidecar.
monitoring:
  # Address of the runbooks for browsers, to which alerts link. Empty: https://HOST/runbooks with the host of route, where the
  # nodes serve them; without one, links work only within Kubernetes.
  runbookURL: ""
  serviceMonitor:
    enabled: false
    interval: 15s
    labels: {}
    # Name of the secret, and the key with a token with the role read. Not needed with insecure.
    tokenSecretName: ""
    tokenSecretKey: token
    # A secret with the nodes' CA as ca.crt; empty: Prometheus does not verify their certificates.
    caSecretName: ""
  # Rules and dashboards are for all clusters that Prometheus watches: enable them for one release.
  prometheusRule:
    enabled: false
    labels: {}
  dashboards:
    enabled: false
    # The label that Grafana's sidecar looks for.
    label: grafana_dashboard
    labelValue: "1"
    folder: Footfall
