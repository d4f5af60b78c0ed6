apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: {{ quote .Release.Name }}
  ports:
    - name: links
      port: 7380
      protocol: TCP
    - name: gossip
      port: 7380
      protocol: UDP
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-redis
spec:
  selector:
    app: {{ quote .Release.Name }}
  ports:
    - name: redis
      port: 6379
      targetPort: clients
