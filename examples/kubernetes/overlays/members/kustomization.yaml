# A cluster of three: each pod is a redis-server and its azimuth. Clients use orders-redis:6379.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - statefulset.yaml                    # for other values than the chart's defaults, see ../../generate.sh
images:
  - name: azimuth
    newName: azimuth                    # change this to the image's name in your registry
    newTag: latest
