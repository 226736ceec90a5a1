---
# Source: footfall/templates/autoscaling.yaml
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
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
  minReplicas: 2
  maxReplicas: 6
  metrics:
    - type: Resource
      resource: {name: cpu, target: {type: Utilization, averageUtilization: 60}}
    # The mean lag of a shard, from prometheus-adapter with the rule in README.md. It is a value of the cluster, not an
    # average over pods, since the number of shards does not depend on the number of pods.
    - type: External
      external:
        metric: {name: footfall_lag_per_shard, selector: {matchLabels: {namespace: crm, service: shop-footfall}}}
        target: {type: Value, value: "5000"}
  behavior:
    # Scale up at once, since the lag grows every second. Scale down slowly, one pod at a time, since each change moves
    # shards.
    scaleUp:
      stabilizationWindowSeconds: 0
      policies: [{type: Pods, value: 4, periodSeconds: 60}]
    scaleDown:
      stabilizationWindowSeconds: 900
      policies: [{type: Pods, value: 1, periodSeconds: 300}]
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
  schedule: "0 3 * * *"
  timeZone: "UTC"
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
                  valueFrom: {secretKeyRef: {name: footfall-urls, key: store-url}}
                - {name: BACKUPS, value: /backups}
                - {name: SCRATCH, value: /scratch}
                - {name: KEEP, value: "7"}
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
          volumes:
            - name: script
              configMap: {name: shop-footfall-backup}
            - name: backups
              persistentVolumeClaim: {claimName: backups}
            - name: scratch
              emptyDir: {sizeLimit: 50Gi}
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
    - from: [{"namespaceSelector":{"matchLabels":{"kubernetes.io/metadata.name":"ingress-nginx"}}}]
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
# Source: footfall/templates/routes.yaml
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: shop-footfall-grpc
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
  annotations: 
    nginx.ingress.kubernetes.io/backend-protocol: GRPCS
spec:
  ingressClassName: nginx
  tls: [{hosts: [grpc.customers.example.com], secretName: customers}]
  rules:
    - host: grpc.customers.example.com
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: grpc}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: shop-footfall-http
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
  annotations: 
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
spec:
  ingressClassName: nginx
  tls: [{hosts: [customers.example.com], secretName: customers}]
  rules:
    - host: customers.example.com
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: shop-footfall-trackers
  labels:
    app.kubernetes.io/name: footfall
    app.kubernetes.io/instance: shop
    app.kubernetes.io/version: "0.0.0-dev"
    app.kubernetes.io/part-of: footfall
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: footfall-0.0.0-dev
  annotations: 
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
spec:
  ingressClassName: nginx
  tls: [{hosts: [t.shop.example], secretName: customers}]
  rules:
    - host: t.shop.example
      http:
        paths:
          - {path: /beacon/v1/batch, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /com.snowplowanalytics.snowplow/tp2, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /sourceConfig, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /v1/a, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /v1/alias, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /v1/b, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /v1/batch, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /v1/g, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /v1/group, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /v1/i, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /v1/identify, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /v1/import, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /v1/p, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /v1/page, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /v1/projects, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /v1/s, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /v1/screen, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /v1/t, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
          - {path: /v1/track, pathType: Prefix, backend: {service: {name: shop-footfall, port: {name: http}}}}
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
