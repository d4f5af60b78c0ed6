{{- /*
A rolling update replaces one pod and waits until it is ready, which takes a majority. So it cannot mend a release that has no
ready pod. Helm deletes the namesake of a hook, and these hooks have no other purpose: the upgrade then makes the StatefulSet
and all its pods anew. Volumes stay, except for claims that never got one.
*/}}
{{- define "azimuth.deleted" -}}
name: {{ quote . }}
annotations:
  helm.sh/hook: pre-upgrade
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}

{{- $plan := include "azimuth.plan" . | fromYaml }}
{{- if $plan.broken }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "azimuth.deleted" $plan.name | nindent 2 }}
    helm.sh/hook-weight: "-1"
spec:
  serviceName: {{ $plan.name }}-nodes
  replicas: 0
  selector: {matchLabels: {app: {{ $plan.name }}-repair}}
  template:
    metadata: {labels: {app: {{ $plan.name }}-repair}}
    spec:
      {{- include "azimuth.pod" . | nindent 6 }}
      containers:
        - name: none
          {{- include "azimuth.ownImage" . | nindent 10 }}
          {{- include "azimuth.container" . | nindent 10 }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- if and (regexMatch (printf "^(azimuth|redis)-data-%s-[0-9]+$" $plan.name) .metadata.name) (not .spec.volumeName) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{- include "azimuth.deleted" .metadata.name | nindent 2 }}
spec: {{- include "azimuth.claim" (dict "size" "1Mi" "class" "azimuth-none") | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
