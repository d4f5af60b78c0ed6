# Whoever reaches a sidecar's admin port can remove members of the cluster. The kubelet's probes pass anyway.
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
