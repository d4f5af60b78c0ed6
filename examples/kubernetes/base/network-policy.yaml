# Without admin.password, whoever reaches the admin port can remove members. Kubelet probes pass anyway.
# Each overlay selects its pods and adds the port that they serve.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: orders
spec:
  podSelector:
    matchLabels:
      app: orders
  policyTypes: ["Ingress"]
  ingress:
    - ports:
        - port: 7380
        - port: 7380
          protocol: UDP
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - port: 9380
