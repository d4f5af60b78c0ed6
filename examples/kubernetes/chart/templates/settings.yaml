{{- if lt (int .Values.replicas) 1 }}{{ fail "replicas must be a number, at least 1" }}{{ end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-cluster
data:
  azimuth.toml: |
    [node]
    zone = {{ quote .Values.zone }}
    region = {{ quote .Values.region }}

    [[listen]]
    address = "127.0.0.1:6380"

    [peer]
    address = "0.0.0.0:7380"
    advertise = "192.0.2.1:7380"

    [admin]
    address = "0.0.0.0:9380"

    [cluster]
    name = "{{ .Release.Name }}"
    seeds = [{{ range until (int .Values.replicas) }}"{{ $.Release.Name }}-{{ . }}.{{ $.Release.Name }}-nodes:7380", {{ end }}]
    bootstrap_expect = {{ int .Values.replicas }}
    key_file = "/run/azimuth/cluster.key"

    [limits]
    drain_timeout_ms = 10000
