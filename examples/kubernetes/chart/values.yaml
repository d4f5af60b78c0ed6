# README.md lists the values by subject, and examples/manual/kubernetes.md has the procedures.
# Where a value is empty, its comment says what you get.

replicas: 3                             # 1, 3, 5, 7 or 9
# The prefix of all objects' names, called NAME below. At most 52 characters. Empty: the release's name. Set it in a
# subchart.
fullnameOverride: ""
# Allows an upgrade even if it takes down the majority of the pods for a while.
allowOutage: false
# For `helm template` and Argo CD, which cannot tell an install from an upgrade. Set it for a new cluster, and keep it.
# Redis then needs a password, the volumes must have room for a restore, operations need the cluster key, and
# strictSelectors is on. An existing cluster also needs its volumes' present sizes in storage and redis.storage.
safeDefaults: false
# For `helm template` only: selects pods by the label azimuth/member-of. Set it once all pods are from chart 0.3.0 or later.
strictSelectors: false
commonLabels: {}                        # added to every object and pod

# Whether global.imageRegistry, global.imagePullSecrets, global.storageClass and global.redis.password apply.
# The chart's own values, such as storageClass, take precedence over them.
useGlobals:                             # empty: true, except in a release from before chart 0.3.0 that has global.imageRegistry

# Azimuth's image: "NAME:TAG", or {registry, repository, tag, digest, pullPolicy}.
# Empty: azimuth:latest. A chart from a registry uses the image that was published with it.
image:
imagePullSecrets: []                    # names, or [{name: NAME}]

# quorum: no failover loses an acknowledged write, and no read misses one. Each write then waits for the replicas.
# The cluster takes this value at the install, and whenever you change it. Other upgrades keep what `azimuth config` has set.
durability: ""                          # async or quorum. Empty: async
# Further settings of azimuth, such as listen.0.consistency=strong. They override the cluster's values.
# For a password, write env:NAME and use extraEnv.
settings: []
resources:                              # azimuth's own. Redis has redis.resources
  requests: {cpu: 100m, memory: 64Mi}
  limits: {memory: 1Gi}                 # clients' buffers get half of it, up to 512 MiB

redis:
  image:                                # like the image above, such as valkey/valkey:9. Empty: redis:8.8
  args: []                              # further arguments, such as ["--maxmemory-policy", "allkeys-lru"]
  # Whether Redis keeps an append-only file (AOF) beside its snapshots. With false, a crash of all pods loses the writes
  # since the last snapshot, a minute or more. null: true, with the exceptions under "Persistence" in README.md.
  appendonly: null
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 1Gi}
  maxmemory: ""                         # such as 600Mi. Empty: a little under half of the limit, so that a fork fits
  storage: ""                           # empty: twice the memory limit, room for the AOF, and at least 4Gi

storage: ""                             # azimuth's volume. Empty: enough for a merge or a restore
storageClass: ""                        # the class of both volumes. Empty: the default class

auth:
  enabled:                              # empty: true at an install, and unchanged by an upgrade
  password: ""                          # empty: generated once, into the Secret NAME-auth
  existingSecret: ""
  existingSecretPasswordKey: ""         # empty: password
  # Further users. Each takes password, existingSecret and existingSecretPasswordKey.
  # A generated password is in the Secret NAME-auth-USER.
  users: {}
  #  billing:
  #    permissions: "~billing:* +@all -@dangerous"

keySecret: ""                           # the Secret with cluster.key. Empty: NAME-cluster-key, generated if it is missing

# TLS for clients. The traffic between pods is always encrypted.
tls:
  enabled: false
  existingSecret: ""                    # a Secret with tls.crt and tls.key
  requireClientCertificate: false       # clients need a certificate from a CA in that Secret's ca.crt
  certManager:
    issuerRef: {}                       # such as {kind: ClusterIssuer, name: internal}: cert-manager fills NAME-tls
    dnsNames: []                        # names for the certificate in addition to the Service's

ipv6: false                             # set it if the pods' primary addresses are IPv6
service:
  type: ClusterIP                       # LoadBalancer and NodePort need a password, or auth.enabled=false
  port: 6379
  sessionAffinity: ""                   # ClientIP keeps a client at one pod, None does not. Empty: ClientIP, except for a LoadBalancer
  nodePort: 0                           # 0: Kubernetes chooses
  loadBalancerSourceRanges: []          # such as [10.0.0.0/8]. Empty: any address
  annotations: {}

# The Service NAME-sentinel, for clients that ask a Sentinel. It uses TLS if tls.enabled is set.
sentinel:
  enabled: false
  port: 26379
  masterSet: ""                         # the master name. Empty: both mymaster and NAME
  # true: each pod reports itself as the master. That keeps clients in their zone, but Redisson sees constant failovers.
  # false: all pods report the same master to a given client. null: false at an install, and unchanged by `helm upgrade`.
  namesItself: null
  existingSecret: ""                    # a Secret with the Sentinel's password. Empty: anybody may list the pods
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
  keep: 7                               # how many backup files are kept
  existingClaim: ""                     # empty: NAME-backups, made once
  storage: ""                           # the size of NAME-backups. Empty: enough for the files that are kept
  upload: {}                            # a container that runs after each backup; the new file is /backups/latest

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
  # Lets the pods read their StatefulSet's number of replicas, so that scaling adds or removes voters.
  create: true
serviceAccount:
  name: ""                              # an existing ServiceAccount. Empty: the chart makes NAME-member
  annotations: {}

# Kubernetes 1.35 gives each pod its node's zone and region. On older ones the pods have none, unless you write names here.
zone: env:ZONE
region: env:REGION
zoneSpread: ScheduleAnyway              # DoNotSchedule: a pod waits until it can have a zone of its own
topologySpreadConstraints: []           # if given, these replace zoneSpread
affinity: {}                            # empty: the pods prefer different zones and nodes
nodeSelector: {}
tolerations: []
priorityClassName: ""
runtimeClassName: ""                    # such as gvisor

# Each probe takes any of initialDelaySeconds, periodSeconds, timeoutSeconds, successThreshold and failureThreshold.
readinessProbe: {}                      # empty: every second, and unready after 5 failures
livenessProbe: {}                       # empty: every 5 s with a timeout of 5 s, and a restart after 3 failures
# The time for a primary to hand over, and then for Redis to save.
terminationGracePeriodSeconds:          # empty: 20 s and 40 s for each GB of maxmemory, and at least 120 s

podLabels: {}
podAnnotations: {}
podSecurityContext: {}                  # empty: user and group 65532, at the restricted Pod Security level
securityContext: {}                     # applies to each container. Empty: no capabilities, and a read-only root
extraEnv: []                            # added to the containers of azimuth and Redis
extraVolumes: []
extraVolumeMounts: []                   # added to the containers of azimuth and Redis
extraInitContainers: []
extraContainers: []
