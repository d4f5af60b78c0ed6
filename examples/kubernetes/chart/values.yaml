replicas: 3
image: azimuth:latest
# The Secret that holds cluster.key. Default: RELEASE-cluster-key.
keySecret: ""
# Kubernetes 1.35 gives each pod its node's zone and region. On older ones, write names here.
zone: env:ZONE
region: env:REGION
# ScheduleAnyway, where nodes have no zone label.
zoneSpread: DoNotSchedule
# The only namespace that may reach the admin port.
monitoringNamespace: monitoring
# Further settings, such as listen.0.durability=quorum. No passwords: these are arguments.
settings: []
resources:
  requests: {cpu: 100m, memory: 64Mi}
  limits: {memory: 1Gi}                 # above limits.buffered_bytes_max

redis:
  image: redis:8.8
  # Further arguments, such as ["--appendonly", "yes"].
  args: []
  storage: 4Gi
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 1Gi}
