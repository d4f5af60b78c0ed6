{{/*
Helpers that several templates share. In their arguments, ROOT is the top-level context, `$`.
After `helm upgrade --reuse-values`, a value that the previous chart did not have is absent. So the templates read nested
values as (.Values.tls).enabled, and repeat each default of values.yaml that is not empty.
*/}}

{{- define "azimuth.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{- define "azimuth.account" -}}
{{ (.Values.serviceAccount).name | default (print (include "azimuth.name" .) "-member") | quote }}
{{- end }}

{{/* A CronJob's name has at most 52 characters. A longer name is cut, and gets a hash so that it stays unique. */}}
{{- define "azimuth.cronJobName" -}}
{{- $name := include "azimuth.name" . }}
{{- if gt (len $name) 45 }}{{ trunc 38 $name }}-{{ sha256sum $name | trunc 6 }}{{ else }}{{ $name }}{{ end }}-backup
{{- end }}

{{/* The labels that every object gets, plus LABELS, of which later ones win. Argument: (list ROOT LABELS...). */}}
{{- define "azimuth.labels" -}}
{{- $standard := dict "app.kubernetes.io/name" "azimuth" "app.kubernetes.io/instance" (first .).Release.Name }}
{{- $labels := dict }}
{{- range concat (list (first .).Values.commonLabels $standard) (rest .) }}
{{- range $key, $value := . }}{{ $_ := set $labels $key (include "azimuth.text" $value) }}{{ end }}
{{- end }}
{{- toYaml $labels }}
{{- end }}

{{/*
An object's metadata. Argument: (list ROOT SUFFIX LABELS...).
The namespace "default" is left out, because `helm template` also reports it when no namespace was given. The user can then
still choose one with `kubectl apply -n`.
*/}}
{{- define "azimuth.metadata" -}}
{{- $root := first . -}}
name: {{ print (include "azimuth.name" $root) (index . 1) | quote }}
{{- if ne $root.Release.Namespace "default" }}
namespace: {{ quote $root.Release.Namespace }}
{{- end }}
labels: {{- include "azimuth.labels" (prepend (slice . 2) $root) | nindent 2 }}
{{- end }}

{{/*
Not empty if selectors may use the label azimuth/member-of. Pods from charts before 0.3.0 lack that label, so a Service that
required it would have no endpoints until they are replaced. `helm template` cannot see the pods, and uses the values
strictSelectors and safeDefaults instead.
*/}}
{{- define "azimuth.podsHaveLabel" -}}
{{- $name := include "azimuth.name" . }}
{{- $all := or .Values.strictSelectors .Values.safeDefaults }}
{{- if lookup "v1" "Service" .Release.Namespace "" }}
{{- $live := (lookup "apps/v1" "StatefulSet" .Release.Namespace $name).spec | default dict }}
{{- $pods := list $live.template }}
{{- range until (max 9 $live.replicas | int) }}
{{- $pods = append $pods (lookup "v1" "Pod" $.Release.Namespace (print $name "-" .)) }}
{{- end }}
{{- $all = true }}
{{- range compact $pods }}{{ $all = and $all (hasKey (.metadata.labels | default dict) "azimuth/member-of") }}{{ end }}
{{- end }}
{{- if $all }}yes{{ end }}
{{- end }}

{{/*
Selects the pods NAME-0 to NAME-(COUNT-1) by name, which works for pods from every version of the chart. The label `app`
alone is not enough, because an application's pods may have the same one. Argument: (list NAME COUNT).
*/}}
{{- define "azimuth.podsByName" -}}
{{- $name := first . -}}
matchLabels: {app: {{ quote $name }}}
matchExpressions:
  - key: statefulset.kubernetes.io/pod-name
    operator: In
    values: [{{ range until (last . | int) }}{{ if . }}, {{ end }}{{ print $name "-" . | quote }}{{ end }}]
{{- end }}

{{/*
The values under `global` that apply to this release. A value of an unexpected type is meant for another chart, and is
ignored.
Charts before 0.3.0 ignored all global values. If a release from such a chart has global.imageRegistry, it keeps ignoring
them, so that an upgrade does not change its images. _plan.tpl keeps global values from changing existing passwords and
volumes.
*/}}
{{- define "azimuth.globals" }}
{{- $global := .Values.global | default dict }}
{{- $used := true }}
{{- if kindIs "bool" .Values.useGlobals }}{{ $used = .Values.useGlobals }}
{{- else if $global.imageRegistry }}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (print (include "azimuth.name" .) "-cluster") }}
{{- $used = hasKey (.metadata.annotations | default dict) "azimuth/globals" }}
{{- end }}
{{- end }}
used: {{ $used }}
{{- if $used }}
{{- $redis := kindIs "map" $global.redis | ternary $global.redis dict }}
{{- range $key, $value := dict "registry" $global.imageRegistry "class" $global.storageClass "password" $redis.password }}
{{- if has (kindOf $value) (list "string" "int64" "float64") }}
{{ $key }}: {{ include "azimuth.text" $value | toJson }}
{{- end }}
{{- end }}
{{- if kindIs "slice" $global.imagePullSecrets }}
pullSecrets: {{ toJson $global.imagePullSecrets }}
{{- end }}
{{- end }}
{{- end }}

{{/* The Secret with the admin port's password as {name, key}, or nothing. */}}
{{- define "azimuth.adminSecret" -}}
{{- $found := dict }}
{{- range .Values.extraEnv }}
{{- if eq .name "AZIMUTH_ADMIN_PASSWORD" }}{{ $found = pick ((.valueFrom).secretKeyRef | default dict) "name" "key" }}{{ end }}
{{- end }}
{{- with (.Values.admin).existingSecret }}
{{- $found = dict "name" . "key" ($.Values.admin.existingSecretPasswordKey | default "password") }}
{{- end }}
{{- with $found }}{{ toJson . }}{{ end }}
{{- end }}

{{/*
The metadata of an object that the chart creates once and then leaves to the user, such as a generated Secret. The object is
a Helm hook, so no rollback or uninstall touches it. Before Helm creates a hook, it deletes any object of the same name, so
render the object only if no existing one must be kept. Argument: (list ROOT SUFFIX).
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

{{/* Converts a quantity such as 1.5Gi to bytes. An empty value gives 0. */}}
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

{{/* A container's image and its pull policy. Argument: (list ROOT VALUE DEFAULT-REPOSITORY DEFAULT-TAG). */}}
{{- define "azimuth.image" -}}
{{- $image := index . 1 | default dict }}
{{- $policy := "IfNotPresent" }}
{{- if not (kindIs "string" $image) }}
{{- $repository := list $image.registry ($image.repository | default (index . 2)) | compact | join "/" }}
{{- $tag := $image.tag | default (ternary (last .) "latest" (hasSuffix (index . 2) $repository)) }}
{{- $policy = $image.pullPolicy | default $policy }}
{{- $image = print $repository (empty $image.digest | ternary (print ":" (include "azimuth.text" $tag)) (print "@" $image.digest)) }}
{{- end }}
{{- /* global.imageRegistry applies only to an image whose name does not begin with a registry. */}}
{{- with and (not (regexMatch "^(localhost|[^/]*[.:][^/]*)/" $image)) (include "azimuth.globals" (first .) | fromYaml).registry }}
{{- $image = print (trimSuffix "/" .) "/" $image }}
{{- end -}}
image: {{ quote $image }}
imagePullPolicy: {{ $policy }}
{{- end }}

{{/*
Azimuth's image. examples/packaging/publish.sh writes the default registry into the Chart.yaml of a published chart, whose
default tag is its appVersion. They are not in values.yaml, because `helm upgrade --reuse-values` would then keep the image of
the previous chart. In a checkout the default tag is `latest`, which `docker build` gives.
*/}}
{{- define "azimuth.ownImage" }}
{{- $image := .Values.image | default dict }}
{{- $published := index (.Chart.Annotations | default dict) "azimuth/registry" }}
{{- if kindIs "map" $image }}
{{- if not (or $image.registry $image.repository (include "azimuth.globals" . | fromYaml).registry) }}
{{- $image = set (deepCopy $image) "registry" $published }}
{{- end }}
{{- end }}
{{- include "azimuth.image" (list . $image "azimuth" (empty $published | ternary "latest" .Chart.AppVersion)) }}
{{- end }}

{{- define "azimuth.redisImage" }}{{ include "azimuth.image" (list . .Values.redis.image "redis" "8.8") }}{{ end }}

{{/*
The options in redis.args as JSON: each name in lower case, with its last value. An option and its value may be one argument
or several. Quotes around a value are dropped.
*/}}
{{- define "azimuth.redisOptions" }}
{{- $line := "" }}
{{- range .Values.redis.args }}{{ $line = print $line " " (include "azimuth.text" .) }}{{ end }}
{{- $options := dict }}
{{- range rest (splitList " --" $line) }}
{{- $name := regexFind "^[^ ]*" . }}
{{- $_ := set $options (lower $name) (trimPrefix $name . | trimAll " \"'") }}
{{- end }}
{{- toJson $options }}
{{- end }}

{{/* A scalar as text. Helm would write 1000000 from a values file as 1e+06. */}}
{{- define "azimuth.text" }}{{ kindIs "string" . | ternary . (toJson .) }}{{ end }}

{{/* A container's resources. A memory request above the limit is lowered to it, since Kubernetes would refuse it. */}}
{{- define "azimuth.resources" -}}
{{- $resources := deepCopy (. | default dict) }}
{{- with ($resources.limits).memory }}
{{- if gt (include "azimuth.bytes" ($resources.requests).memory | int64) (include "azimuth.bytes" . | int64) }}
{{- $_ := set $resources.requests "memory" . }}
{{- end }}
{{- end -}}
resources: {{ toJson $resources }}
{{- end }}

{{/* The fields that all containers of the chart share. */}}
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

{{/* The fields that all pods of the chart share. */}}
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
{{- $secrets := list }}
{{- range concat (.Values.imagePullSecrets | default list) ((include "azimuth.globals" . | fromYaml).pullSecrets | default list) }}
{{- $secrets = append $secrets (kindIs "string" . | ternary (dict "name" .) .) }}
{{- end }}
{{- with uniq $secrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- range $key := list "nodeSelector" "tolerations" "priorityClassName" "runtimeClassName" }}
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
{{- /*
env:ZONE is rewritten to $(ZONE). If the pod has no zone label, Kubernetes expands $(ZONE) to an empty text, whereas azimuth
would refuse env:ZONE. The same holds for REGION.
*/}}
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

{{/*
Keeps a client's connections at one pod. Kubernetes counts the timeout from its last new connection, and allows a day.
Argument: the value service.sessionAffinity.
*/}}
{{- define "azimuth.affinity" -}}
{{- $affinity := . | default "ClientIP" -}}
sessionAffinity: {{ $affinity }}
{{- if eq $affinity "ClientIP" }}
sessionAffinityConfig: {clientIP: {timeoutSeconds: 86400}}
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
