{{- with (.Values.backup).schedule }}
{{- $plan := include "azimuth.plan" $ | fromYaml }}
{{- $backup := $.Values.backup }}
{{- $keep := $backup.keep | default 7 }}
{{- $claim := $backup.existingClaim | default (print $plan.name "-backups") }}
{{- if not (or $backup.existingClaim (include "azimuth.claimToKeep" (list $ $claim))) }}
{{- $class := $.Values.storageClass | default (include "azimuth.globals" $ | fromYaml).class }}
{{- $enough := include "azimuth.gibibytes" (mul (add1 $keep) (int64 $plan.maxmemory | default 1073741824)) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{- include "azimuth.madeOnce" (list $ "-backups") | nindent 2 }}
spec: {{- include "azimuth.claim" (dict "size" ($backup.storage | default $enough) "class" $class) | nindent 2 }}
{{- end }}
---
apiVersion: batch/v1
kind: CronJob
metadata: {{ include "azimuth.metadata" (list $ "") | fromYaml | merge (dict "name" (include "azimuth.cronJobName" $)) | toJson }}
spec:
  schedule: {{ quote . }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        {{- with $.Values.commonLabels }}
        metadata:
          labels: {{- include "azimuth.labels" (list $) | nindent 12 }}
        {{- end }}
        spec:
          {{- include "azimuth.pod" $ | nindent 10 }}
          {{- with ($.Values.serviceAccount).name }}
          serviceAccountName: {{ quote . }}
          {{- end }}
          restartPolicy: Never
          initContainers:
            # This azimuth joins the cluster without a Redis. The backup goes through it, and so needs no access to a
            # member's admin port.
            - name: azimuth
              {{- include "azimuth.ownImage" $ | nindent 14 }}
              restartPolicy: Always
              args:
                {{- include "azimuth.nodeArguments" $ | nindent 16 }}
                - --set=cluster.bootstrap_expect=0
                - --set=admin.address=127.0.0.1:9380
                {{- range $.Values.settings }}
                {{- if regexMatch "^(peer[.]|cluster[.](lease_ms|partition))" . }}
                - {{ print "--set=" . | quote }}
                {{- end }}
                {{- end }}
              env:
                {{- include "azimuth.nodeVariables" $ | nindent 16 }}
                {{- range $.Values.extraEnv }}
                - {{ toJson . }}
                {{- end }}
              resources: {requests: {cpu: 50m, memory: 32Mi}, limits: {memory: 128Mi}}
              {{- include "azimuth.container" $ | nindent 14 }}
              volumeMounts:
                - {name: settings, mountPath: /etc/azimuth, readOnly: true}
                - {name: key, mountPath: /run/azimuth, readOnly: true}
                - {name: azimuth-data, mountPath: /var/lib/azimuth}
                {{- range $.Values.extraVolumeMounts }}
                - {{ toJson . }}
                {{- end }}
          {{- if not $backup.upload }}
          containers:
          {{- end }}
            - name: backup
              {{- include "azimuth.ownImage" $ | nindent 14 }}
              command: [sh, -ec]
              args:
                - |
                  cd /backups
                  file={{ $plan.name }}-$$(date -u +%Y%m%dT%H%M%SZ).rdb
                  tries=0
                  until azimuth backup $file {{- if eq (int $.Values.replicas) 1 }} --from-primary{{ end }}; do
                    tries=$$((tries + 1))       # the sidecar may still be looking for the cluster
                    [ $tries -lt 10 ] || exit 1
                    sleep $tries
                  done
                  ln -sf $file latest || true   # not every volume has links
                  ls -r {{ $plan.name }}-????????T??????Z.rdb | tail -n +{{ add1 $keep }} | xargs rm -f
              {{- with $plan.logins }}
              env:
                - {name: REDISCLI_AUTH, valueFrom: {secretKeyRef: {name: {{ quote (first .).secret }}, key: {{ quote (first .).key }}}}}
              {{- end }}
              resources: {requests: {cpu: 50m, memory: 32Mi}, limits: {memory: 128Mi}}
              {{- include "azimuth.container" $ | nindent 14 }}
              volumeMounts:
                - {name: backups, mountPath: /backups}
          {{- with $backup.upload }}
          {{- $defaults := include "azimuth.container" $ | fromYaml | merge (dict "name" "upload") }}
          {{- $mounts := append (.volumeMounts | default list) (dict "name" "backups" "mountPath" "/backups") }}
          containers:
            - {{ mergeOverwrite $defaults . (dict "volumeMounts" $mounts) | toJson }}
          {{- end }}
          volumes:
            - {name: settings, configMap: {name: {{ $plan.name }}-cluster}}
            - {name: key, secret: {secretName: {{ quote $plan.keySecret }}}}
            - {name: azimuth-data, emptyDir: {}}
            - {name: backups, persistentVolumeClaim: {claimName: {{ quote $claim }}}}
            {{- range $.Values.extraVolumes }}
            - {{ toJson . }}
            {{- end }}
{{- end }}
