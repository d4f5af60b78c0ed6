{{- /*
Lets `helm upgrade` repair a release that has no ready pod. A rolling update cannot do that: it replaces one pod and waits
until that pod is ready, which needs a working majority.

Before Helm creates a hook, it deletes any object of the same name. The hooks below exist only to delete the StatefulSet in
that way, so that the upgrade recreates all pods at once. They also delete the claims that never got a volume. All volumes
stay.
*/}}
{{- define "azimuth.deleted" -}}
{{ include "azimuth.metadata" (list (first .) "") | fromYaml | merge (dict "name" (index . 1)) | toYaml }}
annotations:
  helm.sh/hook: pre-upgrade
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  # The high weight delays the deletion until the hooks of other charts have succeeded.
  helm.sh/hook-weight: "{{ last . }}"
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
