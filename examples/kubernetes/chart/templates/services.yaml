{{- $name := include "azimuth.name" . -}}
{{- $service := .Values.service | default dict -}}
{{- /*
PreferClose is deprecated, but Kubernetes before 1.34 refuses its new name, PreferSameZone. The version cannot choose
between them, because `helm template` assumes a recent one.
*/ -}}
{{- $near := semverCompare ">=1.31.0-0" .Capabilities.KubeVersion.Version -}}
{{- /*
Pods from older charts can be selected only by the label `app`, which an application's pods may share. The target ports are
given by name, so such a pod gets no traffic unless it has a port of the same name.
*/ -}}
{{- $pods := printf "{app: %q}" $name -}}
{{- if include "azimuth.podsHaveLabel" . }}{{ $pods = printf "{app: %q, azimuth/member-of: %q}" $name $name }}{{ end -}}
# Where clients connect. The nearest pod is best. A client stays at one pod, because only there it is sure to read its own writes.
apiVersion: v1
kind: Service
metadata:
  {{- include "azimuth.metadata" (list . "-redis") | nindent 2 }}
  {{- with $service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ $service.type | default "ClusterIP" }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- if $near }}
  trafficDistribution: PreferClose
  {{- end }}
  {{- /* Some load balancers reject affinity. The field is omitted, so that one which was set by hand stays. */}}
  {{- if or $service.sessionAffinity (ne ($service.type | default "") "LoadBalancer") }}
  {{- include "azimuth.affinity" $service.sessionAffinity | nindent 2 }}
  {{- end }}
  selector: {{ $pods }}
  ports:
    - {name: redis, port: {{ $service.port | default 6379 }}, targetPort: clients{{ with $service.nodePort }}, nodePort: {{ . }}{{ end }}}
{{- if (.Values.sentinel).enabled }}
---
# For clients that ask a Sentinel. The answers name pods, so this Service is of no use outside Kubernetes.
apiVersion: v1
kind: Service
metadata: {{- include "azimuth.metadata" (list . "-sentinel") | nindent 2 }}
spec:
  {{- if $near }}
  trafficDistribution: PreferClose
  {{- end }}
  {{- include "azimuth.affinity" $service.sessionAffinity | nindent 2 }}
  selector: {{ $pods }}
  ports:
    - {name: sentinel, port: {{ .Values.sentinel.port | default 26379 }}, targetPort: sentinel}
{{- end }}
---
# Gives each pod a DNS name, even while the pod is not ready.
apiVersion: v1
kind: Service
metadata: {{- include "azimuth.metadata" (list . "-nodes" (dict "app.kubernetes.io/component" "nodes")) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ $pods }}
  ports:
    - {name: links, port: 7380, protocol: TCP, targetPort: links}
    - {name: gossip, port: 7380, protocol: UDP, targetPort: gossip}
    - {name: admin, port: 9380, protocol: TCP, targetPort: admin}
{{- range until 3 }}
---
# A seed is an address at which nodes find the cluster. This Service keeps its address when the pod is replaced, whereas the
# pod's own DNS name could stay cached with the old address.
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
metadata: {{- include "azimuth.metadata" (list $ "" .labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: azimuth
      app.kubernetes.io/instance: {{ quote $.Release.Name }}
      app.kubernetes.io/component: nodes
  endpoints:
    - port: admin
      interval: {{ .interval | default "15s" }}
      {{- with include "azimuth.adminSecret" $ }}
      authorization: {type: Bearer, credentials: {{ . }}}
      {{- end }}
      relabelings:                      # the alerts and the dashboard tell clusters apart by their job
        - {targetLabel: job, replacement: azimuth-{{ $.Release.Namespace }}-{{ $name }}}
{{- end }}
