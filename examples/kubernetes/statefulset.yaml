# Generated, do not edit: kubectl kustomize examples/kubernetes/overlays/members
apiVersion: v1
data:
  azimuth.toml: |
    # Each pod adds node.id and peer.advertise on its command line, and a member its Redis.
    [node]
    zone = "env:ZONE"
    region = "env:REGION"

    [[listen]]
    address = "127.0.0.1:6380"      # members listen on all addresses instead

    [peer]
    address = "0.0.0.0:7380"
    advertise = "192.0.2.1:7380"

    [admin]
    address = "0.0.0.0:9380"        # the kubelet's probes come from outside the pod

    [cluster]
    name = "orders"
    seeds = ["orders-0.orders-nodes:7380", "orders-1.orders-nodes:7380", "orders-2.orders-nodes:7380"]
    bootstrap_expect = 3
    key_file = "/run/azimuth/cluster.key"

    [limits]
    drain_timeout_ms = 10000
kind: ConfigMap
metadata:
  name: orders-cluster-h9f556hb74
---
apiVersion: v1
kind: Service
metadata:
  name: orders-nodes
spec:
  clusterIP: None
  ports:
  - name: links
    port: 7380
    protocol: TCP
  - name: gossip
    port: 7380
    protocol: UDP
  publishNotReadyAddresses: true
  selector:
    app: orders
---
apiVersion: v1
kind: Service
metadata:
  name: orders-redis
spec:
  ports:
  - name: redis
    port: 6379
    targetPort: clients
  selector:
    app: orders
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: orders
spec:
  minReadySeconds: 10
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app: orders
  serviceName: orders-nodes
  template:
    metadata:
      annotations:
        prometheus.io/path: /metrics
        prometheus.io/port: "9380"
        prometheus.io/scrape: "true"
      labels:
        app: orders
    spec:
      containers:
      - args:
        - run
        - --config
        - /etc/azimuth/azimuth.toml
        - --set
        - redis.address=127.0.0.1:6379
        - --set
        - listen.0.address=0.0.0.0:6380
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
        image: azimuth:latest
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            exec:
              command:
              - sleep
              - "5"
        livenessProbe:
          failureThreshold: 3
          httpGet:
            path: /healthz
            port: admin
          periodSeconds: 5
          timeoutSeconds: 5
        name: azimuth
        ports:
        - containerPort: 6380
          name: clients
        - containerPort: 7380
          name: links
        - containerPort: 7380
          name: gossip
          protocol: UDP
        - containerPort: 9380
          name: admin
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz/synced
            port: admin
          periodSeconds: 2
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 100m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /etc/azimuth
          name: settings
          readOnly: true
        - mountPath: /run/azimuth
          name: key
          readOnly: true
        - mountPath: /var/lib/azimuth
          name: azimuth-data
      initContainers:
      - args:
        - --bind
        - 127.0.0.1
        - --min-replicas-to-write
        - "999999"
        - --save
        - 60 1
        - --dir
        - /data
        image: redis:8.8
        name: redis
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 100m
            memory: 256Mi
        restartPolicy: Always
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /data
          name: redis-data
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 120
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app: orders
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: DoNotSchedule
      volumes:
      - configMap:
          name: orders-cluster-h9f556hb74
        name: settings
      - name: key
        secret:
          secretName: orders-cluster-key
  volumeClaimTemplates:
  - metadata:
      name: azimuth-data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 64Mi
  - metadata:
      name: redis-data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 4Gi
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orders
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: orders
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: orders
spec:
  ingress:
  - ports:
    - port: 6380
    - port: 7380
    - port: 7380
      protocol: UDP
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
    ports:
    - port: 9380
  podSelector:
    matchLabels:
      app: orders
  policyTypes:
  - Ingress
