{{/*
The plan holds the decisions that depend on objects already in the Kubernetes cluster. Other templates read it with
`fromYaml`.

A new install generates secrets, and sizes the volumes by Redis's memory limit. An upgrade keeps the release's secrets and
sizes. `helm template` cannot look at the cluster (`connected` is false), so it cannot tell an install from an upgrade. It
therefore generates no secret, and gives the volumes fixed sizes. Its defaults must suit the oldest release that it may
upgrade, unless safeDefaults is set.
*/}}
{{- define "azimuth.plan" }}
{{- $name := include "azimuth.name" . }}
{{- $connected := not (empty (lookup "v1" "Service" .Release.Namespace "")) }}
{{- $before := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-cluster") }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $new := and $connected (not $before) }}
{{- $safe := and (not $connected) .Values.safeDefaults }}
{{- $noted := ($before.metadata).annotations | default dict }}
{{- $halfRepaired := hasKey (($live.metadata).annotations | default dict) "helm.sh/hook" }}
{{- $broken := or $halfRepaired (and ($live.spec).replicas (not ($live.status).readyReplicas)) }}
{{- $oldClaim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "azimuth-data-%s-0" $name) }}
{{- $global := include "azimuth.globals" . | fromYaml }}
name: {{ quote $name }}
connected: {{ $connected }}
new: {{ $new }}
safeDefaults: {{ not (empty $safe) }}
broken: {{ not (empty $broken) }}
restored: {{ hasKey $noted "azimuth/restored" }}
hasVolumes: {{ not (empty $oldClaim) }}

{{- /*
A Secret that an earlier revision used stays in use while it exists. An upgrade that omits keySecret or auth.existingSecret
by mistake therefore changes neither the cluster key nor the password.
*/}}
{{- $former := dict }}
{{- range $use := list "key" "password" }}
{{- with get $noted (print "azimuth/" $use) }}
{{- if lookup "v1" "Secret" $.Release.Namespace (dir .) }}{{ $_ := set $former $use . }}{{ end }}
{{- end }}
{{- end }}
keySecret: {{ .Values.keySecret | default (dir ($former.key | default (print $name "-cluster-key/"))) | quote }}

{{- /* `logins` lists Redis's users and their Secrets, beginning with the default user. */}}
{{- $auth := deepCopy (.Values.auth | default dict) }}
{{- /*
global.redis.password never replaces a password that came from another source. A running release without a password gets the
global one only with auth.enabled=true, because its clients would be locked out.
*/}}
{{- if and $global.password (not (or $auth.password $auth.existingSecret)) (or (not $before) $auth.enabled (hasKey $noted "azimuth/password")) }}
{{- $own := print $name "-auth" }}
{{- $secret := lookup "v1" "Secret" .Release.Namespace $own }}
{{- if and (eq (dir ($former.password | default (print $own "/"))) $own) (or (not $secret) (dig "metadata" "annotations" "azimuth/global" "" $secret)) }}
{{- $_ := set $auth "password" $global.password }}
globalPassword: true
{{- end }}
{{- end }}
{{- $wanted := or $new $safe $auth.password $auth.existingSecret (hasKey $noted "azimuth/password") }}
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
    {{- /*
    The key includes a hash of the Secret's name. Otherwise a pod that still mounts the user's previous Secret would grant
    the new permissions to the old password.
    */}}
    rulesKey: {{ $user }}-{{ list $login.existingSecret $login.existingSecretPasswordKey | compact | join "/" | sha256sum | trunc 8 }}.rules
  {{- end }}
{{- end }}

{{- /*
Whether operations at the admin port need the cluster key. `helm install` turns this on. `helm template` does so only with
safeDefaults, because its output may upgrade a release whose scripts send no key.
*/}}
protected: {{ or $new .Values.safeDefaults (hasKey $noted "azimuth/protected") }}

{{- /*
Divides Redis's memory limit. The server itself takes up to 32 MiB. Of the remainder, 45 % is for the data, 45 % for the
pages that a fork may copy, and 10 % for a replica's output buffer. A release that was installed without a maxmemory may
already hold more data than that, so its data gets 75 %.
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

{{- /* $data is the most that Redis may hold, or 0 if nothing limits it. A --maxmemory in redis.args overrides the chart's. */}}
{{- $options := include "azimuth.redisOptions" . | fromJson }}
{{- $data := $maxmemory }}
{{- with $options.maxmemory }}
{{- $quantity := regexFind "^[0-9]+([KMG]B?)?$" (upper .) | replace "B" "i" }}
{{- $data = regexReplaceAll "K$" $quantity "k" | include "azimuth.bytes" | int64 | default $limit }}
{{- end }}

{{- /*
Sizes the volumes. Redis needs twice the data's size, because it writes a new snapshot beside the old one. An AOF needs as much
again: Redis rewrites it when it has doubled, but not below 64 MiB. Azimuth needs twice the data's size for a restore, or for
the snapshot with which it merges two sides after a partition. A merge needs another 1.25 GiB for its spool file and for the
values that lost a conflict.
*/}}
{{- $withAof := add 67108864 (mul 4 $data) }}
{{- $redis := max 4294967296 (mul 2 (max $limit $maxmemory)) $withAof }}
{{- $azimuth := add 1342177280 ($maxmemory | default (div $redis 4) | mul 2) }}
{{- $sized := or $new (hasKey $noted "azimuth/sized") }}
{{- $sizes := dict "azimuth-data" (empty $safe | ternary "64Mi" "3Gi") "redis-data" "4Gi" }}
{{- if $sized }}
{{- $sizes = dict "azimuth-data" (include "azimuth.gibibytes" $azimuth) "redis-data" (include "azimuth.gibibytes" $redis) }}
{{- end }}
{{- /* global.storageClass applies only if the release has no volume of another class. */}}
{{- $globalClass := and (or (not ($oldClaim.spec).volumeName) (eq ($oldClaim.spec.storageClassName | default "") ($global.class | default ""))) $global.class }}
sized: {{ $sized }}
{{- $claims := dict }}
{{- range $claim, $size := dict "azimuth-data" .Values.storage "redis-data" .Values.redis.storage }}
  {{- $has := dict }}
  {{- range ($live.spec).volumeClaimTemplates }}{{ if eq .metadata.name $claim }}{{ $has = .spec }}{{ end }}{{ end }}
  {{- $hasSize := (($has.resources).requests).storage }}
  {{- $wanted := dict "size" (include "azimuth.text" ($size | default $hasSize | default (get $sizes $claim))) "given" (not (empty $size)) }}
  {{- $_ := set $wanted "class" ($.Values.storageClass | default (or $broken (not $has) | empty | ternary $has.storageClassName $globalClass) | default "") }}
  {{- if $has }}{{ $_ := set $wanted "has" (dict "size" $hasSize "class" ($has.storageClassName | default "")) }}{{ end }}
  {{- $_ := set $claims $claim $wanted }}
{{- end }}

{{- /*
Whether Redis keeps an AOF. redis.args decides first, and then redis.appendonly. Otherwise Redis gets one, unless redis.args
asks for no persistence, or the AOF could harm a release that has run without it. A claim that exists may differ in size from
the StatefulSet's template.
*/}}
{{- $redisClaim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "redis-data-%s-0" $name) }}
{{- $volume := ((($redisClaim.spec).resources).requests).storage | default (get $claims "redis-data").size }}
{{- /*
An AOF that is made from a snapshot has no replication offset, so its pod needs a running primary to copy from. Pods may run
without their StatefulSet while volumes are enlarged. After a rollback, pod 0 is the last to keep its AOF.
*/}}
{{- $firstPod := lookup "v1" "Pod" .Release.Namespace (print $name "-0") }}
{{- $isDown := and $before (not ($live.status).readyReplicas) (or $live (not $firstPod)) }}
{{- $hadAof := list $live.spec $firstPod.spec | toJson | regexMatch "(?i)--appendonly[\", ]+yes" }}
{{- $aof := true }}
{{- if hasKey $options "appendonly" }}{{ $aof = eq (lower $options.appendonly) "yes" }}
{{- else if kindIs "bool" .Values.redis.appendonly }}{{ $aof = .Values.redis.appendonly }}
{{- else if and (hasKey $options "save") (not $options.save) }}{{ $aof = false }}
{{- else if or $options.dir $options.include }}{{ $aof = false }}
whyNoAof: redis.args has --dir or --include, so the chart cannot tell where Redis's files are
{{- else if or $options.aclfile (regexMatch "(?i)--user +default( |$)" (join " " .Values.redis.args)) }}{{ $aof = false }}
whyNoAof: redis.args has --aclfile or --user default, and some servers load only those transactions of an AOF that the default user may run
{{- else if or (and $new (not $redisClaim)) (and $safe (not .Values.redis.storage)) (hasKey $noted "azimuth/appendonly") }}
{{- else if pick $options "auto-aof-rewrite-percentage" "auto-aof-rewrite-min-size" "aof-use-rdb-preamble" }}{{ $aof = false }}
whyNoAof: redis.args sets how an AOF is rewritten, so it might fill the volumes
{{- else if not $data }}{{ $aof = false }}
whyNoAof: Redis has no memory limit, so an AOF might fill its volumes
{{- else if lt (include "azimuth.bytes" $volume | int64) $withAof }}{{ $aof = false }}
whyNoAof: the volumes redis-data have {{ $volume }}, and a full Redis with an AOF needs {{ include "azimuth.gibibytes" $withAof }}
{{- else if and $isDown (not $hadAof) }}{{ $aof = false }}
whyNoAof: no pod was ready, and only the snapshots show which pod has the newest data. The next upgrade of ready pods adds it
{{- end }}
appendonly: {{ $aof }}
{{- range $claim, $bytes := dict "azimuth-data" $azimuth "redis-data" ($aof | ternary $withAof (mul 2 $data)) }}
{{- $_ := set (get $claims $claim) "needs" (toString $bytes) }}
{{- end }}
claims: {{ toJson $claims }}

{{- /*
The seconds that a pod may need to stop. The preStop hook, the hand-over and the drain take 20, and Redis then saves at 25 MB/s
or more. If nothing limits the data, a snapshot can fill half of the volume.
*/}}
stopSeconds: "{{ div ($data | default (div (include "azimuth.bytes" $volume) 2)) 25000000 | add 20 }}"

{{- /*
Early images cannot read the cluster key from a Secret's volume, so an init container named `key` copied it for them. An
upgrade keeps that container for as long as the image stays the same.
*/}}
{{- $pod := (($live.spec).template).spec | default dict }}
{{- range $pod.initContainers }}
{{- if and (eq .name "key") (eq .image (include "azimuth.ownImage" $ | fromYaml).image) }}
keyCopier: {{ toJson . }}
{{- end }}
{{- end }}

{{- /*
Whether each pod's Sentinel port reports that same pod as the master. Older charts did so by default without recording it in
an annotation, so the running pods' arguments are checked too.
*/}}
{{- $lastSet := regexFindAll "--set=sentinel[.]names_itself=[a-z]*" (toJson $pod.containers) -1 | last | default "" }}
{{- $namedItself := get $noted "azimuth/names-itself" | default (hasSuffix "=true" $lastSet) }}
{{- $namesItself := (.Values.sentinel).namesItself }}
namesItself: {{ kindIs "bool" $namesItself | ternary $namesItself $namedItself }}
{{- end }}
