{{- $plan := include "azimuth.plan" . | fromYaml }}
{{- if and $plan.connected (not .Values.keySecret) (not (lookup "v1" "Secret" .Release.Namespace $plan.keySecret)) }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "azimuth.madeOnce" (list . "-cluster-key") | nindent 2 }}
data:
  cluster.key: {{ randBytes 32 | sha256sum | b64enc }}
{{- end }}

{{- range $plan.logins }}
{{- if .password }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "azimuth.metadata" (list $ (trimPrefix $plan.name .secret)) | nindent 2 }}
  annotations:
    # The password stays in use if a later upgrade omits it from the values.
    helm.sh/resource-policy: keep
    {{- if and $plan.globalPassword (eq .user "default") }}
    # Records that the password came from global.redis.password, so that it follows later changes of that value.
    azimuth/global: "true"
    {{- end }}
data:
  {{ quote .key }}: {{ b64enc .password }}
{{- else if and $plan.connected (not .existing) (not (lookup "v1" "Secret" $.Release.Namespace .secret)) }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "azimuth.madeOnce" (list $ (trimPrefix $plan.name .secret)) | nindent 2 }}
data:
  {{ quote .key }}: {{ randAlphaNum 32 | b64enc }}
{{- end }}
{{- end }}

{{- with ((.Values.tls).certManager).issuerRef }}
{{- $service := print $plan.name "-redis" }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "azimuth.metadata" (list $ "") | nindent 2 }}
spec:
  secretName: {{ $.Values.tls.existingSecret | default (print $plan.name "-tls") | quote }}
  issuerRef: {{ toJson . }}
  dnsNames:
    {{- range list "" "." ".svc" ".svc.cluster.local" }}
    - {{ $service }}{{ with . }}.{{ $.Release.Namespace }}{{ trimSuffix "." . }}{{ end }}
    {{- end }}
    {{- range $.Values.tls.certManager.dnsNames }}
    - {{ quote . }}
    {{- end }}
{{- end }}
