{{/* The start of a pod's template, for the label `app`: restricted, and spread over the nodes. */}}
{{- define "pod" -}}
selector:
    matchLabels: {app: {{ . }}}
  template:
    metadata:
      labels: {app: {{ . }}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule,
           labelSelector: {matchLabels: {app: {{ . }}}}}
{{- end }}

{{- define "restricted" -}}
securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
{{- end }}

{{/* A Service for the ports of `app`, and the start of its StatefulSet, which has the volume "data". */}}
{{- define "servers" -}}
apiVersion: v1
kind: Service
metadata: {name: {{ .app }}}
spec:
  selector: {app: {{ .app }}}
  ports: [{port: {{ .port }}}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ .app }}}
spec:
  replicas: {{ .replicas }}
  serviceName: {{ .app }}
  podManagementPolicy: Parallel
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
  {{ include "pod" .app }}
{{- end }}
