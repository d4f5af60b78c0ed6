# Where the nodes find each other, ready or not: none is ready before they have.
apiVersion: v1
kind: Service
metadata:
  name: orders-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: orders
  ports:
    - name: links
      port: 7380
      protocol: TCP
    - name: gossip
      port: 7380
      protocol: UDP
---
# Where clients connect: any node will do.
apiVersion: v1
kind: Service
metadata:
  name: orders-redis
spec:
  selector:
    app: orders
  ports:
    - name: redis
      port: 6379
      targetPort: clients
