{{/* Renders a workload's selector and the start of its pod template. The argument is the value of the label `app`.
The pods run as a non-root user, and are spread over the nodes. */}}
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

{{/* Renders a Service and the start of a StatefulSet, both named `.app`. Each pod gets the volume "data". */}}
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
