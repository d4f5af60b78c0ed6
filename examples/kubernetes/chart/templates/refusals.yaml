{{- /* Refuses the mistakes that values.schema.json cannot detect. This file creates no object. */}}
{{- $plan := include "azimuth.plan" . | fromYaml }}
{{- $replicas := int .Values.replicas }}
{{- $had := int ((lookup "apps/v1" "StatefulSet" .Release.Namespace $plan.name).spec).replicas }}
{{- $limit := int64 $plan.memoryLimit }}
{{- $tls := .Values.tls | default dict }}
{{- $backup := ((.Values.bootstrap).backup).claim }}
{{- $source := ((.Values.bootstrap).redis).address }}

{{- /*
Kubernetes labels each pod with the StatefulSet's name and a hash, which leaves 52 characters for the name. An existing
release may keep a longer name.
*/}}
{{- if and (gt (len $plan.name) 52) (not $plan.hasVolumes) ($plan.connected | ternary $plan.new (not .Release.IsUpgrade)) }}
{{- fail (printf "the name %s has %d characters, and Kubernetes allows a StatefulSet 52: take a shorter release name, or set fullnameOverride" $plan.name (len $plan.name)) }}
{{- end }}
{{- if contains "." $plan.name }}
{{- fail (printf "the name %s has a dot, which Kubernetes does not allow in a Service's name: set fullnameOverride=%s" $plan.name (replace "." "-" $plan.name)) }}
{{- end }}
{{- if and $plan.new (eq (mod $replicas 2) 0) }}
{{- fail (printf "replicas is %d, which survives no more failures than %d: take an odd number" $replicas (sub $replicas 1)) }}
{{- end }}
{{- if and $plan.new (gt $replicas 9) }}
{{- fail (printf "replicas is %d, and at most 9 members vote" $replicas) }}
{{- end }}
{{- if and $limit (lt $limit ($plan.new | ternary 67108864 41943040)) }}
{{- fail (printf "redis.resources.limits.memory is %v, too little for Redis: give it at least 64Mi" .Values.redis.resources.limits.memory) }}
{{- end }}
{{- if and $limit (ge (int64 $plan.maxmemory) $limit) }}
{{- fail "redis.maxmemory must be below redis.resources.limits.memory, or all copies are killed when they fill" }}
{{- end }}
{{- $options := include "azimuth.redisOptions" . | fromJson }}
{{- if and (kindIs "bool" .Values.redis.appendonly) (ne .Values.redis.appendonly $plan.appendonly) }}
{{- fail (printf "redis.appendonly is %t, but redis.args has --appendonly %s: remove that option" .Values.redis.appendonly $options.appendonly) }}
{{- end }}

{{- /* In Bitnami's and Valkey's charts, `image` is the server's image. */}}
{{- $image := (include "azimuth.ownImage" . | fromYaml).image }}
{{- if regexMatch "^(redis|valkey)(-stack|-stack-server|-bundle|-sentinel|-cluster)?([:@]|$)" (base $image) }}
{{- fail (printf "image is azimuth's own image, and %s is a server's: give a stock server as redis.image. Likewise, resources is azimuth's, and Redis has redis.resources" $image) }}
{{- end }}

{{- /*
Refuses an upgrade that would take down the majority. A rolling update replaces the last pod first, even while an earlier pod
is down, and it ignores the PodDisruptionBudget.
*/}}
{{- if and .Release.IsUpgrade (not $plan.broken) (not .Values.allowOutage) }}
{{- $down := list }}
{{- $exposed := false }}
{{- range until $had }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (print $plan.name "-" .) }}
{{- $ready := false }}
{{- range ($pod.status).conditions }}{{ if eq .type "Ready" }}{{ $ready = eq .status "True" }}{{ end }}{{ end }}
{{- if not $ready }}{{ $down = append $down (print $plan.name "-" .) }}
{{- else if and $down (le (mul 2 (sub $had (add1 (len $down)))) $had) }}{{ $exposed = true }}
{{- end }}
{{- end }}
{{- if $exposed }}
{{- fail (printf "%s is not ready, so replacing another pod would end the majority for a while: wait, or set allowOutage=true" (first $down)) }}
{{- end }}
{{- end }}

{{- /*
Refuses to remove half of the pods or more while none is ready. Without a primary, the removed pods would stay voters, and
the remaining pods would have no majority. If the last pod never had a volume, it never became a voter, so the check is
skipped.
*/}}
{{- if and $plan.broken (not .Values.allowOutage) (le (mul 2 $replicas) $had) }}
{{- if include "azimuth.claimToKeep" (list . (printf "azimuth-data-%s-%d" $plan.name (sub $had 1))) }}
{{- fail (printf "no pod is ready, and %d of %d would be no majority: mend the release first, and lower replicas then. If it has never run, set allowOutage=true" $replicas $had) }}
{{- end }}
{{- end }}

{{- range $claim, $wanted := $plan.claims }}
{{- with and (not $plan.broken) $wanted.has }}
{{- if or (ne .class $wanted.class) (ne (include "azimuth.bytes" .size) (include "azimuth.bytes" $wanted.size)) }}
{{- fail (printf "the volumes %s have the size %s and the class %q, and Kubernetes does not let a StatefulSet change them: see \"Larger volumes\" in the manual's kubernetes-operations.md" $claim .size .class) }}
{{- end }}
{{- end }}
{{- end }}

{{- /*
Under `helm template`, a volume's size must not follow the memory limit, because Kubernetes would reject the changed
StatefulSet. So safeDefaults asks for the sizes if the fixed ones are too small.
*/}}
{{- $larger := list }}
{{- range $claim, $value := dict "azimuth-data" "storage" "redis-data" "redis.storage" }}
{{- $volume := get $plan.claims $claim }}
{{- if and $plan.safeDefaults (not $volume.given) (lt (include "azimuth.bytes" $volume.size | int64) (int64 $volume.needs)) }}
{{- $larger = append $larger (printf "%s=%s" $value (include "azimuth.gibibytes" $volume.needs)) }}
{{- end }}
{{- end }}
{{- with $larger }}
{{- fail (printf "a full Redis needs larger volumes: set %s. If they exist already, see \"Larger volumes\" in the manual's kubernetes-operations.md" (join " and " .)) }}
{{- end }}

{{- if and (.Values.auth).users (not $plan.logins) }}
{{- fail "auth.users needs a password for the default user, too: set auth.enabled=true" }}
{{- end }}
{{- range $plan.logins }}
{{- if and .password .existing }}
{{- fail (printf "the user %s has a password and an existingSecret: give one of them" .user) }}
{{- end }}
{{- if and .password (dig "metadata" "annotations" "helm.sh/hook" "" (lookup "v1" "Secret" $.Release.Namespace .secret)) }}
{{- fail (printf "the user %s has a generated password, which a rollback could not bring back: change it in the Secret %s, or delete that Secret first" .user .secret) }}
{{- end }}
{{- if not (or .password .existing $plan.connected) }}
{{- fail (printf "a generated password would change at each `helm template`: give the user %s an existingSecret, in auth.%sexistingSecret" .user (eq .user "default" | ternary "" (print "users." .user "."))) }}
{{- end }}
{{- end }}

{{- $certificate := or $tls.existingSecret ($tls.certManager).issuerRef }}
{{- if and $tls.enabled (not $certificate) }}
{{- fail "tls.enabled needs tls.existingSecret or tls.certManager.issuerRef" }}
{{- end }}
{{- if and (not $tls.enabled) (or $certificate $tls.requireClientCertificate) }}
{{- fail "the values under tls have no effect without tls.enabled=true" }}
{{- end }}

{{- $service := .Values.service | default dict }}
{{- if and $service.loadBalancerSourceRanges (ne (toString $service.type) "LoadBalancer") }}
{{- fail "service.loadBalancerSourceRanges needs service.type=LoadBalancer. Inside Kubernetes, use networkPolicy.clientsFrom" }}
{{- end }}
{{- if and (.Values.networkPolicy).clientsFrom (not (dig "networkPolicy" "enabled" true .Values.AsMap)) }}
{{- fail "networkPolicy.clientsFrom has no effect without networkPolicy.enabled=true" }}
{{- end }}

{{- if and (.Values.backup).schedule (not (or $plan.connected .Values.backup.existingClaim)) }}
{{- fail "`helm template` cannot make a claim just once: give backup.existingClaim" }}
{{- end }}
{{- if and $backup $source }}
{{- fail "give bootstrap.backup or bootstrap.redis, not both" }}
{{- end }}
{{- if and ((.Values.bootstrap).backup).file (not $backup) }}
{{- fail "bootstrap.backup.file needs bootstrap.backup.claim" }}
{{- end }}
{{- if and $backup (not $plan.connected) }}
{{- fail "bootstrap.backup needs `helm install`: `helm template` cannot tell whether this is the first start" }}
{{- end }}
{{- if and $backup $plan.new (not (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $backup)) }}
{{- fail (printf "bootstrap.backup.claim names %s, and this namespace has no such PersistentVolumeClaim" $backup) }}
{{- end }}
{{- if and $backup (not $plan.new) (not $plan.restored) }}
{{- fail "bootstrap.backup is for a first start: use `azimuth restore` on a cluster that exists" }}
{{- end }}
{{- if and $plan.new (or $backup $source) $plan.hasVolumes }}
{{- $claims := list }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- if regexMatch (printf "^(azimuth|redis)-data-%s-[0-9]+$" $plan.name) .metadata.name }}{{ $claims = append $claims .metadata.name }}{{ end }}
{{- end }}
{{- fail (printf "bootstrap is for a first start, and %s has volumes already. Leave bootstrap out to keep their data. To lose it: kubectl -n %s delete pvc %s" $plan.name .Release.Namespace (join " " $claims)) }}
{{- end }}
{{- with and $source $plan.new $plan.logins }}
{{- if not (or (first .).password (first .).existing) }}
{{- fail "the cluster needs the password of the Redis that it copies: give it as auth.existingSecret or auth.password, or set auth.enabled=false" }}
{{- end }}
{{- end }}

{{- if not (or $plan.logins (kindIs "bool" (.Values.auth).enabled)) }}
{{- if has (.Values.service).type (list "LoadBalancer" "NodePort") }}
{{- fail (printf "service.type is %s, and Redis has no password: give auth.existingSecret or auth.password, or set auth.enabled=false to leave it open" .Values.service.type) }}
{{- end }}
{{- end }}
