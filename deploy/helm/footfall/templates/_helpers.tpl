{{- define "footfall.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 42 | trimSuffix "-" -}}
{{- end -}}

{{/* The name of services and StatefulSets. Names may have 63 bytes: 42 leave space for -inference and the suffixes of pods and revisions. They
may not have dots, unlike the name of the release. */}}
{{- define "footfall.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 42 | trimSuffix "-" -}}
{{- else if contains (include "footfall.name" .) .Release.Name -}}
{{- .Release.Name | replace "." "-" | trunc 42 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name (include "footfall.name" .) | replace "." "-" | trunc 42 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{/* The name of the cluster in metrics, alerts and dashboards: unique among all releases. */}}
{{- define "footfall.cluster" -}}
{{- default (printf "%s.%s" .Release.Name .Release.Namespace) .Values.cluster.name -}}
{{- end -}}

{{/* The address of the runbooks, to which alerts and dashboards link: every node serves them. */}}
{{- define "footfall.runbooks" -}}
{{- if .Values.monitoring.runbookURL -}}
{{ trimSuffix "/" .Values.monitoring.runbookURL }}
{{- else if (.Values.route).host -}}
https://{{ .Values.route.host }}/runbooks
{{- else -}}
{{ ternary "http" "https" .Values.insecure }}://{{ include "footfall.fullname" . }}.{{ .Release.Namespace }}.svc:8080/runbooks
{{- end -}}
{{- end -}}

{{- define "footfall.selector" -}}
app.kubernetes.io/name: {{ include "footfall.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "footfall.labels" -}}
{{ include "footfall.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/part-of: footfall
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
{{- end -}}

{{- define "footfall.image" -}}
{{- $image := .image -}}
{{- if $image.digest -}}
{{ $image.repository }}@{{ $image.digest }}
{{- else -}}
{{ $image.repository }}:{{ default .root.Chart.AppVersion $image.tag }}
{{- end -}}
{{- end -}}

{{/* Checks that values.schema.json cannot express. */}}
{{- define "footfall.check" -}}
{{- if not .Values.log.secretName }}{{ fail "log.secretName: name the secret that holds RabbitMQ's URL" }}{{ end -}}
{{- if not .Values.store.secretName }}{{ fail "store.secretName: name the secret that holds PostgreSQL's URL" }}{{ end -}}
{{- $tls := or .Values.tls.secretName .Values.tls.certManager.issuerName -}}
{{- if and .Values.tls.secretName .Values.tls.certManager.issuerName }}{{ fail "tls.secretName: set only one of tls.secretName and tls.certManager.issuerName" }}{{ end -}}
{{- if and .Values.insecure $tls }}{{ fail "insecure: must be false if tls names certificates" }}{{ end -}}
{{- if and (not .Values.insecure) (not (and $tls .Values.auth.tokensSecretName .Values.gossip.keysSecretName)) -}}
{{ fail "tls.certManager.issuerName (or tls.secretName), auth.tokensSecretName, gossip.keysSecretName: set all three, or set insecure to true for a trial" }}
{{- end -}}
{{- if and .Values.monitoring.serviceMonitor.enabled (not .Values.insecure) (not .Values.monitoring.serviceMonitor.tokenSecretName) }}{{ fail "monitoring.serviceMonitor.tokenSecretName: name the secret with a token that has the role read" }}{{ end -}}
{{- if and .Values.log.tlsClientCertificate (not .Values.log.tlsSecretName) }}{{ fail "log.tlsSecretName: name the secret with the client certificate" }}{{ end -}}
{{- if and .Values.autoscaling.kind (lt (int .Values.autoscaling.maxReplicas) (int .Values.autoscaling.minReplicas)) }}{{ fail "autoscaling.maxReplicas: must not be below minReplicas" }}{{ end -}}
{{- if and (eq .Values.autoscaling.kind "keda") (not .Values.autoscaling.keda.prometheusAddress) }}{{ fail "autoscaling.keda.prometheusAddress: set the URL of Prometheus" }}{{ end -}}
{{- $r := .Values.route -}}
{{- if $r.kind -}}
{{- if not (or $r.host $r.grpcHost $r.trackersHost) }}{{ fail "route.host: set route.host, route.grpcHost or route.trackersHost" }}{{ end -}}
{{- if and .Values.networkPolicy.enabled (not .Values.networkPolicy.apiFrom) }}{{ fail "networkPolicy.apiFrom: allow the pods of the controller or gateway that route names, or set networkPolicy.enabled to false" }}{{ end -}}
{{- end -}}
{{- if eq $r.kind "gateway" -}}
{{- if not $r.gateway.parentRefs }}{{ fail "route.gateway.parentRefs: name a gateway" }}{{ end -}}
{{- if not (or .Values.insecure $r.gateway.caConfigMapName) }}{{ fail "route.gateway.caConfigMapName: name the config map with the CA of the nodes" }}{{ end -}}
{{- end -}}
{{- if and .Values.backup.enabled (not .Values.backup.image.tag) (not .Values.backup.image.digest) }}{{ fail "backup.image.tag: set the version of PostgreSQL" }}{{ end -}}
{{- if .Values.training.enabled -}}
{{- range $key := list "warehouse.url" "models.url" -}}
{{- if not (get $.Values.config $key) }}{{ fail (printf "config: set %s to an object store, which the workers of training share with the nodes" $key) }}{{ end -}}
{{- end -}}
{{- if and (not .Values.insecure) (not (and .Values.training.tokenSecretName .Values.training.caSecretName)) }}{{ fail "training.tokenSecretName, training.caSecretName: name the secrets with a token that has the roles read and operate, and with the CA of the nodes" }}{{ end -}}
{{- end -}}
{{- if gt (int .Values.shutdown.preStopSeconds) (int .Values.shutdown.drainSeconds) }}{{ fail "shutdown.preStopSeconds: must not be above drainSeconds" }}{{ end -}}
{{- $maxNodes := ternary .Values.autoscaling.maxReplicas .Values.nodes.replicas (ne .Values.autoscaling.kind "") -}}
{{- if gt (mul 2 (int $maxNodes)) (int .Values.cluster.shards) }}{{ fail (printf "cluster.shards: %d are too few for %d nodes: each needs at least two, better eight" (int .Values.cluster.shards) (int $maxNodes)) }}{{ end -}}
{{- if and .Values.inference.enabled (has "inference" .Values.nodes.roles) }}{{ fail "nodes.roles: remove inference, since inference.enabled adds separate nodes for it" }}{{ end -}}
{{- if not (regexMatch "^[a-z]" (include "footfall.fullname" .)) }}{{ fail (printf "fullnameOverride: %s is no valid name for a service, since it does not begin with a letter: set another name" (include "footfall.fullname" .)) }}{{ end -}}
{{- range $where, $pool := dict "nodes" .Values.nodes "inference" .Values.inference -}}
{{- range $key, $_ := $pool.podLabels }}{{ if hasPrefix "app.kubernetes.io/" $key }}{{ fail (printf "%s.podLabels: %s is set by the chart" $where $key) }}{{ end }}{{ end -}}
{{- if hasKey $pool.podAnnotations "checksum/config" }}{{ fail (printf "%s.podAnnotations: checksum/config is set by the chart" $where) }}{{ end -}}
{{- range $env := $pool.extraEnv }}{{ if has $env.name (include "footfall.env" $ | splitList " ") }}{{ fail (printf "%s.extraEnv: %s is set by the chart" $where $env.name) }}{{ end }}{{ end -}}
{{- end -}}
{{- if and .Values.networkPolicy.enabled (not .Values.networkPolicy.extraEgress) -}}
{{- range $key := list "models.url" "warehouse.url" "trace.endpoint" "inference.servers" -}}
{{- $value := get $.Values.config $key | toString -}}
{{- if and $value (not (hasPrefix "file:" $value)) }}{{ fail (printf "networkPolicy.extraEgress: allow the destination of %s in config, or set networkPolicy.enabled to false" $key) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- $ours := list "node.name" "node.roles" "node.zone" "http.listen" "http.advertise" "grpc.listen" "grpc.advertise" "cluster.name" "cluster.listen" "cluster.advertise" "cluster.join" "cluster.keys_file" "log.url" "log.tls.ca" "log.tls.cert" "log.tls.key" "store.url" "shards" "timezone" "currency" "clock" "insecure" "tls.cert_file" "tls.key_file" "tls.ca_file" "tls.trust_domain" "auth.tokens_file" "drain.delay" "drain.timeout" -}}
{{- range $key, $_ := .Values.config }}{{ if has $key $ours }}{{ fail (printf "config: %s is set by other values" $key) }}{{ end }}{{ end -}}
{{- end -}}

{{/* The environment variables that the chart sets. */}}
{{- define "footfall.env" -}}
FOOTFALL_NODE_NAME FOOTFALL_NODE_ROLES POD_IP FOOTFALL_HTTP_ADVERTISE FOOTFALL_GRPC_ADVERTISE FOOTFALL_CLUSTER_ADVERTISE FOOTFALL_TLS_CERT_FILE FOOTFALL_TLS_KEY_FILE FOOTFALL_LOG_URL FOOTFALL_STORE_URL
{{- end -}}

{{/* The configuration file of all pods. */}}
{{- define "footfall.config" -}}
shards: {{ int .Values.cluster.shards }}
timezone: {{ .Values.cluster.timezone | quote }}
currency: {{ .Values.cluster.currency | quote }}
clock: {{ .Values.cluster.clock }}
http.listen: 0.0.0.0:8080
grpc.listen: 0.0.0.0:8081
cluster.name: {{ include "footfall.cluster" . | quote }}
cluster.listen: 0.0.0.0:7946
cluster.join: {{ include "footfall.fullname" . }}-gossip.{{ .Release.Namespace }}.svc:7946
drain.delay: {{ int .Values.shutdown.preStopSeconds }}s
drain.timeout: {{ add .Values.shutdown.preStopSeconds .Values.shutdown.drainSeconds }}s
logging.format: json
{{- if .Values.insecure }}
insecure: true
{{- else }}
tls.ca_file: /etc/footfall/tls/ca.crt
tls.trust_domain: {{ .Values.tls.trustDomain | quote }}
auth.tokens_file: /etc/footfall/auth/tokens
cluster.keys_file: /etc/footfall/gossip/keys
{{- end }}
{{- if .Values.log.tlsSecretName }}
log.tls.ca: /etc/footfall/log-tls/ca.crt
{{- end }}
{{- if .Values.log.tlsClientCertificate }}
log.tls.cert: /etc/footfall/log-tls/tls.crt
log.tls.key: /etc/footfall/log-tls/tls.key
{{- end }}
{{- range $key, $value := .Values.config }}
{{ $key }}: {{ $value | toJson }}
{{- end }}
{{- end -}}

{{/* The template of a pod. Parameters: root, pool (the values nodes or inference), image, roles, component. */}}
{{- define "footfall.pod" -}}
{{- $root := .root -}}
{{- $pool := .pool -}}
metadata:
  labels:
    {{- include "footfall.selector" $root | nindent 4 }}
    app.kubernetes.io/component: {{ .component }}
    {{- with $pool.podLabels }}{{ toYaml . | nindent 4 }}{{ end }}
  annotations:
    # A change of the configuration restarts the pods, one after the other.
    checksum/config: {{ include "footfall.config" $root | sha256sum }}
    {{- with $pool.podAnnotations }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  serviceAccountName: {{ include "footfall.fullname" $root }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  terminationGracePeriodSeconds: {{ add $root.Values.shutdown.preStopSeconds $root.Values.shutdown.drainSeconds $root.Values.shutdown.graceSeconds }}
  {{- with $root.Values.imagePullSecrets }}
  imagePullSecrets: {{ toYaml . | nindent 4 }}
  {{- end }}
  {{- with $pool.priorityClassName }}
  priorityClassName: {{ . }}
  {{- end }}
  {{- with $pool.runtimeClassName }}
  runtimeClassName: {{ . }}
  {{- end }}
  {{- with $pool.nodeSelector }}
  nodeSelector: {{ toYaml . | nindent 4 }}
  {{- end }}
  {{- with $pool.tolerations }}
  tolerations: {{ toYaml . | nindent 4 }}
  {{- end }}
  {{- with $pool.affinity }}
  affinity: {{ toYaml . | nindent 4 }}
  {{- end }}
  {{- with $pool.topologySpread }}
  topologySpreadConstraints:
    {{- range . }}
    - maxSkew: 1
      topologyKey: {{ .topologyKey }}
      whenUnsatisfiable: {{ .whenUnsatisfiable }}
      labelSelector:
        matchLabels:
          {{- include "footfall.selector" $root | nindent 10 }}
          app.kubernetes.io/component: {{ $.component }}
      matchLabelKeys: [controller-revision-hash]
    {{- end }}
  {{- end }}
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: footfall
      image: {{ include "footfall.image" (dict "image" .image "root" $root) }}
      imagePullPolicy: {{ $root.Values.image.pullPolicy }}
      args: [--config, /etc/footfall/config/footfall.yaml]
      env:
        # The node has the name of the pod, which stays the same over restarts: so the node gets the same shards again.
        - name: FOOTFALL_NODE_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: FOOTFALL_NODE_ROLES
          value: {{ join "," .roles }}
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        {{- range $listener, $port := dict "HTTP" 8080 "GRPC" 8081 "CLUSTER" 7946 }}
        - name: FOOTFALL_{{ $listener }}_ADVERTISE
          value: $(POD_IP):{{ $port }}
        {{- end }}
        {{- if not $root.Values.insecure }}
        - name: FOOTFALL_TLS_CERT_FILE
          value: /etc/footfall/tls/{{ ternary "$(FOOTFALL_NODE_NAME)" "tls" (ne $root.Values.tls.secretName "") }}.crt
        - name: FOOTFALL_TLS_KEY_FILE
          value: /etc/footfall/tls/{{ ternary "$(FOOTFALL_NODE_NAME)" "tls" (ne $root.Values.tls.secretName "") }}.key
        {{- end }}
        - name: FOOTFALL_LOG_URL
          valueFrom: {secretKeyRef: {name: {{ $root.Values.log.secretName }}, key: {{ $root.Values.log.secretKey }}}}
        - name: FOOTFALL_STORE_URL
          valueFrom: {secretKeyRef: {name: {{ $root.Values.store.secretName }}, key: {{ $root.Values.store.secretKey }}}}
        {{- with $pool.extraEnv }}{{ toYaml . | nindent 8 }}{{ end }}
      ports:
        - {name: http, containerPort: 8080}
        - {name: grpc, containerPort: 8081}
        - {name: gossip-tcp, containerPort: 7946}
        - {name: gossip-udp, containerPort: 7946, protocol: UDP}
      {{- $scheme := ternary "HTTP" "HTTPS" $root.Values.insecure }}
      # The process listens once it has connected to broker and databases, which may take half a minute.
      startupProbe:
        httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
        periodSeconds: 2
        timeoutSeconds: 2
        failureThreshold: 60
      # The node serves its shards and has loaded its models. It is not ready any more as soon as it is about to stop.
      readinessProbe:
        httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
        periodSeconds: 2
        timeoutSeconds: 2
        failureThreshold: 1
      # The process answers. An outage of the broker or a database does not count, since a restart would not help.
      livenessProbe:
        httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      {{- $resources := deepCopy $pool.resources }}
      {{- if $pool.gpuResource }}
      {{- $_ := set $resources "limits" (merge (dict $pool.gpuResource (int $pool.gpus)) (default (dict) $resources.limits)) }}
      {{- end }}
      resources: {{ toYaml $resources | nindent 8 }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: config, mountPath: /etc/footfall/config, readOnly: true}
        - {name: data, mountPath: /var/lib/footfall}
        - {name: tmp, mountPath: /tmp}
        {{- if not $root.Values.insecure }}
        - {name: tls, mountPath: /etc/footfall/tls, readOnly: true}
        - {name: auth, mountPath: /etc/footfall/auth, readOnly: true}
        - {name: gossip, mountPath: /etc/footfall/gossip, readOnly: true}
        {{- end }}
        {{- if $root.Values.log.tlsSecretName }}
        - {name: log-tls, mountPath: /etc/footfall/log-tls, readOnly: true}
        {{- end }}
        {{- if $root.Values.store.tlsSecretName }}
        - {name: store-tls, mountPath: /etc/footfall/store-tls, readOnly: true}
        {{- end }}
        {{- with $pool.extraVolumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
  volumes:
    - name: config
      configMap: {name: {{ include "footfall.fullname" $root }}}
    # Events are in RabbitMQ and checkpoints in PostgreSQL: a pod needs no persistent volume.
    - name: data
      emptyDir: {sizeLimit: {{ $root.Values.scratch.data }}}
    - name: tmp
      emptyDir: {sizeLimit: {{ $root.Values.scratch.tmp }}}
    {{- if not $root.Values.insecure }}
    - name: tls
      {{- if $root.Values.tls.secretName }}
      secret: {secretName: {{ $root.Values.tls.secretName }}, defaultMode: 288}
      {{- else }}
      csi:
        driver: csi.cert-manager.io
        readOnly: true
        volumeAttributes:
          csi.cert-manager.io/issuer-name: {{ $root.Values.tls.certManager.issuerName }}
          csi.cert-manager.io/issuer-kind: {{ $root.Values.tls.certManager.issuerKind }}
          csi.cert-manager.io/issuer-group: {{ $root.Values.tls.certManager.issuerGroup }}
          csi.cert-manager.io/duration: {{ $root.Values.tls.certManager.duration }}
          csi.cert-manager.io/uri-sans: footfall://{{ $root.Values.tls.trustDomain }}/node/${POD_NAME}
          {{- $name := include "footfall.fullname" $root }}
          csi.cert-manager.io/dns-names: ${POD_NAME}.{{ $name }}-gossip.${POD_NAMESPACE}.svc,{{ $name }}.${POD_NAMESPACE}.svc,{{ $name }}.${POD_NAMESPACE}.svc.cluster.local
          csi.cert-manager.io/key-usages: digital signature,server auth,client auth
          csi.cert-manager.io/fs-group: "65532"
      {{- end }}
    - name: auth
      secret: {secretName: {{ $root.Values.auth.tokensSecretName }}, defaultMode: 288, items: [{key: {{ $root.Values.auth.tokensSecretKey }}, path: tokens}]}
    - name: gossip
      secret: {secretName: {{ $root.Values.gossip.keysSecretName }}, defaultMode: 288, items: [{key: {{ $root.Values.gossip.keysSecretKey }}, path: keys}]}
    {{- end }}
    {{- with $root.Values.log.tlsSecretName }}
    - name: log-tls
      secret: {secretName: {{ . }}, defaultMode: 288}
    {{- end }}
    {{- with $root.Values.store.tlsSecretName }}
    - name: store-tls
      secret: {secretName: {{ . }}, defaultMode: 288}
    {{- end }}
    {{- with $pool.extraVolumes }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end -}}
