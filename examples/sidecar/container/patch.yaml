# The sidecar. The application finds Redis at 127.0.0.1:6380.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: any
spec:
  template:
    spec:
      initContainers:
        - name: azimuth
          image: azimuth:latest               # change this to the image's name in your registry
          imagePullPolicy: IfNotPresent
          restartPolicy: Always               # a native sidecar: it starts before the application and ends after it
          # YOUR CHOICE. If Redis is a database, use /readyz: without a primary the pod is not ready, and gets no requests.
          # If Redis is a cache, use /healthz: the pod stays ready, and the application goes on without Redis.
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
            # The memory limit covers buffered_bytes_max and the sockets' buffers. There is no CPU limit, since throttling
            # adds latency.
            limits: {memory: 256Mi}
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
          configMap: {name: azimuth-sidecar}
        - name: azimuth-secret
          secret: {secretName: orders-auth, optional: true}
        - name: azimuth-data
          emptyDir: {sizeLimit: 16Mi}
