# An application whose azimuth is a sidecar of the cluster in ../kubernetes: it reads in its own zone, and writes go to the
# primary wherever that is. The zone and region are the labels of the pod, which Kubernetes 1.35 copies from its node; see
# README.md beside this file for older ones.
apiVersion: v1
kind: ConfigMap
metadata:
  name: shop-azimuth
data:
  azimuth.toml: |
    # node.id and peer.advertise are added by the pod.
    [node]
    zone = "env:ZONE"
    region = "env:REGION"
    data_dir = "/var/lib/azimuth"

    [[listen]]
    address = "127.0.0.1:6380"          # the pod's own loopback: no other pod can reach it

    [peer]
    address = "0.0.0.0:7380"

    [admin]
    address = "0.0.0.0:9380"            # the kubelet's probes come from outside the pod

    [cluster]
    name = "orders"
    key_file = "/run/azimuth/cluster.key"
    bootstrap_expect = 3
    seeds = ["orders-0.orders-nodes:7380", "orders-1.orders-nodes:7380", "orders-2.orders-nodes:7380"]

    [limits]
    buffered_bytes_max = 67108864       # well under the container's memory limit
    client_output_bytes_max = 16777216
---
apiVersion: v1
kind: Pod
metadata:
  name: shop
  labels:
    app: shop
spec:
  terminationGracePeriodSeconds: 45
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    seccompProfile:
      type: RuntimeDefault
  initContainers:
    - name: azimuth
      image: azimuth:latest
      imagePullPolicy: IfNotPresent
      restartPolicy: Always             # this line makes an init container a sidecar
      args:
        - run
        - --config
        - /etc/azimuth/azimuth.toml
        - --set
        - node.id=$(POD_NAME)
        - --set
        - peer.advertise=$(POD_IP):7380
      env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        - name: REGION
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/region']
      ports:
        - name: peer
          containerPort: 7380
        - name: gossip
          containerPort: 7380
          protocol: UDP
        - name: admin
          containerPort: 9380
      # /healthz: a group without a primary is no reason to restart azimuth.
      startupProbe:
        httpGet:
          path: /healthz
          port: admin
        periodSeconds: 1
        failureThreshold: 60
      readinessProbe:
        httpGet:
          path: /readyz
          port: admin
        periodSeconds: 2
        failureThreshold: 3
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
          memory: 128Mi
      securityContext: &restricted
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: ["ALL"]
      volumeMounts:
        - name: settings
          mountPath: /etc/azimuth
          readOnly: true
        - name: key
          mountPath: /run/azimuth
          readOnly: true
        - name: data
          mountPath: /var/lib/azimuth
  containers:
    - name: app
      image: redis:8.8                  # stands for your application
      command:
        - sh
        - -c
        - "trap 'exit 0' TERM; while true; do redis-cli -u \"$REDIS_URL\" get visits; sleep 1; done"
      env:
        - name: REDIS_URL
          value: redis://127.0.0.1:6380
      securityContext: *restricted
  volumes:
    - name: settings
      configMap:
        name: shop-azimuth
    - name: key
      secret:
        secretName: orders-cluster-key
        defaultMode: 0440
    - name: data
      emptyDir:
        sizeLimit: 16Mi
