{{- $t := .Values.training }}
{{- if $t.enabled }}
{{- $name := printf "%s-training" (include "footfall.fullname" .) }}
# Workers that train models. Each takes one request at a time from the broker, so more of them finish sooner.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "footfall.labels" . | nindent 4 }}
spec:
  replicas: {{ int $t.replicas }}
  selector:
    # Not the name of the nodes, so that the services do not select these pods.
    matchLabels: &labels
      app.kubernetes.io/name: {{ include "footfall.name" . }}-training
      app.kubernetes.io/instance: {{ .Release.Name }}
  template:
    metadata:
      labels: *labels
    spec:
      # The nodes' account, so that a workload identity for the object store also applies to workers.
      serviceAccountName: {{ include "footfall.fullname" . }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{ toYaml . | nindent 8 }}
      {{- end }}
      {{- with $t.nodeSelector }}
      nodeSelector: {{ toYaml . | nindent 8 }}
      {{- end }}
      {{- with $t.tolerations }}
      tolerations: {{ toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: training
          image: {{ include "footfall.image" (dict "image" $t.image "root" .) }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - name: FOOTFALL_LOG_URL
              valueFrom: {secretKeyRef: {name: {{ .Values.log.secretName }}, key: {{ .Values.log.secretKey }}}}
            - name: FOOTFALL_NODE
              value: {{ if not .Values.insecure }}https://{{ end }}{{ include "footfall.fullname" . }}.{{ .Release.Namespace }}.svc:8081
            {{- if not .Values.insecure }}
            - name: FOOTFALL_TOKEN
              valueFrom: {secretKeyRef: {name: {{ $t.tokenSecretName }}, key: {{ $t.tokenSecretKey }}}}
            - {name: FOOTFALL_CA, value: /etc/footfall/ca/ca.crt}
            {{- end }}
            {{- if .Values.log.tlsSecretName }}
            - {name: FOOTFALL_LOG_TLS_CA, value: /etc/footfall/log-tls/ca.crt}
            {{- end }}
            {{- if .Values.log.tlsClientCertificate }}
            - {name: FOOTFALL_LOG_TLS_CERT, value: /etc/footfall/log-tls/tls.crt}
            - {name: FOOTFALL_LOG_TLS_KEY, value: /etc/footfall/log-tls/tls.key}
            {{- end }}
            {{- with $t.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          resources: {{ toYaml $t.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: scratch, mountPath: /tmp, subPath: tmp}
            - {name: scratch, mountPath: /var/lib/footfall, subPath: data}
            {{- if not .Values.insecure }}
            - {name: ca, mountPath: /etc/footfall/ca, readOnly: true}
            {{- end }}
            {{- if .Values.log.tlsSecretName }}
            - {name: log-tls, mountPath: /etc/footfall/log-tls, readOnly: true}
            {{- end }}
            {{- with $t.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: scratch
          emptyDir: {}
        {{- if not .Values.insecure }}
        - name: ca
          secret: {secretName: {{ $t.caSecretName }}, defaultMode: 288, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
        {{- with .Values.log.tlsSecretName }}
        - name: log-tls
          secret: {secretName: {{ . }}, defaultMode: 288}
        {{- end }}
        {{- with $t.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
