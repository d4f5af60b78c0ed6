# What every node of the cluster has, member or sidecar: the settings, and who may reach its ports.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - network-policy.yaml
configMapGenerator:                     # its name ends in a hash, so a change rolls the pods
  - name: orders-cluster
    files:
      - azimuth.toml
