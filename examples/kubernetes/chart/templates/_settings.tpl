{{/* The settings that each pod gets in addition to the ConfigMap, as a list of KEY=VALUE. Later entries win. */}}
{{- define "azimuth.settings" }}
{{- $plan := include "azimuth.plan" . | fromYaml }}
{{- $sentinel := .Values.sentinel | default dict }}
{{- $buffers := div (include "azimuth.bytes" ((.Values.resources).limits).memory) 2 }}
{{- $free := 1 }}
{{- range .Values.settings }}
{{- with regexFind "^listen[.][0-9]+" . }}{{ $free = trimPrefix "listen." . | add1 | max $free }}{{ end }}
{{- end }}
{{- include "azimuth.listener" (list . 0 6380) }}
{{- /* An image that reads AZIMUTH_INITIAL_DURABILITY skips the settings with this comment. An older one needs them. */}}
{{- if eq (.Values.durability | default "") "quorum" }}
{{- range until (int $free) }}
- 'listen.{{ . }}.durability="quorum" # only up to 0.6.0'
{{- end }}
{{- end }}
- redis.address=127.0.0.1:6379
{{- if $plan.logins }}
- redis.password_file=/run/users/default.password
{{- end }}
{{- with ((.Values.bootstrap).redis).address }}
- {{ print "source.address=" . | toJson }}
{{- if $plan.logins }}
- source.password_file=/run/users/default.password
{{- end }}
{{- end }}
{{- if and $buffers (lt $buffers 536870912) }}
- limits.buffered_bytes_max={{ max $buffers 16777216 }}
{{- if lt $buffers 67108864 }}
- limits.client_output_bytes_max={{ max $buffers 16777216 }}
{{- end }}
{{- end }}
{{- if (.Values.admin).existingSecret }}
- admin.password=env:AZIMUTH_ADMIN_PASSWORD
{{- end }}
{{- if $sentinel.enabled }}
{{- with $plan.namesItself }}
- sentinel.names_itself={{ . }}
{{- end }}
{{- with $sentinel.masterSet }}
- {{ print "sentinel.name=" (quote .) | toJson }}
{{- end }}
{{- if $sentinel.existingSecret }}
- sentinel.password=env:SENTINEL_PASSWORD
{{- end }}
{{- end }}
{{- range .Values.settings }}
- {{ toJson . }}
{{- end }}
{{- if $sentinel.enabled }}
{{- include "azimuth.listener" (list . $free 26379) }}
- listen.{{ $free }}.protocol=sentinel
{{- end }}
{{- end }}

{{/* The settings of the listener listen.INDEX. Argument: (list ROOT INDEX PORT). */}}
{{- define "azimuth.listener" }}
{{- $listen := print "listen." (index . 1) }}
{{- $tls := (first .).Values.tls | default dict }}
- "{{ $listen }}.address={{ include "azimuth.anyHost" (first .) }}:{{ last . }}"
{{- if $tls.enabled }}
- {{ $listen }}.tls_cert_file=/run/tls/tls.crt
- {{ $listen }}.tls_key_file=/run/tls/tls.key
{{- end }}
{{- if $tls.requireClientCertificate }}
- {{ $listen }}.tls_ca_file=/run/tls/ca.crt
{{- end }}
{{- end }}
