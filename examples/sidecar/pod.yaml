# A whole example without kustomize: an application and its sidecar, in front of one Redis. For Sentinel, a Redis
# Cluster or a managed service, take azimuth.toml from that folder's kustomization.yaml.
apiVersion: v1
kind: ConfigMap
metadata:
  name: orders-azimuth
data:
  azimuth.toml: |
    [redis]
    address = "redis.default.svc:6379"
---
apiVersion: v1
kind: Pod
metadata:
  name: orders
  labels: {app: orders-app}
  annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9380", prometheus.io/path: /metrics}
spec:
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: app
      image: redis:8.8                  # stands for your application
      command: [sh, -c, "trap 'exit 0' TERM; while true; do redis-cli -p 6380 incr visits; sleep 1; done"]
      env:
        - name: REDISCLI_AUTH
          valueFrom:
            secretKeyRef: {name: orders-auth, key: password, optional: true}
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
  initContainers:
    - name: azimuth
      image: azimuth:latest               # where you pushed it
      imagePullPolicy: IfNotPresent
      restartPolicy: Always               # a native sidecar: it starts before the application and ends after it
      # YOUR CHOICE. For a database, /readyz: without a primary the pod is not ready, and gets no requests.
      # For a cache, /healthz: the pod stays ready, and the application goes on without Redis.
      readinessProbe:
        httpGet: {path: /readyz, port: 9380}
        periodSeconds: 2
      startupProbe:
        httpGet: {path: /healthz, port: 9380}
        periodSeconds: 1
        failureThreshold: 60
      livenessProbe:
        httpGet: {path: /healthz, port: 9380}
        periodSeconds: 5
        timeoutSeconds: 5
      env:
        - {name: PEER, value: ""}         # only a sidecar of the chart has peers
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: ZONE
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
        - name: REGION
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/region']"}}
        - name: AZIMUTH_SET               # these win over azimuth.toml
          value: |
            listen.0.address=127.0.0.1:6380
            admin.address=0.0.0.0:9380
            node.id=$(POD_NAME)
            node.zone=$(ZONE)
            node.region=$(REGION)
            limits.buffered_bytes_max=64MiB
            $(PEER)
      ports:
        - {name: azimuth-admin, containerPort: 9380}
      resources:
        requests: {cpu: 50m, memory: 32Mi}
        limits: {memory: 256Mi}           # buffered_bytes_max, and the sockets. A CPU limit would show as latency
      securityContext:
        runAsNonRoot: true
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
        seccompProfile: {type: RuntimeDefault}
      volumeMounts:
        - {name: azimuth-settings, mountPath: /etc/azimuth, readOnly: true}
        - {name: azimuth-secret, mountPath: /run/azimuth, readOnly: true}
        - {name: azimuth-data, mountPath: /var/lib/azimuth}
  volumes:
    - name: azimuth-settings
      configMap: {name: orders-azimuth}
    - name: azimuth-secret
      secret: {secretName: orders-auth, optional: true}
    - name: azimuth-data
      emptyDir: {sizeLimit: 16Mi}
