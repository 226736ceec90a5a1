---
# Source: footfall/templates/autoscaling.yaml
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: shop-footfall
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: shop-footfall}
  minReplicaCount: 3
  maxReplicaCount: 8
  pollingInterval: 15
  cooldownPeriod: 900
  # Without Prometheus, keep the current number of pods.
  fallback: {failureThreshold: 4, replicas: 3, behavior: currentReplicasIfHigher}
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        # Scale up at once, since the lag grows every second. Scale down slowly, one pod at a time, since each change moves
        # shards.
        scaleUp:
          stabilizationWindowSeconds: 0
          policies: [{type: Pods, value: 4, periodSeconds: 60}]
        scaleDown:
          stabilizationWindowSeconds: 900
          policies: [{type: Pods, value: 1, periodSeconds: 300}]
  triggers:
    - type: cpu
      metricType: Utilization
      metadata: {value: "60"}
    - type: prometheus
      metricType: Value
      metadata:
        serverAddress: http://prometheus.monitoring.svc:9090
        query: avg(footfall_shard_lag_messages{namespace="crm",service="shop-footfall"})
        threshold: "20000"
        ignoreNullValues: "false"
---
# Source: footfall/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: shop-footfall
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
data:
  footfall.yaml: |
    shards: 64
    timezone: "UTC"
    currency: "USD"
    clock: wall
    http.listen: 0.0.0.0:8080
    grpc.listen: 0.0.0.0:8081
    cluster.name: "shop.crm"
    cluster.listen: 0.0.0.0:7946
    cluster.join: shop-footfall-gossip.crm.svc:7946
    drain.delay: 5s
    drain.timeout: 35s
    logging.format: json
    tls.ca_file: /etc/footfall/tls/ca.crt
    tls.trust_domain: "footfall"
    auth.tokens_file: /etc/footfall/auth/tokens
    cluster.keys_file: /etc/footfall/gossip/keys
---
# Source: footfall/templates/disruption.yaml
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop-footfall-shards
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
# Source: footfall/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: shop-footfall
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: footfall
      app.kubernetes.io/instance: shop
  policyTypes: [Ingress, Egress]
  ingress:
    # Calls and gossip between nodes.
    - from: [{"podSelector":{"matchLabels":{"app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"footfall"}}}]
      ports: [{port: http}, {port: grpc}, {port: gossip-tcp}, {port: gossip-udp, protocol: UDP}]
    # Clients of the API.
    - from: [{"podSelector":{}}]
      ports: [{port: http}, {port: grpc}]
    # Prometheus.
    - from: [{"podSelector":{}}]
      ports: [{port: http}]
  egress:
    - to: [{"podSelector":{"matchLabels":{"app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"footfall"}}}]
      ports: [{port: 8080}, {port: 8081}, {port: 7946}, {port: 7946, protocol: UDP}]
    # DNS.
    - ports: [{port: 53, protocol: UDP}, {port: 53}]
    # RabbitMQ and PostgreSQL.
    - ports: [{port: 5672}, {port: 5671}]
    - ports: [{port: 5432}, {port: 6432}]
---
# Source: footfall/templates/nodes.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop-footfall
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
    app.kubernetes.io/component: shards
spec:
  serviceName: shop-footfall-gossip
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
        checksum/config: c47f0cb75fe91da9fff18aa8a8e870b10eb311f1c412eef0daaa4ae173bdece1
    spec:
      serviceAccountName: shop-footfall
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
            - name: FOOTFALL_TLS_CERT_FILE
              value: /etc/footfall/tls/tls.crt
            - name: FOOTFALL_TLS_KEY_FILE
              value: /etc/footfall/tls/tls.key
            - name: FOOTFALL_LOG_URL
              valueFrom: {secretKeyRef: {name: footfall-urls, key: log-url}}
            - name: FOOTFALL_STORE_URL
              valueFrom: {secretKeyRef: {name: footfall-urls, key: store-url}}
          ports:
            - {name: http, containerPort: 8080}
            - {name: grpc, containerPort: 8081}
            - {name: gossip-tcp, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
          # The process listens once it has connected to broker and databases, which may take half a minute.
          startupProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 60
          # The node serves its shards and has loaded its models. It is not ready any more as soon as it is about to stop.
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1
          # The process answers. An outage of the broker or a database does not count, since a restart would not help.
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources: 
            limits:
              memory: 4Gi
            requests:
              cpu: "2"
              memory: 4Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/footfall/config, readOnly: true}
            - {name: data, mountPath: /var/lib/footfall}
            - {name: tmp, mountPath: /tmp}
            - {name: tls, mountPath: /etc/footfall/tls, readOnly: true}
            - {name: auth, mountPath: /etc/footfall/auth, readOnly: true}
            - {name: gossip, mountPath: /etc/footfall/gossip, readOnly: true}
      volumes:
        - name: config
          configMap: {name: shop-footfall}
        # Events are in RabbitMQ and checkpoints in PostgreSQL: a pod needs no persistent volume.
        - name: data
          emptyDir: {sizeLimit: 6Gi}
        - name: tmp
          emptyDir: {sizeLimit: 20Gi}
        - name: tls
          csi:
            driver: csi.cert-manager.io
            readOnly: true
            volumeAttributes:
              csi.cert-manager.io/issuer-name: footfall-nodes
              csi.cert-manager.io/issuer-kind: Issuer
              csi.cert-manager.io/issuer-group: cert-manager.io
              csi.cert-manager.io/duration: 720h
              csi.cert-manager.io/uri-sans: footfall://footfall/node/${POD_NAME}
              csi.cert-manager.io/dns-names: ${POD_NAME}.shop-footfall-gossip.${POD_NAMESPACE}.svc,shop-footfall.${POD_NAMESPACE}.svc,shop-footfall.${POD_NAMESPACE}.svc.cluster.local
              csi.cert-manager.io/key-usages: digital signature,server auth,client auth
              csi.cert-manager.io/fs-group: "65532"
        - name: auth
          secret: {secretName: footfall-tokens, defaultMode: 288, items: [{key: tokens, path: tokens}]}
        - name: gossip
          secret: {secretName: footfall-gossip, defaultMode: 288, items: [{key: keys, path: keys}]}
---
# Source: footfall/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: shop-footfall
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
  name: shop-footfall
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
  name: shop-footfall-gossip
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
