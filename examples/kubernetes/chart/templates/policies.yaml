apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ quote .Release.Name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: {{ quote .Release.Name }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ quote .Release.Name }}
spec:
  podSelector:
    matchLabels:
      app: {{ quote .Release.Name }}
  policyTypes: ["Ingress"]
  ingress:
    - ports:
        - port: 6380
        - port: 7380
        - port: 7380
          protocol: UDP
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: {{ quote .Values.monitoringNamespace }}
      ports:
        - port: 9380
