# An application with azimuth as a sidecar of the members. It uses 127.0.0.1:6380 and reads in its own zone.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../../sidecar/chart
images:
  - name: azimuth
    newName: azimuth                    # change this to the image's name in your registry
    newTag: latest
