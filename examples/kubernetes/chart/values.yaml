# README.md lists the values by subject, and examples/manual/kubernetes.md has the procedures.
# Where a value is empty, its comment says what you get.

replicas: 3                             # 1, 3, 5, 7 or 9
fullnameOverride: ""                    # NAME below, of up to 52 characters. Empty: the release's name. Set it in a subchart
allowOutage: false                      # upgrade even if that would end the majority
strictSelectors: false                  # for `helm template` only: true once all pods are from chart 0.3.0 or later
commonLabels: {}                        # of every object and pod

# Whether global.imageRegistry, global.imagePullSecrets, global.storageClass and global.redis.password apply. The values below win.
useGlobals:                             # empty: true, except in a release from before chart 0.3.0 that has global.imageRegistry

# Azimuth's image: "NAME:TAG", or {registry, repository, tag, digest, pullPolicy}.
# Empty: azimuth:latest. A chart from a registry uses the image that was published with it.
image:
imagePullSecrets: []                    # names, or [{name: NAME}]

# Further settings of azimuth, such as listen.0.durability=quorum. For a password, write env:NAME and use extraEnv.
settings: []
resources:
  requests: {cpu: 100m, memory: 64Mi}
  limits: {memory: 1Gi}                 # clients' buffers get half of it, up to 512 MiB

redis:
  image:                                # like the image above, such as valkey/valkey:9. Empty: redis:8.8
  args: []                              # further arguments, such as ["--maxmemory-policy", "allkeys-lru"]
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 1Gi}
  maxmemory: ""                         # such as 600Mi. Empty: a little under half of the limit, so that a fork fits
  storage: ""                           # empty: twice the memory limit, and at least 4Gi

storage: ""                             # azimuth's volume. Empty: enough for a merge or a restore
storageClass: ""                        # of both volumes. Empty: the default class

auth:
  enabled:                              # empty: true at an install, and unchanged by an upgrade
  password: ""                          # empty: generated once, into the Secret NAME-auth
  existingSecret: ""
  existingSecretPasswordKey: ""         # empty: password
  # Further users. Each takes the three keys above; a generated password is in the Secret NAME-auth-USER.
  users: {}
  #  billing:
  #    permissions: "~billing:* +@all -@dangerous"

keySecret: ""                           # the Secret with cluster.key. Empty: NAME-cluster-key, generated if it is missing

# TLS for clients. The traffic between pods is always encrypted.
tls:
  enabled: false
  existingSecret: ""                    # with tls.crt and tls.key
  requireClientCertificate: false       # from a CA in that Secret's ca.crt
  certManager:
    issuerRef: {}                       # such as {kind: ClusterIssuer, name: internal}: cert-manager fills NAME-tls
    dnsNames: []                        # beside the Service's names

ipv6: false                             # true where a pod's first address is one of IPv6
service:
  type: ClusterIP                       # LoadBalancer and NodePort need a password, or auth.enabled=false
  port: 6379
  nodePort: 0                           # 0: Kubernetes chooses
  loadBalancerSourceRanges: []          # such as [10.0.0.0/8]. Empty: any address
  annotations: {}

# The Service NAME-sentinel, for clients that ask a Sentinel. It has TLS if the clients' port has.
sentinel:
  enabled: false
  port: 26379
  masterSet: ""                         # the master name. Empty: both mymaster and NAME
  # true: each pod names itself as the master. That keeps clients in their zone, but Redisson takes it for constant failovers.
  # false: all pods name the same one to a client. null: false, but `helm upgrade` keeps what the release has.
  namesItself: null
  existingSecret: ""                    # with the Sentinel's password. Empty: anybody may list the pods
  existingSecretPasswordKey: ""         # empty: password

# The admin port's password. The ServiceMonitor and `kubectl exec ... azimuth` log in with it.
admin:
  existingSecret: ""                    # empty: no password
  existingSecretPasswordKey: ""         # empty: password

# Where a new cluster's data comes from. Give at most one.
bootstrap:
  backup:
    claim: ""                           # a PersistentVolumeClaim with RDB files, such as another release's NAME-backups
    file: ""                            # empty: the last *.rdb by name
  redis:
    address: ""                         # host:port or rediss://host:port. Its password must be this cluster's

backup:
  schedule: ""                          # as for cron, such as "0 3 * * *". Empty: no backups
  keep: 7                               # files
  existingClaim: ""                     # empty: NAME-backups, made once
  storage: ""                           # of that claim. Empty: enough for the files that are kept
  upload: {}                            # a container that runs afterwards; the new file is /backups/latest

serviceMonitor:                         # for the Prometheus Operator
  enabled: false
  interval: 15s
  labels: {}
monitoringNamespace: monitoring         # the only namespace that may reach the admin port

networkPolicy:
  enabled: true
  clientsFrom: []                       # who may reach the clients' ports, such as [{podSelector: {}}]. Empty: anybody
  extraIngress: []
podDisruptionBudget:
  enabled: true
rbac:
  create: true                          # lets the pods read their StatefulSet's replicas, so that voters follow them
serviceAccount:
  name: ""                              # an existing one. Empty: the chart makes NAME-member
  annotations: {}

# Kubernetes 1.35 gives each pod its node's zone and region. On older ones the pods have none, unless you write names here.
zone: env:ZONE
region: env:REGION
zoneSpread: ScheduleAnyway              # DoNotSchedule: a pod waits until it can have a zone of its own
topologySpreadConstraints: []           # in the place of zoneSpread
affinity: {}                            # empty: the pods prefer different zones and nodes
nodeSelector: {}
tolerations: []
priorityClassName: ""
runtimeClassName: ""                    # such as gvisor

# Any of initialDelaySeconds, periodSeconds, timeoutSeconds, successThreshold and failureThreshold.
readinessProbe: {}                      # empty: every second, and unready after 5 failures
livenessProbe: {}                       # empty: every 5 s with a timeout of 5 s, and a restart after 3 failures
terminationGracePeriodSeconds: 120      # for the hand-over, and then for Redis to save

podLabels: {}
podAnnotations: {}
podSecurityContext: {}                  # empty: user and group 65532, at the restricted Pod Security level
securityContext: {}                     # of each container. Empty: no capabilities, and a read-only root
extraEnv: []                            # of azimuth and Redis
extraVolumes: []
extraVolumeMounts: []                   # of azimuth and Redis
extraInitContainers: []
extraContainers: []
