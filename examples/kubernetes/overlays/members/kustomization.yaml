# A cluster of three: each pod is a redis-server and its azimuth. Clients use orders-redis:6379.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../base
  - services.yaml
  - statefulset.yaml
  - disruption-budget.yaml
images:
  - name: azimuth
    newName: azimuth                    # where you pushed it
    newTag: latest
patches:
  - target:
      kind: NetworkPolicy
    patch: |
      - {op: add, path: /spec/ingress/0/ports/0, value: {port: 6380}}
