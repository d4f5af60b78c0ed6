# Adds the sidecar to every workload that has the label azimuth=sidecar.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {labelSelector: azimuth=sidecar}
    path: patch.yaml
