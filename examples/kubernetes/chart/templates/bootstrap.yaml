{{- /*
A first start from a backup. Before any pod exists, a Job puts the file into the volume of the first pod's Redis. The only
member that has data becomes the first primary, so no client ever sees the cluster empty.
*/}}
{{- $plan := include "azimuth.plan" . | fromYaml }}
{{- with and $plan.new ((.Values.bootstrap).backup).claim .Values.bootstrap.backup }}
{{- $first := printf "redis-data-%s-0" $plan.name }}
{{- if not (include "azimuth.claimToKeep" (list $ $first)) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{ include "azimuth.madeOnce" (list $ "") | fromYaml | merge (dict "name" $first "labels" (dict "app" $plan.name)) | toJson }}
spec: {{- include "azimuth.claim" (get $plan.claims "redis-data") | nindent 2 }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "azimuth.metadata" (list $ "-bootstrap") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  template:
    {{- with $.Values.commonLabels }}
    metadata:
      labels: {{- include "azimuth.labels" (list $) | nindent 8 }}
    {{- end }}
    spec:
      {{- include "azimuth.pod" $ | nindent 6 }}
      {{- with $.Values.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      restartPolicy: Never
      containers:
        - name: copy
          {{- include "azimuth.redisImage" $ | nindent 10 }}
          command: [sh, -ec]
          args:
            - |
              cd /backups
              file=${FILE:-$$(ls *.rdb | tail -n 1)}
              echo "starting from $file"
              cp -- "$file" /data/copy
              redis-check-rdb /data/copy
              sync
              mv /data/copy /data/dump.rdb
          env:
            - {name: FILE, value: {{ .file | default "" | quote }}}
          {{- include "azimuth.resources" $.Values.redis.resources | nindent 10 }}
          {{- include "azimuth.container" $ | nindent 10 }}
          volumeMounts:
            - {name: backups, mountPath: /backups, readOnly: true}
            - {name: redis-data, mountPath: /data}
      volumes:
        - {name: backups, persistentVolumeClaim: {claimName: {{ quote .claim }}, readOnly: true}}
        - {name: redis-data, persistentVolumeClaim: {claimName: {{ $first }}}}
{{- end }}
