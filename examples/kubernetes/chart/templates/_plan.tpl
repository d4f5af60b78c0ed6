{{/*
The plan: all that depends on what is in the Kubernetes cluster already. Other templates read it with `fromYaml`.

Generated secrets and sized volumes are for a new install. An upgrade keeps what the release has. `helm template` sees no
cluster, and cannot tell the two apart or keep a secret, so it generates nothing and gives the volumes fixed sizes.
*/}}
{{- define "azimuth.plan" }}
{{- $name := include "azimuth.name" . }}
{{- $connected := not (empty (lookup "v1" "Service" .Release.Namespace "")) }}
{{- $before := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-cluster") }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $new := and $connected (not $before) }}
{{- $noted := ($before.metadata).annotations | default dict }}
{{- $halfRepaired := hasKey (($live.metadata).annotations | default dict) "helm.sh/hook" }}
{{- $broken := or $halfRepaired (and ($live.spec).replicas (not ($live.status).readyReplicas)) }}
{{- $oldClaim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "azimuth-data-%s-0" $name) }}
{{- $global := include "azimuth.globals" . | fromYaml }}
name: {{ quote $name }}
connected: {{ $connected }}
new: {{ $new }}
broken: {{ not (empty $broken) }}
restored: {{ hasKey $noted "azimuth/restored" }}
hasVolumes: {{ not (empty $oldClaim) }}

{{- /* A Secret that an earlier revision named stays in use while it exists, so that a forgotten value changes no secret. */}}
{{- $former := dict }}
{{- range $use := list "key" "password" }}
{{- with get $noted (print "azimuth/" $use) }}
{{- if lookup "v1" "Secret" $.Release.Namespace (dir .) }}{{ $_ := set $former $use . }}{{ end }}
{{- end }}
{{- end }}
keySecret: {{ .Values.keySecret | default (dir ($former.key | default (print $name "-cluster-key/"))) | quote }}

{{- /* Logins. The first is the default user's. */}}
{{- $auth := deepCopy (.Values.auth | default dict) }}
{{- /* The global password neither replaces one that the release has, nor closes a running Redis unasked. */}}
{{- if and $global.password (not (or $auth.password $auth.existingSecret)) (or (not $before) $auth.enabled (hasKey $noted "azimuth/password")) }}
{{- $own := print $name "-auth" }}
{{- $secret := lookup "v1" "Secret" .Release.Namespace $own }}
{{- if and (eq (dir ($former.password | default (print $own "/"))) $own) (or (not $secret) (dig "metadata" "annotations" "azimuth/global" "" $secret)) }}
{{- $_ := set $auth "password" $global.password }}
globalPassword: true
{{- end }}
{{- end }}
{{- $wanted := or $new $auth.password $auth.existingSecret (hasKey $noted "azimuth/password") }}
{{- with and (not (or $auth.password $auth.existingSecret)) $former.password }}
{{- $auth = mergeOverwrite $auth (dict "existingSecret" (dir .) "existingSecretPasswordKey" (base .)) }}
{{- end }}
logins:
{{- if kindIs "bool" $auth.enabled | ternary $auth.enabled $wanted }}
  {{- $users := $auth.users | default dict }}
  {{- range $user := prepend (keys $users | sortAlpha) "default" }}
  {{- $login := get $users $user | default $auth }}
  {{- $suffix := eq $user "default" | ternary "" (print "-" (lower $user | replace "_" "-")) }}
  - user: {{ quote $user }}
    secret: {{ $login.existingSecret | default (print $name "-auth" $suffix) | quote }}
    key: {{ $login.existingSecretPasswordKey | default "password" | quote }}
    existing: {{ not (empty $login.existingSecret) }}
    password: {{ $login.password | default "" | toJson }}
    permissions: {{ $login.permissions | default "" | toJson }}
    {{- /* A pod that still mounts another Secret must not pair that password with the new rules. */}}
    rulesKey: {{ $user }}-{{ list $login.existingSecret $login.existingSecretPasswordKey | compact | join "/" | sha256sum | trunc 8 }}.rules
  {{- end }}
{{- end }}

{{- /* Whether operations at the admin port need the cluster key. Only an install begins that: `helm template` may be an upgrade. */}}
protected: {{ or $new (hasKey $noted "azimuth/protected") }}

{{- /*
Memory. Redis itself takes up to 32 MiB. Of the rest, the data gets 45 %, a fork may copy as much again, and 10 % are for what a
replica has not read yet. A release that began without a maxmemory may hold more already, so its data gets 75 %.
*/}}
{{- $limit := include "azimuth.bytes" ((.Values.redis.resources).limits).memory | int64 }}
{{- $room := max 0 (sub $limit 33554432) }}
{{- $beganWithout := or $before (eq (((($oldClaim.spec).resources).requests).storage | default "") "64Mi") }}
{{- $percent := get $noted "azimuth/maxmemory-percent" | default (and $beganWithout 75 | default 45) }}
{{- $maxmemory := include "azimuth.bytes" .Values.redis.maxmemory | int64 | default (div (mul $room $percent) 100) }}
memoryLimit: "{{ $limit }}"
maxmemoryPercent: "{{ $percent }}"
maxmemory: "{{ $maxmemory }}"
replicaBuffer: "{{ div $room 10 }}"

{{- /*
Volumes. Redis writes a new snapshot beside the old one. Azimuth needs twice the data for a merge's snapshot or a restore, and
1.25 GiB for a merge's spool and the files of losers.
*/}}
{{- $redis := max 4294967296 (mul 2 (max $limit $maxmemory)) }}
{{- $azimuth := add 1342177280 ($maxmemory | default (div $redis 4) | mul 2) }}
{{- $needs := dict "azimuth-data" $azimuth "redis-data" (mul 2 $maxmemory) }}
{{- $sized := or $new (hasKey $noted "azimuth/sized") }}
{{- $sizes := dict "azimuth-data" "64Mi" "redis-data" "4Gi" }}
{{- if $sized }}
{{- $sizes = dict "azimuth-data" (include "azimuth.gibibytes" $azimuth) "redis-data" (include "azimuth.gibibytes" $redis) }}
{{- end }}
{{- /* The global class is for a release that has no volumes of another class. */}}
{{- $globalClass := and (or (not ($oldClaim.spec).volumeName) (eq ($oldClaim.spec.storageClassName | default "") ($global.class | default ""))) $global.class }}
sized: {{ $sized }}
claims:
{{- range $claim, $size := dict "azimuth-data" .Values.storage "redis-data" .Values.redis.storage }}
  {{- $has := dict }}
  {{- range ($live.spec).volumeClaimTemplates }}{{ if eq .metadata.name $claim }}{{ $has = .spec }}{{ end }}{{ end }}
  {{- $hasSize := (($has.resources).requests).storage }}
  {{ $claim }}:
    size: {{ include "azimuth.text" ($size | default $hasSize | default (get $sizes $claim)) | quote }}
    class: {{ $.Values.storageClass | default (or $broken (not $has) | empty | ternary $has.storageClassName $globalClass) | default "" | quote }}
    needs: "{{ get $needs $claim }}"
    {{- if $has }}
    has: {size: {{ quote $hasSize }}, class: {{ $has.storageClassName | default "" | quote }}}
    {{- end }}
{{- end }}

{{- /* Images from before the key could be read from a Secret's volume need the container that copies it. */}}
{{- $pod := (($live.spec).template).spec | default dict }}
{{- range $pod.initContainers }}
{{- if and (eq .name "key") (eq .image (include "azimuth.ownImage" $ | fromYaml).image) }}
keyCopier: {{ toJson . }}
{{- end }}
{{- end }}

{{- /* Whether each Sentinel names its own pod. Older charts did that by default, and left no note of it. */}}
{{- $lastSet := regexFindAll "--set=sentinel[.]names_itself=[a-z]*" (toJson $pod.containers) -1 | last | default "" }}
{{- $namedItself := get $noted "azimuth/names-itself" | default (hasSuffix "=true" $lastSet) }}
{{- $namesItself := (.Values.sentinel).namesItself }}
namesItself: {{ kindIs "bool" $namesItself | ternary $namesItself $namedItself }}
{{- end }}
