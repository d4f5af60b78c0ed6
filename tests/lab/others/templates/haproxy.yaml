{{- with .Values.haproxy }}
{{- if .enabled }}
apiVersion: v1
kind: ConfigMap
metadata: {name: haproxy}
data:
  # HAProxy sends clients to the server that reports role:master. If two servers do, it picks the one that at least two
  # Sentinels name as the primary.
  haproxy.cfg: |
    global
      maxconn 1000
    defaults
      mode tcp
      timeout connect {{ .connectTimeout }}
      timeout check {{ .checkTimeout }}
      timeout client 330s
      timeout server 330s
      default-server check inter {{ .checkInterval }} {{ .serverOptions }}
    {{- range $named := until 3 }}
    backend names{{ $named }}
      option tcp-check
      tcp-check send "SENTINEL get-master-addr-by-name mymaster\r\n"
      tcp-check expect string "${REDIS_{{ $named }}_SERVICE_HOST}\r\n"
      {{- range until 3 }}
      server sentinel{{ . }} "${REDIS_{{ . }}_SERVICE_HOST}:26379"
      {{- end }}
    {{- end }}
    listen primary
      bind :6379
      option tcp-check
      tcp-check send "INFO replication\r\n"
      tcp-check expect string role:master
      {{- range until 3 }}
      use-server redis{{ . }} if { srv_is_up(redis{{ . }}) } { nbsrv(names{{ . }}) ge 2 }
      server redis{{ . }} "${REDIS_{{ . }}_SERVICE_HOST}:6379" fall 1 rise 1
      {{- end }}
---
apiVersion: v1
kind: Service
metadata: {name: haproxy}
spec:
  selector: {app: haproxy}
  ports: [{port: 6379}]
  # Azimuth's chart uses the same setting for its Service.
  trafficDistribution: PreferClose
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: haproxy}
spec:
  replicas: 3
  {{ include "pod" "haproxy" }}
      terminationGracePeriodSeconds: 1
      volumes: [{name: settings, configMap: {name: haproxy}}]
      containers:
        - name: haproxy
          image: haproxy:lab
          command: [haproxy, -f, /settings/haproxy.cfg]
          volumeMounts: [{name: settings, mountPath: /settings}]
          {{ include "restricted" . }}
{{- end }}
{{- end }}
