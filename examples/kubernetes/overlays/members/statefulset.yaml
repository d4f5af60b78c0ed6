apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: orders
spec:
  serviceName: orders-nodes
  replicas: 3
  podManagementPolicy: Parallel         # the first primary is elected when all are there
  minReadySeconds: 10
  selector:
    matchLabels:
      app: orders
  template:
    metadata:
      labels:
        app: orders
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9380"
        prometheus.io/path: /metrics
    spec:
      # The hook (5 s), the hand-over (5 s), the drain (10 s), then Redis saves.
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app: orders
      initContainers:
        # A native sidecar: it is there before azimuth and stops after it, so that a primary can
        # hand over first. It has no probe: loading may take long, and azimuth watches it.
        - name: redis
          image: redis:8.8
          restartPolicy: Always
          # On loopback alone, and it takes no writes before its azimuth knows that it may.
          args:
            - --bind
            - 127.0.0.1
            - --min-replicas-to-write
            - "999999"
            - --save
            - 60 1
            - --dir
            - /data
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
            limits:
              memory: 1Gi
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: redis-data
              mountPath: /data
      containers:
        - name: azimuth
          image: azimuth:latest
          imagePullPolicy: IfNotPresent
          args:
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
          ports:
            - name: clients
              containerPort: 6380
            - name: links
              containerPort: 7380
            - name: gossip
              containerPort: 7380
              protocol: UDP
            - name: admin
              containerPort: 9380
          # Ready when its Redis is the primary or a full copy. Evictions and rolling updates wait for that.
          readinessProbe:
            httpGet:
              path: /readyz/synced
              port: admin
            periodSeconds: 2
            failureThreshold: 3
          # /healthz asks only azimuth: a slow or dead Redis, or a missing primary, restarts nothing.
          livenessProbe:
            httpGet:
              path: /healthz
              port: admin
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          lifecycle:
            preStop:
              exec:
                command: ["sleep", "5"] # until the Service sends nobody here any more
          resources:
            requests:
              cpu: 100m
              memory: 64Mi
            limits:
              memory: 1Gi               # above limits.buffered_bytes_max
          securityContext: *restricted
          volumeMounts:
            - name: settings
              mountPath: /etc/azimuth
              readOnly: true
            - name: key
              mountPath: /run/azimuth
              readOnly: true
            - name: azimuth-data
              mountPath: /var/lib/azimuth
      volumes:
        - name: settings
          configMap:
            name: orders-cluster
        - name: key
          secret:
            secretName: orders-cluster-key
  volumeClaimTemplates:
    - metadata:
        name: azimuth-data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 64Mi
    - metadata:
        name: redis-data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 4Gi
