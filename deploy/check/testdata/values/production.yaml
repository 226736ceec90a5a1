# TLS everywhere, certificates from a secret, nodes spread over zones, monitoring.
image: {repository: images.example.com/footfall, digest: "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}
imagePullSecrets: [{name: images}]
cluster: {shards: 256, timezone: America/New_York, currency: USD}
config: {memory.limit: 10GiB, checkpoint.interval: 30s, log.retention.age: 60d, models.url: "gs://models", warehouse.url: "gs://warehouse", models.cache_size: 8GiB, trace.endpoint: "grpc://collector.tracing:4317"}
log: {secretName: rabbitmq, secretKey: url, tlsSecretName: rabbitmq-tls, tlsClientCertificate: true, ports: [5671]}
store: {secretName: postgres, secretKey: urls, tlsSecretName: postgres-ca}
tls: {trustDomain: shop.example.com, secretName: footfall-nodes}
auth: {tokensSecretName: footfall-tokens, tokensSecretKey: tokens.yaml}
gossip: {keysSecretName: footfall-gossip}
nodes:
  replicas: 8
  resources:
    requests: {cpu: "4", memory: 12Gi}
    limits: {memory: 12Gi}
  topologySpread:
    - {topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule}
    - {topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule}
  nodeSelector: {pool: footfall}
  tolerations: [{key: pool, operator: Equal, value: footfall, effect: NoSchedule}]
  priorityClassName: important
  podAnnotations: {example.com/team: crm}
  podLabels: {team: crm}
  extraEnv:
    - {name: TF_NUM_INTEROP_THREADS, value: "1"}
    - {name: GOOGLE_APPLICATION_CREDENTIALS, value: /etc/google/key.json}
  extraVolumes: [{name: google, secret: {secretName: footfall-google, defaultMode: 288}}]
  extraVolumeMounts: [{name: google, mountPath: /etc/google, readOnly: true}]
training:
  enabled: true
  replicas: 2
  image: {repository: images.example.com/footfall-training, tag: "1.2.3"}
  tokenSecretName: footfall-training
  caSecretName: footfall-ca
  extraEnv: [{name: GOOGLE_APPLICATION_CREDENTIALS, value: /etc/google/key.json}]
  extraVolumes: [{name: google, secret: {secretName: footfall-google, defaultMode: 288}}]
  extraVolumeMounts: [{name: google, mountPath: /etc/google, readOnly: true}]
scratch: {data: 10Gi, tmp: 2Gi}
shutdown: {preStopSeconds: 10, drainSeconds: 60, graceSeconds: 20}
service: {type: LoadBalancer, annotations: {example.com/internal: "true"}}
route:
  kind: gateway
  host: customers.example.com
  grpcHost: grpc.customers.example.com
  trackersHost: t.shop.example
  gateway: {parentRefs: [{name: public, namespace: gateways}], caConfigMapName: footfall-ca}
backup: {enabled: true, schedule: "30 2 * * *", keep: 14, volume: {size: 200Gi, storageClassName: backups}, scratch: 200Gi}
networkPolicy:
  apiFrom:
    - {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}}
    - {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: gateways}}}
  metricsFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  logTo: [{ipBlock: {cidr: 10.1.0.0/24}}]
  storeTo: [{ipBlock: {cidr: 10.2.0.0/24}}]
  extraEgress:
    - {ports: [{port: 443}]}
    - {to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: tracing}}}], ports: [{port: 4317}]}
monitoring:
  runbookURL: https://wiki.example.com/runbooks/
  serviceMonitor: {enabled: true, labels: {release: prometheus}, tokenSecretName: footfall-scrape, caSecretName: footfall-ca}
  prometheusRule: {enabled: true, labels: {release: prometheus}}
  dashboards: {enabled: true}
