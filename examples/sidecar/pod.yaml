# An application with azimuth as a native sidecar (Kubernetes 1.29 or newer): it starts before the
# application, is ready before it, and ends after it. See README.md beside this file.
apiVersion: v1
kind: ConfigMap
metadata:
  name: orders-azimuth
data:
  azimuth.toml: |
    [redis]
    address = "redis.default.svc:6379"

    [[listen]]
    address = "127.0.0.1:6380"          # the pod's own loopback: no other pod can reach it

    [admin]
    address = "0.0.0.0:9380"            # the kubelet's probes come from outside the pod

    [limits]
    buffered_bytes_max = 67108864       # well under the container's memory limit
    client_output_bytes_max = 16777216
    drain_timeout_ms = 10000
---
apiVersion: v1
kind: Pod
metadata:
  name: orders
  labels:
    app: orders-app
  annotations:
    prometheus.io/scrape: "true"
    prometheus.io/port: "9380"
    prometheus.io/path: /metrics
spec:
  # The preStop hook (20 s at most), then the drain (10 s), and some.
  terminationGracePeriodSeconds: 45
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    seccompProfile:
      type: RuntimeDefault
  initContainers:
    - name: azimuth
      image: azimuth:latest
      imagePullPolicy: IfNotPresent
      restartPolicy: Always             # this line makes an init container a sidecar
      args: ["run", "--config", "/etc/azimuth/azimuth.toml"]
      ports:
        - name: admin
          containerPort: 9380
      # The application starts once this has passed: azimuth takes its connections. With Redis late,
      # their commands wait; /readyz here would have azimuth restarted for it, and again and again.
      startupProbe:
        httpGet:
          path: /healthz
          port: admin
        periodSeconds: 1
        failureThreshold: 60
      # The pod is ready once Redis answers.
      readinessProbe:
        httpGet:
          path: /readyz
          port: admin
        periodSeconds: 2
        failureThreshold: 3
      # /healthz, not /readyz: a Redis that is away is no reason to restart azimuth.
      livenessProbe:
        httpGet:
          path: /healthz
          port: admin
        periodSeconds: 5
        failureThreshold: 3
      lifecycle:
        preStop:
          exec:
            command: ["azimuth-drain", "20"]
      resources:
        requests:
          cpu: 50m
          memory: 32Mi
        limits:
          memory: 128Mi                 # no CPU limit: throttling would show as latency
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: ["ALL"]
      volumeMounts:
        - name: azimuth-settings
          mountPath: /etc/azimuth
          readOnly: true
        - name: azimuth-data
          mountPath: /var/lib/azimuth
  containers:
    - name: app
      image: redis:8.8                  # stands for your application
      command:
        - sh
        - -c
        - "trap 'exit 0' TERM; while true; do redis-cli -u \"$REDIS_URL\" incr visits; sleep 1; done"
      env:
        - name: REDIS_URL
          value: redis://127.0.0.1:6380
      resources:
        requests:
          cpu: 10m
          memory: 16Mi
        limits:
          memory: 64Mi
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: ["ALL"]
  volumes:
    - name: azimuth-settings
      configMap:
        name: orders-azimuth
    - name: azimuth-data
      emptyDir:
        sizeLimit: 16Mi
