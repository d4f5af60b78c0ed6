{{- $name := include "azimuth.name" . }}
{{- $pods := printf "matchLabels: {app: %q, azimuth/member-of: %q}" $name $name }}
{{- if not (include "azimuth.podsHaveLabel" .) }}
{{- $pods = include "azimuth.podsByName" (list $name (max 9 .Values.replicas)) }}
{{- end }}
{{- $clients := list (dict "port" 6380) }}
{{- if (.Values.sentinel).enabled }}{{ $clients = append $clients (dict "port" 26379) }}{{ end }}
{{- if dig "podDisruptionBudget" "enabled" true .Values.AsMap }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "azimuth.metadata" (list . "") | nindent 2 }}
spec:
  # Kubernetes rounds this up, which gives a majority for any number of replicas.
  minAvailable: 66%
  selector: {{- $pods | nindent 4 }}
{{- end }}
{{- if dig "networkPolicy" "enabled" true .Values.AsMap }}
---
# Restricts the admin port, through which a caller could move the primary. The policy does not block the kubelet's probes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "azimuth.metadata" (list . "") | nindent 2 }}
spec:
  podSelector: {{- $pods | nindent 4 }}
  policyTypes: ["Ingress"]
  ingress:
    - ports: {{ toJson $clients }}
      {{- with (.Values.networkPolicy).clientsFrom }}
      from: {{ toJson . }}
      {{- end }}
    # The ports between nodes are open to all, because their traffic is authenticated by the cluster key.
    - ports: [{port: 7380}, {port: 7380, protocol: UDP}]
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: {{ quote .Values.monitoringNamespace }}}
      ports: [{port: 9380}]
    {{- range (.Values.networkPolicy).extraIngress }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
{{- if not (.Values.serviceAccount).name }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "azimuth.metadata" (list . "-member") | nindent 2 }}
  {{- with (.Values.serviceAccount).annotations }}
  annotations: {{ toJson . }}
  {{- end }}
{{- end }}
{{- if dig "rbac" "create" true .Values.AsMap }}
---
# Azimuth reads the StatefulSet's number of replicas, so that it can add or remove voters when you scale.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "azimuth.metadata" (list . "-member") | nindent 2 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets/scale], resourceNames: [{{ quote $name }}], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "azimuth.metadata" (list . "-member") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-member}
subjects:
  - {kind: ServiceAccount, name: {{ include "azimuth.account" . }}}
{{- end }}
