{{- if eq .Values.kind "cluster" }}
{{ include "servers" (dict "app" "redis-cluster" "port" 6379 "replicas" 6) }}
      containers:
        - name: redis
          image: redis:8.8
          args: [--cluster-enabled, "yes", --cluster-node-timeout, "3000", --cluster-announce-ip, $(POD_IP),
                 --repl-diskless-sync-delay, "0"]
          env: [{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
          volumeMounts: [{name: data, mountPath: /data}]
          {{ include "restricted" . }}
{{- end }}
