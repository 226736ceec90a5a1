---
# Source: footfall/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: dev
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
data:
  footfall.yaml: |
    shards: 8
    timezone: "UTC"
    currency: "USD"
    clock: driven
    http.listen: 0.0.0.0:8080
    grpc.listen: 0.0.0.0:8081
    cluster.name: "shop.crm"
    cluster.listen: 0.0.0.0:7946
    cluster.join: dev-gossip.crm.svc:7946
    drain.delay: 5s
    drain.timeout: 35s
    logging.format: json
    insecure: true
---
# Source: footfall/templates/disruption.yaml
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dev-shards
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
spec:
  maxUnavailable: 1
  # A pod that is not ready does not block an eviction.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: footfall
      app.kubernetes.io/instance: shop
      app.kubernetes.io/component: shards
---
# Source: footfall/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: dev
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
spec:
  # Alerts and dashboards need the job footfall, for any name of the release, the name of the pod as the label instance,
  # and the label cluster, which the nodes' own metrics have, too.
  jobLabel: app.kubernetes.io/part-of
  selector:
    matchLabels:
      app.kubernetes.io/name: footfall
      app.kubernetes.io/instance: shop
      app.kubernetes.io/component: api
  namespaceSelector: {matchNames: [crm]}
  sampleLimit: 20000
  endpoints:
    - port: http
      path: /metrics
      interval: 15s
      honorLabels: true
      relabelings:
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
        - {targetLabel: cluster, replacement: "shop.crm"}
      scheme: http
---
# Source: footfall/templates/nodes.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dev
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
    app.kubernetes.io/component: shards
spec:
  replicas: 1
  serviceName: dev-gossip
  # All pods start at the same time, since nodes do not wait for each other. Updates still restart one after the other.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  # A ready node has its shards. The other nodes need a little longer to settle.
  minReadySeconds: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: footfall
      app.kubernetes.io/instance: shop
      app.kubernetes.io/component: shards
  template:
    metadata:
      labels:
        app.kubernetes.io/name: footfall
        app.kubernetes.io/instance: shop
        app.kubernetes.io/component: shards
      annotations:
        # A change of the configuration restarts the pods, one after the other.
        checksum/config: e761f7f6b0d0d9904954f809261aa5f4ba867bc058d0c7c07bb5384779f95c4f
    spec:
      serviceAccountName: dev
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 45
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: footfall
              app.kubernetes.io/instance: shop
              app.kubernetes.io/component: shards
          matchLabelKeys: [controller-revision-hash]
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: footfall
              app.kubernetes.io/instance: shop
              app.kubernetes.io/component: shards
          matchLabelKeys: [controller-revision-hash]
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: footfall
          image: footfall:0.0.0-dev
          imagePullPolicy: IfNotPresent
          args: [--config, /etc/footfall/config/footfall.yaml]
          env:
            # The node has the name of the pod, which stays the same over restarts: so the node gets the same shards again.
            - name: FOOTFALL_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: FOOTFALL_NODE_ROLES
              value: shards,inference
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: FOOTFALL_CLUSTER_ADVERTISE
              value: $(POD_IP):7946
            - name: FOOTFALL_GRPC_ADVERTISE
              value: $(POD_IP):8081
            - name: FOOTFALL_HTTP_ADVERTISE
              value: $(POD_IP):8080
            - name: FOOTFALL_LOG_URL
              valueFrom: {secretKeyRef: {name: dev-urls, key: log-url}}
            - name: FOOTFALL_STORE_URL
              valueFrom: {secretKeyRef: {name: dev-urls, key: store-url}}
          ports:
            - {name: http, containerPort: 8080}
            - {name: grpc, containerPort: 8081}
            - {name: gossip-tcp, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
          # The process listens once it has connected to broker and databases, which may take half a minute.
          startupProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTP}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 60
          # The node serves its shards and has loaded its models. It is not ready any more as soon as it is about to stop.
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTP}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1
          # The process answers. An outage of the broker or a database does not count, since a restart would not help.
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTP}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources: 
            limits:
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/footfall/config, readOnly: true}
            - {name: data, mountPath: /var/lib/footfall}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: config
          configMap: {name: dev}
        # Events are in RabbitMQ and checkpoints in PostgreSQL: a pod needs no persistent volume.
        - name: data
          emptyDir: {sizeLimit: 6Gi}
        - name: tmp
          emptyDir: {sizeLimit: 20Gi}
---
# Source: footfall/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dev
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
# Nodes do not use the API of Kubernetes.
automountServiceAccountToken: false
---
# Source: footfall/templates/services.yaml
# The service for clients, with the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: dev
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
    app.kubernetes.io/component: api
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
  ports:
    - {name: http, port: 8080, targetPort: http}
    - {name: grpc, port: 8081, targetPort: grpc}
---
# The service by which nodes find each other, with all pods, ready or not.
apiVersion: v1
kind: Service
metadata:
  name: dev-gossip
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
    app.kubernetes.io/component: gossip
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
  ports:
    - {name: http, port: 8080, targetPort: http}
    - {name: grpc, port: 8081, targetPort: grpc}
    - {name: gossip-tcp, port: 7946, targetPort: gossip-tcp}
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP}
