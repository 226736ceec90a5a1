{{- $b := .Values.backup }}
{{- if $b.enabled }}
{{- $name := printf "%s-backup" (include "footfall.fullname" .) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "footfall.labels" . | nindent 4 }}
data:
  backup.sh: |
    {{- .Files.Get "files/backup.sh" | nindent 4 }}
---
{{- if not $b.volume.claimName }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  labels: {{- include "footfall.labels" . | nindent 4 }}
  # helm uninstall keeps the backups.
  annotations: {helm.sh/resource-policy: keep}
spec:
  accessModes: [ReadWriteOnce]
  {{- with $b.volume.storageClassName }}
  storageClassName: {{ . }}
  {{- end }}
  resources: {requests: {storage: {{ $b.volume.size }}}}
---
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  labels: {{- include "footfall.labels" . | nindent 4 }}
spec:
  schedule: {{ $b.schedule | quote }}
  timeZone: {{ .Values.cluster.timezone | quote }}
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
            app.kubernetes.io/name: {{ include "footfall.name" . }}-backup
            app.kubernetes.io/instance: {{ .Release.Name }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          {{- with .Values.imagePullSecrets }}
          imagePullSecrets: {{ toYaml . | nindent 12 }}
          {{- end }}
          # The user postgres of the official image. PostgreSQL needs a user with a name.
          securityContext:
            runAsNonRoot: true
            runAsUser: 999
            runAsGroup: 999
            fsGroup: 999
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: backup
              image: {{ include "footfall.image" (dict "image" $b.image "root" .) }}
              command: [bash, /etc/footfall/backup/backup.sh]
              env:
                - name: FOOTFALL_STORE_URL
                  valueFrom: {secretKeyRef: {name: {{ .Values.store.secretName }}, key: {{ default .Values.store.secretKey $b.secretKey }}}}
                - {name: BACKUPS, value: /backups}
                - {name: SCRATCH, value: /scratch}
                - {name: KEEP, value: {{ int $b.keep | quote }}}
              resources: {{ toYaml $b.resources | nindent 16 }}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: script, mountPath: /etc/footfall/backup, readOnly: true}
                - {name: backups, mountPath: /backups}
                - {name: scratch, mountPath: /scratch}
                - {name: scratch, mountPath: /tmp, subPath: tmp}
                {{- if .Values.store.tlsSecretName }}
                - {name: store-tls, mountPath: /etc/footfall/store-tls, readOnly: true}
                {{- end }}
          volumes:
            - name: script
              configMap: {name: {{ $name }}}
            - name: backups
              persistentVolumeClaim: {claimName: {{ default $name $b.volume.claimName }}}
            - name: scratch
              emptyDir: {sizeLimit: {{ $b.scratch }}}
            {{- with .Values.store.tlsSecretName }}
            - name: store-tls
              secret: {secretName: {{ . }}, defaultMode: 288}
            {{- end }}
{{- end }}
