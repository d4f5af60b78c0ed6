# Restricts the sidecar's admin port, through which a caller could remove members. The kubelet's probes are not blocked.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: shop-orders
spec:
  podSelector:
    matchLabels: {app: shop}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 8080                    # the port that your application serves; all others are closed
        - port: 7380
        - {port: 7380, protocol: UDP}
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
      ports:
        - port: 9380
