{{- /* overlays/members/statefulset.yaml explains each choice. */ -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote .Release.Name }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ int .Values.replicas }}
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app: {{ quote .Release.Name }}
  template:
    metadata:
      labels:
        app: {{ quote .Release.Name }}
      annotations:
        checksum/settings: {{ include (print .Template.BasePath "/settings.yaml") . | sha256sum | quote }}
        prometheus.io/scrape: "true"
        prometheus.io/port: "9380"
        prometheus.io/path: /metrics
    spec:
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
          whenUnsatisfiable: {{ .Values.zoneSpread }}
          labelSelector:
            matchLabels:
              app: {{ quote .Release.Name }}
      initContainers:
        - name: redis
          image: {{ quote .Values.redis.image }}
          restartPolicy: Always
          args:
            - --bind
            - 127.0.0.1
            - --min-replicas-to-write
            - "999999"
            - --save
            - 60 1
            - --dir
            - /data
            {{- range .Values.redis.args }}
            - {{ quote . }}
            {{- end }}
          resources: {{ toJson .Values.redis.resources }}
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
          image: {{ quote .Values.image }}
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
            {{- range .Values.settings }}
            - --set
            - {{ quote . }}
            {{- end }}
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
          readinessProbe:
            httpGet:
              path: /readyz/synced
              port: admin
            periodSeconds: 2
            failureThreshold: 3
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
                command: ["sleep", "5"]
          resources: {{ toJson .Values.resources }}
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
            name: {{ .Release.Name }}-cluster
        - name: key
          secret:
            secretName: {{ .Values.keySecret | default (print .Release.Name "-cluster-key") | quote }}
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
            storage: {{ quote .Values.redis.storage }}
