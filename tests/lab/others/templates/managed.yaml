{{- if eq .Values.kind "managed" }}
{{ include "servers" (dict "app" "managed-redis" "port" 6379 "replicas" 1) }}
      volumes: [{name: tls, secret: {secretName: managed-redis}}]
      containers:
        - name: redis
          image: redis:8.8
          args: [--port, "0", --tls-port, "6379", --tls-auth-clients, "no", --tls-cert-file, /tls/tls.crt,
                 --tls-key-file, /tls/tls.key, --requirepass, $(PASSWORD), --appendonly, "yes"]
          env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: orders-auth, key: password}}}]
          volumeMounts: [{name: data, mountPath: /data}, {name: tls, mountPath: /tls}]
          {{ include "restricted" . }}
{{- end }}
