{{- /*
A change of this ConfigMap reaches all pods at once, without a rolling update, and each pod reads it at its next start. So it
holds only settings that a wrong value cannot break, and those whose change must not restart the pods. The other settings are
in the pods' arguments. The annotations record the decisions of _plan.tpl for the next upgrade.
*/}}
{{- $plan := include "azimuth.plan" . | fromYaml -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "azimuth.metadata" (list . "-cluster") | nindent 2 }}
  {{- if $plan.connected }}
  annotations:
    azimuth/key: {{ $plan.keySecret }}/cluster.key
    {{- with $plan.logins }}
    azimuth/password: {{ (first .).secret }}/{{ (first .).key }}
    {{- end }}
    azimuth/maxmemory-percent: "{{ $plan.maxmemoryPercent }}"
    {{- if $plan.protected }}
    azimuth/protected: "true"
    {{- end }}
    {{- if (include "azimuth.globals" . | fromYaml).used }}
    azimuth/globals: "true"
    {{- end }}
    {{- if (.Values.sentinel).enabled }}
    azimuth/names-itself: "{{ $plan.namesItself }}"
    {{- end }}
    {{- if $plan.appendonly }}
    azimuth/appendonly: "true"
    {{- end }}
    {{- if $plan.sized }}
    azimuth/sized: "true"
    {{- end }}
    {{- if ((.Values.bootstrap).backup).claim }}
    azimuth/restored: "true"
    {{- end }}
  {{- end }}
data:
  azimuth.toml: |
    [[listen]]
    address = "127.0.0.1:6380"

    [peer]
    address = "{{ include "azimuth.anyHost" . }}:7380"
    advertise = "192.0.2.1:7380"        # each pod gives its own

    [admin]
    address = "{{ include "azimuth.anyHost" . }}:9380"

    [cluster]
    name = "{{ $plan.name }}"
    seeds = [{{ range until 3 }}{{ if . }}, {{ end }}"{{ $plan.name }}-seed-{{ . }}:7380"{{ end }}]
    bootstrap_expect = {{ int .Values.replicas }}
    key_file = "/run/azimuth/cluster.key"

    [limits]
    drain_timeout_ms = 10000
  {{- if and $plan.connected (not $plan.logins) (kindIs "bool" (.Values.auth).enabled) }}
  open.rules: nopass                    # only this removes a password that the cluster has
  {{- end }}
  {{- range $login := $plan.logins }}
  {{- with .permissions }}
  {{ $login.rulesKey }}: {{ toJson . }}
  {{- end }}
  {{- end }}
