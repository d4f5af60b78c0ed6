# A patch that adds azimuth to a Deployment.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: any
spec:
  template:
    spec:
      terminationGracePeriodSeconds: 45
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
            - --set
            - limits.buffered_bytes_max=67108864    # well under the memory limit
            - --set
            - limits.client_output_bytes_max=16777216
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
            - name: azimuth-admin
              containerPort: 9380
          # /healthz: a group without a primary is no reason to restart azimuth.
          startupProbe:
            httpGet:
              path: /healthz
              port: azimuth-admin
            periodSeconds: 1
            failureThreshold: 60
          readinessProbe:
            httpGet:
              path: /readyz
              port: azimuth-admin
            periodSeconds: 2
            failureThreshold: 3
          livenessProbe:
            httpGet:
              path: /healthz
              port: azimuth-admin
            periodSeconds: 5
            timeoutSeconds: 5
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
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: azimuth-settings
              mountPath: /etc/azimuth
              readOnly: true
            - name: azimuth-key
              mountPath: /run/azimuth
              readOnly: true
            - name: azimuth-data
              mountPath: /var/lib/azimuth
      volumes:
        - name: azimuth-settings
          configMap:
            name: orders-cluster
        - name: azimuth-key
          secret:
            secretName: orders-cluster-key
        - name: azimuth-data
          emptyDir:
            sizeLimit: 16Mi
