---
# Source: footfall/templates/backup.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: shop-footfall-backup
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
data:
  backup.sh: |
    #!/bin/bash
    # Dumps each database of FOOTFALL_STORE_URL into the folder BACKUPS/TIME, while nodes run, and keeps the newest KEEP
    # backups. Before a backup counts, it is restored into an empty server below SCRATCH.
    #
    # With RESTORE=TIME it restores that backup into the databases of FOOTFALL_STORE_URL, which must be empty.
    set -euo pipefail
    
    # A comma separates databases if another URL follows it, and else the hosts of one database.
    mapfile -t urls < <(sed -E 's#,[[:space:]]*(postgres(ql)?://)#\n\1#g' <<<"${FOOTFALL_STORE_URL//$'\n'/}")
    # Like the nodes, use the host that accepts writes, and do not wait long for a dead one.
    export PGTARGETSESSIONATTRS=read-write PGCONNECT_TIMEOUT=10
    for i in "${!urls[@]}"; do
    	# PostgreSQL's programs refuse the options that only nodes know.
    	urls[i]=$(sed -E 's/([?&])(pool_[a-z_]+|(statement|lock|idle_in_transaction_session)_timeout|default_query_exec_mode)=[^&]*/\1/g
    		s/&+/\&/g; s/\?&/?/; s/[?&]$//' <<<"${urls[i]}")
    	# pg_dump and pg_restore change their session, which a pooler would pass on to other clients. A pooler refuses or drops
    	# startup options.
    	psql --dbname="${urls[i]}" --quiet --command=''
    	direct=$(PGOPTIONS='-c footfall.direct=yes' psql --dbname="${urls[i]}" --tuples-only --no-align \
    		--command="SELECT current_setting('footfall.direct', true)") || true
    	if [ "$direct" != yes ] && [[ ${urls[i]} != *[?\&]options=* ]]; then
    		echo "database $i is behind a pooler such as PgBouncer: set backup.secretKey to a key with the URLs of the servers themselves" >&2
    		exit 1
    	fi
    done
    
    restore() { pg_restore --exit-on-error --single-transaction --no-owner --no-privileges --dbname="$2" "$1"; }
    
    if [ -n "${RESTORE:-}" ]; then
    	for i in "${!urls[@]}"; do restore "$BACKUPS/$RESTORE/$i.dump" "${urls[i]}"; done
    	echo "restored $RESTORE"
    	exit
    fi
    
    name=$(date -u +%Y-%m-%dT%H%M%SZ)
    rm -rf "$BACKUPS"/*.part
    mkdir -p "$BACKUPS/$name.part"
    for i in "${!urls[@]}"; do
    	pg_dump --format=custom --file="$BACKUPS/$name.part/$i.dump" --dbname="${urls[i]}"
    done
    
    rm -rf "${SCRATCH:?}/data"
    initdb --pgdata="$SCRATCH/data" --username=check --auth=trust --encoding=UTF8 --locale=C --no-sync >/dev/null
    pg_ctl start --pgdata="$SCRATCH/data" --log="$SCRATCH/log" --silent --wait \
    	--options="-c listen_addresses='' -c unix_socket_directories='$SCRATCH' -c fsync=off" || { cat "$SCRATCH/log"; exit 1; }
    trap 'pg_ctl stop --pgdata="$SCRATCH/data" --mode=immediate --silent' EXIT
    export PGHOST=$SCRATCH PGUSER=check
    for i in "${!urls[@]}"; do
    	createdb "check$i"
    	restore "$BACKUPS/$name.part/$i.dump" "dbname=check$i"
    	customers=$(psql --dbname="check$i" --tuples-only --no-align --command='SELECT count(*) FROM footfall_customers')
    	echo "database $i: $customers customers"
    done
    
    mv "$BACKUPS/$name.part" "$BACKUPS/$name"
    echo "backup $name is complete"
    find "$BACKUPS" -mindepth 1 -maxdepth 1 -name '*Z' | sort | head -n "-$KEEP" | xargs --no-run-if-empty rm -r
    
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: shop-footfall-backup
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
  # helm uninstall keeps the backups.
  annotations: {helm.sh/resource-policy: keep}
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: backups
  resources: {requests: {storage: 200Gi}}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: shop-footfall-backup
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
spec:
  schedule: "30 2 * * *"
  timeZone: "America/New_York"
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 3
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          # Not the name of the nodes, so that the services do not select this pod.
          labels:
            app.kubernetes.io/name: footfall-backup
            app.kubernetes.io/instance: shop
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          imagePullSecrets: 
            - name: images
          # The user postgres of the official image. PostgreSQL needs a user with a name.
          securityContext:
            runAsNonRoot: true
            runAsUser: 999
            runAsGroup: 999
            fsGroup: 999
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: backup
              image: postgres:18.6
              command: [bash, /etc/footfall/backup/backup.sh]
              env:
                - name: FOOTFALL_STORE_URL
                  valueFrom: {secretKeyRef: {name: postgres, key: urls}}
                - {name: BACKUPS, value: /backups}
                - {name: SCRATCH, value: /scratch}
                - {name: KEEP, value: "14"}
              resources: 
                limits:
                  memory: 1Gi
                requests:
                  cpu: 500m
                  memory: 512Mi
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: script, mountPath: /etc/footfall/backup, readOnly: true}
                - {name: backups, mountPath: /backups}
                - {name: scratch, mountPath: /scratch}
                - {name: scratch, mountPath: /tmp, subPath: tmp}
                - {name: store-tls, mountPath: /etc/footfall/store-tls, readOnly: true}
          volumes:
            - name: script
              configMap: {name: shop-footfall-backup}
            - name: backups
              persistentVolumeClaim: {claimName: shop-footfall-backup}
            - name: scratch
              emptyDir: {sizeLimit: 200Gi}
            - name: store-tls
              secret: {secretName: postgres-ca, defaultMode: 288}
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
    shards: 256
    timezone: "America/New_York"
    currency: "USD"
    clock: wall
    http.listen: 0.0.0.0:8080
    grpc.listen: 0.0.0.0:8081
    cluster.name: "shop.crm"
    cluster.listen: 0.0.0.0:7946
    cluster.join: shop-footfall-gossip.crm.svc:7946
    drain.delay: 10s
    drain.timeout: 70s
    logging.format: json
    tls.ca_file: /etc/footfall/tls/ca.crt
    tls.trust_domain: "shop.example.com"
    auth.tokens_file: /etc/footfall/auth/tokens
    cluster.keys_file: /etc/footfall/gossip/keys
    log.tls.ca: /etc/footfall/log-tls/ca.crt
    log.tls.cert: /etc/footfall/log-tls/tls.crt
    log.tls.key: /etc/footfall/log-tls/tls.key
    checkpoint.interval: "30s"
    log.retention.age: "60d"
    memory.limit: "10GiB"
    models.cache_size: "8GiB"
    models.url: "gs://models"
    trace.endpoint: "grpc://collector.tracing:4317"
    warehouse.url: "gs://warehouse"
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
# Source: footfall/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: shop-footfall
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
    release: prometheus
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
      scheme: https
      authorization: {type: Bearer, credentials: {name: footfall-scrape, key: token}}
      tlsConfig:
        serverName: shop-footfall.crm.svc
        ca: {secret: {name: footfall-ca, key: ca.crt}}
---
# One object for each file, since the names of groups are unique only there.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: shop-footfall-alerts
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
    release: prometheus
spec:
  groups: # of deploy/prometheus/rules
---
# One object for each file, since the names of groups are unique only there.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: shop-footfall-recording
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
    release: prometheus
spec:
  groups: # of deploy/prometheus/rules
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
    - from: [{"namespaceSelector":{"matchLabels":{"kubernetes.io/metadata.name":"shop"}}},{"namespaceSelector":{"matchLabels":{"kubernetes.io/metadata.name":"gateways"}}}]
      ports: [{port: http}, {port: grpc}]
    # Workers that train models.
    - from: [{podSelector: {matchLabels: {app.kubernetes.io/name: footfall-training, app.kubernetes.io/instance: shop}}}]
      ports: [{port: grpc}]
    # Prometheus.
    - from: [{"namespaceSelector":{"matchLabels":{"kubernetes.io/metadata.name":"monitoring"}}}]
      ports: [{port: http}]
  egress:
    - to: [{"podSelector":{"matchLabels":{"app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"footfall"}}}]
      ports: [{port: 8080}, {port: 8081}, {port: 7946}, {port: 7946, protocol: UDP}]
    # DNS.
    - ports: [{port: 53, protocol: UDP}, {port: 53}]
    # RabbitMQ and PostgreSQL.
    - to: [{"ipBlock":{"cidr":"10.1.0.0/24"}}]
      ports: [{port: 5671}]
    - to: [{"ipBlock":{"cidr":"10.2.0.0/24"}}]
      ports: [{port: 5432}, {port: 6432}]
    # Rules of networkPolicy.extraEgress.
    - ports:
      - port: 443
    - ports:
      - port: 4317
      to:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: tracing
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
  replicas: 8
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
        team: crm
      annotations:
        # A change of the configuration restarts the pods, one after the other.
        checksum/config: 1cc18780b72ba654fd20466c68ebfee8c7c09b6722bcfc0f0828c43646a52ed5
        example.com/team: crm
    spec:
      serviceAccountName: shop-footfall
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 90
      imagePullSecrets: 
        - name: images
      priorityClassName: important
      nodeSelector: 
        pool: footfall
      tolerations: 
        - effect: NoSchedule
          key: pool
          operator: Equal
          value: footfall
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: footfall
              app.kubernetes.io/instance: shop
              app.kubernetes.io/component: shards
          matchLabelKeys: [controller-revision-hash]
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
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
          image: images.example.com/footfall@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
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
              value: /etc/footfall/tls/$(FOOTFALL_NODE_NAME).crt
            - name: FOOTFALL_TLS_KEY_FILE
              value: /etc/footfall/tls/$(FOOTFALL_NODE_NAME).key
            - name: FOOTFALL_LOG_URL
              valueFrom: {secretKeyRef: {name: rabbitmq, key: url}}
            - name: FOOTFALL_STORE_URL
              valueFrom: {secretKeyRef: {name: postgres, key: urls}}
            - name: TF_NUM_INTEROP_THREADS
              value: "1"
            - name: GOOGLE_APPLICATION_CREDENTIALS
              value: /etc/google/key.json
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
              memory: 12Gi
            requests:
              cpu: "4"
              memory: 12Gi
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
            - {name: log-tls, mountPath: /etc/footfall/log-tls, readOnly: true}
            - {name: store-tls, mountPath: /etc/footfall/store-tls, readOnly: true}
            - mountPath: /etc/google
              name: google
              readOnly: true
      volumes:
        - name: config
          configMap: {name: shop-footfall}
        # Events are in RabbitMQ and checkpoints in PostgreSQL: a pod needs no persistent volume.
        - name: data
          emptyDir: {sizeLimit: 10Gi}
        - name: tmp
          emptyDir: {sizeLimit: 2Gi}
        - name: tls
          secret: {secretName: footfall-nodes, defaultMode: 288}
        - name: auth
          secret: {secretName: footfall-tokens, defaultMode: 288, items: [{key: tokens.yaml, path: tokens}]}
        - name: gossip
          secret: {secretName: footfall-gossip, defaultMode: 288, items: [{key: keys, path: keys}]}
        - name: log-tls
          secret: {secretName: rabbitmq-tls, defaultMode: 288}
        - name: store-tls
          secret: {secretName: postgres-ca, defaultMode: 288}
        - name: google
          secret:
            defaultMode: 288
            secretName: footfall-google
---
# Source: footfall/templates/routes.yaml
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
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
  parentRefs:
    - name: public
      namespace: gateways
  hostnames: [grpc.customers.example.com]
  rules: [{backendRefs: [{name: shop-footfall, port: 8081}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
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
  parentRefs:
    - name: public
      namespace: gateways
  hostnames: [customers.example.com]
  rules: [{backendRefs: [{name: shop-footfall, port: 8080}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: shop-footfall-trackers
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
spec:
  parentRefs:
    - name: public
      namespace: gateways
  hostnames: [t.shop.example]
  rules:
    - backendRefs: [{name: shop-footfall, port: 8080}]
      matches:
        - path: {type: PathPrefix, value: /beacon/v1/batch}
        - path: {type: PathPrefix, value: /com.snowplowanalytics.snowplow/tp2}
        - path: {type: PathPrefix, value: /sourceConfig}
        - path: {type: PathPrefix, value: /v1/a}
        - path: {type: PathPrefix, value: /v1/alias}
        - path: {type: PathPrefix, value: /v1/b}
        - path: {type: PathPrefix, value: /v1/batch}
        - path: {type: PathPrefix, value: /v1/g}
        - path: {type: PathPrefix, value: /v1/group}
        - path: {type: PathPrefix, value: /v1/i}
        - path: {type: PathPrefix, value: /v1/identify}
        - path: {type: PathPrefix, value: /v1/import}
        - path: {type: PathPrefix, value: /v1/p}
        - path: {type: PathPrefix, value: /v1/page}
        - path: {type: PathPrefix, value: /v1/projects}
        - path: {type: PathPrefix, value: /v1/s}
        - path: {type: PathPrefix, value: /v1/screen}
        - path: {type: PathPrefix, value: /v1/t}
        - path: {type: PathPrefix, value: /v1/track}
---
# The gateway calls nodes with TLS and verifies their certificates.
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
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
  targetRefs: [{group: "", kind: Service, name: shop-footfall}]
  validation:
    hostname: shop-footfall.crm.svc
    caCertificateRefs: [{group: "", kind: ConfigMap, name: footfall-ca}]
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
  annotations: 
    example.com/internal: "true"
spec:
  type: LoadBalancer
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
---
# Source: footfall/templates/training.yaml
# Workers that train models. Each takes one request at a time from the broker, so more of them finish sooner.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop-footfall-training
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
spec:
  replicas: 2
  selector:
    # Not the name of the nodes, so that the services do not select these pods.
    matchLabels: &labels
      app.kubernetes.io/name: footfall-training
      app.kubernetes.io/instance: shop
  template:
    metadata:
      labels: *labels
    spec:
      # The nodes' account, so that a workload identity for the object store also applies to workers.
      serviceAccountName: shop-footfall
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets: 
        - name: images
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: training
          image: images.example.com/footfall-training:1.2.3
          imagePullPolicy: IfNotPresent
          env:
            - name: FOOTFALL_LOG_URL
              valueFrom: {secretKeyRef: {name: rabbitmq, key: url}}
            - name: FOOTFALL_NODE
              value: https://shop-footfall.crm.svc:8081
            - name: FOOTFALL_TOKEN
              valueFrom: {secretKeyRef: {name: footfall-training, key: token}}
            - {name: FOOTFALL_CA, value: /etc/footfall/ca/ca.crt}
            - {name: FOOTFALL_LOG_TLS_CA, value: /etc/footfall/log-tls/ca.crt}
            - {name: FOOTFALL_LOG_TLS_CERT, value: /etc/footfall/log-tls/tls.crt}
            - {name: FOOTFALL_LOG_TLS_KEY, value: /etc/footfall/log-tls/tls.key}
            - name: GOOGLE_APPLICATION_CREDENTIALS
              value: /etc/google/key.json
          resources: 
            limits:
              memory: 4Gi
            requests:
              cpu: "1"
              memory: 4Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: scratch, mountPath: /tmp, subPath: tmp}
            - {name: scratch, mountPath: /var/lib/footfall, subPath: data}
            - {name: ca, mountPath: /etc/footfall/ca, readOnly: true}
            - {name: log-tls, mountPath: /etc/footfall/log-tls, readOnly: true}
            - mountPath: /etc/google
              name: google
              readOnly: true
      volumes:
        - name: scratch
          emptyDir: {}
        - name: ca
          secret: {secretName: footfall-ca, defaultMode: 288, items: [{key: ca.crt, path: ca.crt}]}
        - name: log-tls
          secret: {secretName: rabbitmq-tls, defaultMode: 288}
        - name: google
          secret:
            defaultMode: 288
            secretName: footfall-google
