{{/*
Pieces that several templates share. After `helm upgrade --reuse-values`, values that an older chart lacked are absent. So the
templates reach them as (.Values.tls).enabled, and repeat the defaults that are not empty.
*/}}

{{- define "azimuth.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{- define "azimuth.account" -}}
{{ (.Values.serviceAccount).name | default (print (include "azimuth.name" .) "-member") | quote }}
{{- end }}

{{/* An object's metadata. Argument: (list ROOT SUFFIX). */}}
{{- define "azimuth.metadata" -}}
{{- $root := first . -}}
name: {{ print (include "azimuth.name" $root) (last .) | quote }}
labels:
  app.kubernetes.io/name: azimuth
  app.kubernetes.io/instance: {{ quote $root.Release.Name }}
{{- end }}

{{/*
The metadata of an object that is made once and is then the user's. As a hook it is no part of the release, so no rollback or
uninstall touches it. Helm deletes a hook's namesake: render it only if there is none to keep. Argument: (list ROOT SUFFIX).
*/}}
{{- define "azimuth.madeOnce" -}}
{{ include "azimuth.metadata" . }}
annotations:
  helm.sh/hook: pre-install,pre-upgrade
{{- end }}

{{/* Not empty if the claim exists and has a volume, or says where its volume comes from. Argument: (list ROOT NAME). */}}
{{- define "azimuth.claimToKeep" -}}
{{- with (lookup "v1" "PersistentVolumeClaim" (first .).Release.Namespace (last .)).spec }}
{{- if or .volumeName .dataSourceRef .selector }}yes{{ end }}
{{- end }}
{{- end }}

{{/* A quantity such as 1.5Gi in bytes; 0 for none. */}}
{{- define "azimuth.bytes" -}}
{{- $text := toString (. | default 0) }}
{{- $unit := regexFind "[kKMGT]i?$" $text }}
{{- $factors := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- mulf (trimSuffix $unit $text) (get $factors $unit) | int64 }}
{{- end }}

{{/* Bytes, rounded up to a quantity in Gi. */}}
{{- define "azimuth.gibibytes" -}}
{{ div (add . 1073741823) 1073741824 }}Gi
{{- end }}

{{/* A container's image and its pull policy. Argument: (list VALUE DEFAULT-REPOSITORY DEFAULT-TAG). */}}
{{- define "azimuth.image" -}}
{{- $image := first . | default dict }}
{{- if kindIs "string" $image -}}
image: {{ quote $image }}
imagePullPolicy: IfNotPresent
{{- else -}}
{{- $repository := list $image.registry ($image.repository | default (index . 1)) | compact | join "/" -}}
{{- $tag := $image.tag | default (ternary (last .) "latest" (hasSuffix (index . 1) $repository)) -}}
image: "{{ $repository }}{{ with $image.digest }}@{{ . }}{{ else }}:{{ include "azimuth.text" $tag }}{{ end }}"
imagePullPolicy: {{ $image.pullPolicy | default "IfNotPresent" }}
{{- end }}
{{- end }}

{{- define "azimuth.ownImage" }}{{ include "azimuth.image" (list .Values.image "azimuth" "latest") }}{{ end }}
{{- define "azimuth.redisImage" }}{{ include "azimuth.image" (list .Values.redis.image "redis" "8.8") }}{{ end }}

{{/* A scalar as text. Helm would write 1000000 from a values file as 1e+06. */}}
{{- define "azimuth.text" }}{{ kindIs "string" . | ternary . (toJson .) }}{{ end }}

{{/* Resources whose memory request is not above the limit, which the API would refuse. */}}
{{- define "azimuth.resources" -}}
{{- $resources := deepCopy (. | default dict) }}
{{- with ($resources.limits).memory }}
{{- if gt (include "azimuth.bytes" ($resources.requests).memory | int64) (include "azimuth.bytes" . | int64) }}
{{- $_ := set $resources.requests "memory" . }}
{{- end }}
{{- end -}}
resources: {{ toJson $resources }}
{{- end }}

{{/* What every container of the chart has. */}}
{{- define "azimuth.container" -}}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  {{- with .Values.securityContext }} {{ toJson . }}
  {{- else }}
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: ["ALL"]}
  {{- end }}
{{- end }}

{{/* What every pod of the chart has. */}}
{{- define "azimuth.pod" -}}
securityContext:
  {{- with .Values.podSecurityContext }} {{ toJson . }}
  {{- else }}
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
  {{- end }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- range . }}
  - {{ kindIs "string" . | ternary (dict "name" .) . | toJson }}
  {{- end }}
{{- end }}
{{- range $key := list "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "azimuth.anyHost" }}{{ .Values.ipv6 | default false | ternary "[::]" "0.0.0.0" }}{{ end }}
{{- define "azimuth.podHost" }}{{ .Values.ipv6 | default false | ternary "[$(POD_IP)]" "$(POD_IP)" }}{{ end }}

{{/* The arguments that make an azimuth a node of this cluster, and the variables that they use. */}}
{{- define "azimuth.nodeArguments" -}}
- run
- --config=/etc/azimuth/azimuth.toml
- --set=node.id=$(POD_NAME)
- --set=peer.advertise={{ include "azimuth.podHost" . }}:7380
{{- range $key := list "zone" "region" }}
{{- /* Kubernetes expands $(ZONE), to nothing on a node without the label. env:ZONE would be an error there. */}}
- {{ regexReplaceAll "^env:(ZONE|REGION)$" (toString (get $.Values $key)) "$$($1)" | printf "--set=node.%s=%s" $key | quote }}
{{- end }}
{{- end }}

{{- define "azimuth.nodeVariables" -}}
- {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
- {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
- {name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
- {name: REGION, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/region']"}}}
{{- if (include "azimuth.plan" . | fromYaml).protected }}
- {name: AZIMUTH_PROTECT_OPERATIONS, value: "true"}
{{- end }}
{{- end }}

{{/* The spec of a volume claim. Argument: {size, class}. */}}
{{- define "azimuth.claim" -}}
accessModes: ["ReadWriteOnce"]
resources: {requests: {storage: {{ quote .size }}}}
{{- with .class }}
storageClassName: {{ quote . }}
{{- end }}
{{- end }}
