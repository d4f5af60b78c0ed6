{{- if eq .Values.kind "sentinel" }}
{{- range until 3 }}
# This Service gives one pod an address that outlives the pod. Containers find it in REDIS_{{ . }}_SERVICE_HOST.
apiVersion: v1
kind: Service
metadata: {name: redis-{{ . }}}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: redis-{{ . }}}
  ports: [{name: redis, port: 6379}, {name: sentinel, port: 26379}]
---
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata: {name: redis}
data:
  # A starting pod asks a Sentinel for the primary and replicates from it. If no Sentinel answers, redis-0 is the
  # primary.
  configure.sh: |
    set -eu
    own=$(printenv "REDIS_$(hostname | cut -d- -f2)_SERVICE_HOST")
    primary=$(timeout 2 redis-cli -h "$REDIS_SERVICE_HOST" -p 26379 sentinel get-master-addr-by-name mymaster |
      grep -v NOAUTH | head -1)
    primary=${primary:-$REDIS_0_SERVICE_HOST}
    cat >/data/redis.conf <<END
    protected-mode no
    save 900 1
    repl-diskless-sync-delay 0
    min-replicas-to-write 1
    min-replicas-max-lag 5
    replica-announce-ip $own
    END
    [ "$primary" = "$own" ] || echo "replicaof $primary 6379" >>/data/redis.conf
    cat >/data/sentinel.conf <<END
    sentinel myid $(hostname | sha1sum | cut -c1-40)
    sentinel announce-ip $own
    sentinel monitor mymaster $primary 6379 2
    sentinel down-after-milliseconds mymaster {{ int .Values.sentinel.downAfterMs }}
    sentinel failover-timeout mymaster {{ int .Values.sentinel.failoverTimeoutMs }}
    sentinel parallel-syncs mymaster 5
    END
    {{- with .Values.sentinel.passwords }}
    printf '%s\n' "requirepass {{ .redis }}" "masterauth {{ .redis }}" >>/data/redis.conf
    printf '%s\n' "requirepass {{ .sentinel }}" "sentinel auth-pass mymaster {{ .redis }}" >>/data/sentinel.conf
    {{- end }}
  # This is the preStop hook of both containers. In the primary's pod, the Redis container asks Sentinel for a failover,
  # and both containers keep running until this Redis has become a replica.
  stop.sh: |
    is_primary() { redis-cli role | grep -qx master; }
    if [ "$1" = redis ] && is_primary; then
      redis-cli -p 26379 sentinel failover mymaster | grep -qx OK || exit 1
    fi
    while is_primary; do sleep 1; done
---
{{ include "servers" (dict "app" "redis" "port" 26379 "replicas" 3) }}
      terminationGracePeriodSeconds: 60
      volumes: [{name: scripts, configMap: {name: redis}}]
      initContainers:
        - name: configure
          image: redis:8.8
          command: [sh, /scripts/configure.sh]
          volumeMounts: &mounts [{name: data, mountPath: /data}, {name: scripts, mountPath: /scripts}]
          {{ include "restricted" . }}
      containers:
        {{- range $name, $arguments := dict "redis" "/data/redis.conf" "sentinel" "/data/sentinel.conf, --sentinel" }}
        - name: {{ $name }}
          image: redis:8.8
          command: [redis-server, {{ $arguments }}]
          lifecycle: {preStop: {exec: {command: [timeout, "{{ $.Values.sentinel.stopSeconds }}", sh, /scripts/stop.sh, {{ $name }}]}}}
          volumeMounts: *mounts
          {{ include "restricted" . }}
        {{- end }}
{{- end }}
