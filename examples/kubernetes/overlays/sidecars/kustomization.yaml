# An application with azimuth as a sidecar of the cluster. It uses 127.0.0.1:6380 and reads in its own zone.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namePrefix: shop-                       # its own copy of the base: deleting it leaves the members alone
labels:
  - pairs:
      app: shop
    includeSelectors: true
resources:
  - ../../base
  - application.yaml
images:
  - name: azimuth
    newName: azimuth                    # where you pushed it
    newTag: latest
patches:
  - target:
      kind: Deployment
    path: sidecar.yaml
  - target:
      kind: NetworkPolicy
    # The port that your application serves. The policy closes all others.
    patch: |
      - {op: add, path: /spec/ingress/0/ports/0, value: {port: 8080}}
