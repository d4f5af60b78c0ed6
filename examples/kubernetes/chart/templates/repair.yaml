{{- /*
A rolling update replaces one pod and waits until it is ready, which takes a majority. So it cannot mend a release that has no
ready pod. Helm deletes the namesake of a hook, and these hooks have no other purpose: the upgrade then makes the StatefulSet
and all its pods anew. Volumes stay, except for claims that never got one.
*/}}
{{- define "azimuth.deleted" -}}
{{ include "azimuth.metadata" (list (first .) "") | fromYaml | merge (dict "name" (index . 1)) | toYaml }}
annotations:
  helm.sh/hook: pre-upgrade
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  helm.sh/hook-weight: "{{ last . }}"     # after the hooks of other charts, which may fail
{{- end }}

{{- $plan := include "azimuth.plan" . | fromYaml }}
{{- if $plan.broken }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "azimuth.deleted" (list . $plan.name 1000) | nindent 2 }}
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
{{- $claim := .metadata.name }}
{{- if and (regexMatch (printf "^(azimuth|redis)-data-%s-[0-9]+$" $plan.name) $claim) (not (include "azimuth.claimToKeep" (list $ $claim))) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{- include "azimuth.deleted" (list $ $claim 1001) | nindent 2 }}
spec: {{- include "azimuth.claim" (dict "size" .spec.resources.requests.storage "class" "azimuth-none") | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
