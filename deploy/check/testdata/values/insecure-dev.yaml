# For development: one node with little memory, without authentication.
fullnameOverride: dev
insecure: true
cluster: {shards: 8, clock: driven}
log: {secretName: dev-urls}
store: {secretName: dev-urls}
nodes:
  replicas: 1
  resources: {requests: {cpu: 250m, memory: 1Gi}, limits: {memory: 2Gi}}
networkPolicy: {enabled: false}
monitoring: {serviceMonitor: {enabled: true}}
