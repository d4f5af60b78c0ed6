# `kind` selects what the chart installs.
# sentinel: three Redis servers, each with a Sentinel, behind the Service "redis".
# cluster: six servers behind "redis-cluster", which `redis-cli --cluster create` has yet to join.
# managed: one Redis behind "managed-redis", with TLS and the password of the Secret orders-auth.
kind: sentinel
# The defaults below are those of the redis-ha chart.
sentinel:
  downAfterMs: 10000
  failoverTimeoutMs: 180000
  # The preStop hook of the primary's pod waits this long for a failover.
  stopSeconds: 30
  # Such as {redis: a, sentinel: b}. The pods' scripts do not log in, so such a group must keep its first primary.
  passwords: {}
# If enabled, HAProxy runs in front of the Sentinel group, as the Service "haproxy".
haproxy:
  enabled: false
  checkInterval: 1s
  checkTimeout: 2s
  connectTimeout: 4s
  serverOptions: ""
