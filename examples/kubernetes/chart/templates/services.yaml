{{- $name := include "azimuth.name" . -}}
{{- $service := .Values.service | default dict -}}
# Where clients connect. Any pod will do, and the nearest is best.
apiVersion: v1
kind: Service
metadata:
  {{- include "azimuth.metadata" (list . "-redis") | nindent 2 }}
  {{- with $service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ $service.type | default "ClusterIP" }}
  {{- if semverCompare ">=1.31.0-0" .Capabilities.KubeVersion.Version }}
  trafficDistribution: PreferClose
  {{- end }}
  selector: {app: {{ quote $name }}}
  ports:
    - {name: redis, port: {{ $service.port | default 6379 }}, targetPort: clients}
---
# A name for each pod, ready or not.
apiVersion: v1
kind: Service
metadata:
  {{- include "azimuth.metadata" (list . "-nodes") | nindent 2 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: {{ quote $name }}}
  ports:
    - {name: links, port: 7380, protocol: TCP}
    - {name: gossip, port: 7380, protocol: UDP}
    - {name: admin, port: 9380, protocol: TCP}
{{- range until 3 }}
---
# A seed. Its address outlives its pod, whose name would lead to the old address for as long as DNS caches that.
apiVersion: v1
kind: Service
metadata: {{- include "azimuth.metadata" (list $ (print "-seed-" .)) | nindent 2 }}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: {{ $name }}-{{ . }}}
  ports:
    - {name: links, port: 7380, protocol: TCP}
    - {name: gossip, port: 7380, protocol: UDP}
{{- end }}
{{- with and (.Values.serviceMonitor).enabled .Values.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "azimuth.metadata" (list $ "") | nindent 2 }}
    {{- range $key, $value := .labels }}
    {{ quote $key }}: {{ quote $value }}
    {{- end }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: azimuth
      app.kubernetes.io/instance: {{ quote $.Release.Name }}
      app.kubernetes.io/component: nodes
  endpoints:
    - port: admin
      interval: {{ .interval | default "15s" }}
      relabelings:                      # the alerts and the dashboard tell clusters apart by their job
        - {targetLabel: job, replacement: azimuth-{{ $.Release.Namespace }}-{{ $name }}}
{{- end }}
