# Generated from the chart by examples/kubernetes/generate.sh: do not edit.
---
# Restricts the admin port, through which a caller could move the primary. The policy does not block the kubelet's probes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: "orders"
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: azimuth
spec:
  podSelector:
    matchLabels: {app: "orders"}
    matchExpressions:
      - key: statefulset.kubernetes.io/pod-name
        operator: In
        values: ["orders-0", "orders-1", "orders-2", "orders-3", "orders-4", "orders-5", "orders-6", "orders-7", "orders-8"]
  policyTypes: ["Ingress"]
  ingress:
    - ports: [{"port":6380}]
    # The ports between nodes are open to all, because their traffic is authenticated by the cluster key.
    - ports: [{port: 7380}, {port: 7380, protocol: UDP}]
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: "monitoring"}
      ports: [{port: 9380}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "orders"
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: azimuth
spec:
  # Kubernetes rounds this up, which gives a majority for any number of replicas.
  minAvailable: 66%
  selector:
    matchLabels: {app: "orders"}
    matchExpressions:
      - key: statefulset.kubernetes.io/pod-name
        operator: In
        values: ["orders-0", "orders-1", "orders-2", "orders-3", "orders-4", "orders-5", "orders-6", "orders-7", "orders-8"]
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "orders-member"
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: azimuth
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: "orders-cluster"
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: azimuth
data:
  azimuth.toml: |
    [[listen]]
    address = "127.0.0.1:6380"
    [peer]
    address = "0.0.0.0:7380"
    advertise = "192.0.2.1:7380"        # each pod gives its own
    [admin]
    address = "0.0.0.0:9380"
    [cluster]
    name = "orders"
    seeds = ["orders-seed-0:7380", "orders-seed-1:7380", "orders-seed-2:7380"]
    bootstrap_expect = 3
    key_file = "/run/azimuth/cluster.key"
    [limits]
    drain_timeout_ms = 10000
---
# Azimuth reads the StatefulSet's number of replicas, so that it can add or remove voters when you scale.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: "orders-member"
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: azimuth
rules:
  - {apiGroups: [apps], resources: [statefulsets/scale], resourceNames: ["orders"], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: "orders-member"
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: azimuth
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: orders-member}
subjects:
  - {kind: ServiceAccount, name: "orders-member"}
---
# Where clients connect. The nearest pod is best. A client stays at one pod, because only there it is sure to read its own writes.
apiVersion: v1
kind: Service
metadata:
  name: "orders-redis"
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: azimuth
spec:
  type: ClusterIP
  trafficDistribution: PreferClose
  sessionAffinity: ClientIP
  sessionAffinityConfig: {clientIP: {timeoutSeconds: 86400}}
  selector: {app: "orders"}
  ports:
    - {name: redis, port: 6379, targetPort: clients}
---
# Gives each pod a DNS name, even while the pod is not ready.
apiVersion: v1
kind: Service
metadata:
  name: "orders-nodes"
  labels:
    app.kubernetes.io/component: nodes
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: azimuth
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: "orders"}
  ports:
    - {name: links, port: 7380, protocol: TCP, targetPort: links}
    - {name: gossip, port: 7380, protocol: UDP, targetPort: gossip}
    - {name: admin, port: 9380, protocol: TCP, targetPort: admin}
---
# A seed is an address at which nodes find the cluster. This Service keeps its address when the pod is replaced, whereas the
# pod's own DNS name could stay cached with the old address.
apiVersion: v1
kind: Service
metadata:
  name: "orders-seed-0"
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: azimuth
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: orders-0}
  ports:
    - {name: links, port: 7380, protocol: TCP}
    - {name: gossip, port: 7380, protocol: UDP}
---
# A seed is an address at which nodes find the cluster. This Service keeps its address when the pod is replaced, whereas the
# pod's own DNS name could stay cached with the old address.
apiVersion: v1
kind: Service
metadata:
  name: "orders-seed-1"
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: azimuth
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: orders-1}
  ports:
    - {name: links, port: 7380, protocol: TCP}
    - {name: gossip, port: 7380, protocol: UDP}
---
# A seed is an address at which nodes find the cluster. This Service keeps its address when the pod is replaced, whereas the
# pod's own DNS name could stay cached with the old address.
apiVersion: v1
kind: Service
metadata:
  name: "orders-seed-2"
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: azimuth
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: orders-2}
  ports:
    - {name: links, port: 7380, protocol: TCP}
    - {name: gossip, port: 7380, protocol: UDP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "orders"
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: azimuth
spec:
  serviceName: orders-nodes
  replicas: 3
  # The pods start together, because the first election waits for all of them.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {app: "orders"}
  template:
    metadata:
      labels:
        app: orders
        app.kubernetes.io/instance: orders
        app.kubernetes.io/name: azimuth
        azimuth/member-of: orders
      annotations:
        "prometheus.io/path": "/metrics"
        "prometheus.io/port": "9380"
        "prometheus.io/scrape": "true"
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      serviceAccountName: "orders-member"
      # This time covers the preStop hook, the primary's hand-over, the draining of clients and Redis's last save.
      terminationGracePeriodSeconds: 120
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {"matchExpressions":[{"key":"statefulset.kubernetes.io/pod-name","operator":"In","values":["orders-0","orders-1","orders-2","orders-3","orders-4","orders-5","orders-6","orders-7","orders-8"]}],"matchLabels":{"app":"orders"}}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {topologyKey: topology.kubernetes.io/zone, labelSelector: {"matchExpressions":[{"key":"statefulset.kubernetes.io/pod-name","operator":"In","values":["orders-0","orders-1","orders-2","orders-3","orders-4","orders-5","orders-6","orders-7","orders-8"]}],"matchLabels":{"app":"orders"}}}
            - weight: 100
              podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {"matchExpressions":[{"key":"statefulset.kubernetes.io/pod-name","operator":"In","values":["orders-0","orders-1","orders-2","orders-3","orders-4","orders-5","orders-6","orders-7","orders-8"]}],"matchLabels":{"app":"orders"}}}
      initContainers:
        # With appendonly, Redis ignores its snapshot, and would start empty or from an old AOF. If the snapshot has the
        # newer data, this container makes a copy of it the AOF. That works because an AOF may begin with an RDB file.
        - name: aof-from-snapshot
          image: "azimuth:latest"
          imagePullPolicy: IfNotPresent
          workingDir: /data
          command: [sh, -ec]
          args:
            - |
              #!/bin/sh
              # Runs before a Redis with `appendonly yes` starts, and makes its snapshot the AOF if the snapshot has the newer data.
              # The arguments are azimuth's data_dir, and Redis's dir, dbfilename, appendfilename, appenddirname and aof-load-truncated.
              # The release's image has only BusyBox's tools.
              set -eu
              marker=$$PWD/aof-in-use    # says that the last pod on this volume started with an AOF
              state=$$1 snapshot=$$3 aof=$$4 parts=$$5 load_truncated=$$6
              cd "$$2"
              # Only the list of commands shows that an image lacks the command. Any failure ends this script, so Redis does not start.
              commands=$$(azimuth --help)
              case $$commands in *"  prepare-aof "*)
                exec azimuth prepare-aof "$$PWD" --data-dir="$$state" --marker="$$marker" --dbfilename="$$snapshot" \
                  --appendfilename="$$aof" --appenddirname="$$parts" --aof-load-truncated="$$load_truncated"
              esac
              # The rest is for an image of release 0.6.0 or earlier, and copies the rules of health/operations/start_file.cpp.
              written() { stat -c %Y -- "$$@" | sort -n | tail -n 1; }
              hex() { od -An -v -tx1 | tr -d ' \n'; }
              # Prints the number under the key $$1 in the snapshot's header, if any. An RDB file stores it in 1, 2 or 4 bytes, or as text.
              number() {
                header=$$(head -c 512 "$$snapshot" | hex)
                echo "$${header#*"$$(printf %s "$$1" | hex)"}" | sed -nE -e '/^[01].(3.)+fa/ {s/^..((3.)+).*/\1/; s/3(.)/\1/gp}' \
                  -e 's/^c0(..).*/0x\1/p' -e 's/^c1(..)(..).*/0x\2\1/p' -e 's/^c2(..)(..)(..)(..).*/0x\4\3\2\1/p'
              }
              # Prints when the snapshot began, since it lacks the writes after that moment. The file's own time is an upper bound,
              # because the volume may have another clock than Redis.
              began() { { written "$$snapshot"; number ctime; } | xargs printf '%d\n' | sort -n | head -n 1; }
              # Prints when the AOF last changed. Until its first rewrite ends, an AOF has no manifest, or is empty on Redis 6.
              # Without an AOF, it prints a time that any snapshot beats.
              appended() {
                if [ -e "$$parts/$$aof.manifest" ]; then written "$$parts/$$aof"*; elif [ -s "$$aof" ]; then written "$$aof"; else echo -2; fi
              }
              # Succeeds if all writes of the snapshot are part of the history in group.state, whose lines are "fork EPOCH ID OFFSET".
              is_in_history() {
                id=$$(head -c 512 "$$snapshot" | tr -cd 'a-z0-9(-' | sed -nE 's/.*repl-id\(([0-9a-f]{40}).*/\1/p')
                end=$$(number repl-offset)
                [ "$$id" ] && [ "$$end" ] && [ -e "$$state/group.state" ] || return 1
                awk -v id="$$id" -v end=$$((end)) '$$1 == "fork" { ok = $$3 == id || (ok && $$4 >= end) } END { exit !ok }' "$$state/group.state"
              }
              # An AOF that the last pod did not start with may hold writes that Redis never loaded, so it is kept in outdated-aof.
              # The exception is a volume that would then lack room for another snapshot and for the new AOF to grow.
              remove_aof() {
                for old in "$$parts" "$$aof"; do
                  [ -e "$$old" ] || continue
                  if [ -e "$$marker" ] || [ $$(($$(stat -f -c '%a * %S' .))) -lt $$((2 * $$(stat -c %s -- "$$snapshot") + 67108864)) ]; then
                    rm -rf -- "$$old"
                  else
                    mkdir -p outdated-aof
                    rm -rf "outdated-aof/$$old"
                    mv -- "$$old" outdated-aof
                    echo "moved $$old to $$PWD/outdated-aof; delete that folder if you miss no writes"
                  fi
                done
              }
              # A Redis that is killed while it saves, copies or rewrites leaves its unfinished file behind, and never deletes it.
              # The volume's size does not allow for such files beside an AOF.
              rm -f temp-[0-9]*.rdb temp-rewriteaof-*.aof
              # The margin covers the rounding to seconds, and the time from Redis's fork to the header.
              if [ -s "$$snapshot" ] && [ "$$(began)" -gt $$(($$(appended) + 1)) ]; then
                echo "starting the AOF from $$snapshot"
                trap 'rm -f temp-copy' EXIT
                cp -- "$$snapshot" temp-copy
                sync temp-copy
                # An AOF loses the snapshot's position, and a first AOF has no checkpoint. Azimuth then goes by merge.past, which lacks
                # the hand-over of a primary that has just stopped. It would suspect a split, and save all data on its own volume.
                # Without that file it goes by group.state.
                if [ ! -e "$$marker" ] && is_in_history; then rm -f "$$state/merge.past"; fi
                remove_aof
                mv -- temp-copy "$$aof"
                sync .
              elif [ "$$(echo "$$load_truncated" | tr NO no)" != no ]; then
                # A power cut may leave an incomplete write. The command fails on a new volume, and in an older image.
                azimuth trim-aof . --appendfilename "$$aof" --appenddirname "$$parts" || true
              fi
              touch "$$marker"
            - aof-from-snapshot
            - /var/lib/azimuth
            - "/data"
            - "dump.rdb"
            - "appendonly.aof"
            - "appendonlydir"
            - "yes"
          resources: {requests: {cpu: 50m, memory: 32Mi}, limits: {memory: 128Mi}}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: ["ALL"]}
          volumeMounts:
            - {name: redis-data, mountPath: /data}
            - {name: azimuth-data, mountPath: /var/lib/azimuth}
        # As a native sidecar, Redis starts before azimuth and stops after it, so that a primary can hand over first.
        # Redis has no probe, since loading its data may take long and azimuth watches it. Each word is a separate argument,
        # because Redis 6 requires that.
        - name: redis
          image: "redis:8.8"
          imagePullPolicy: IfNotPresent
          restartPolicy: Always
          args: [
            --bind, 127.0.0.1,
            --min-replicas-to-write, "999999",    # no writes until azimuth allows them
            --save, "60", "1",
            --appendonly, "yes",
            --dir, /data,
            --lazyfree-lazy-expire, "yes",
            --lazyfree-lazy-server-del, "yes", --lazyfree-lazy-user-del, "yes",
            --maxmemory, "468084326",
            --client-output-buffer-limit, replica, "104018739", "0", "0",
          ]
          resources: {"limits":{"memory":"1Gi"},"requests":{"cpu":"100m","memory":"256Mi"}}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: ["ALL"]}
          volumeMounts:
            - {name: redis-data, mountPath: /data}
      containers:
        - name: azimuth
          image: "azimuth:latest"
          imagePullPolicy: IfNotPresent
          args:
            - run
            - --config=/etc/azimuth/azimuth.toml
            - --set=node.id=$(POD_NAME)
            - --set=peer.advertise=$(POD_IP):7380
            - "--set=node.zone=$(ZONE)"
            - "--set=node.region=$(REGION)"
            - "--set=listen.0.address=0.0.0.0:6380"
            - "--set=redis.address=127.0.0.1:6379"
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
            - {name: REGION, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/region']"}}}
            # The cluster takes this durability when it is founded, and whenever this value changes.
            - {name: AZIMUTH_INITIAL_DURABILITY, value: async}
            # The first two settings are not arguments, because an older image would refuse them there. The others repeat the
            # arguments, so that `kubectl exec ... azimuth doctor` sees them too.
            - name: AZIMUTH_SET
              value: |
                cluster.stateful_set=orders
                cluster.users_dir=/run/users
                node.id=$(POD_NAME)
                peer.advertise=$(POD_IP):7380
                listen.0.address=0.0.0.0:6380
                redis.address=127.0.0.1:6379
          ports:
            - {name: clients, containerPort: 6380}
            - {name: links, containerPort: 7380}
            - {name: gossip, containerPort: 7380, protocol: UDP}
            - {name: admin, containerPort: 9380}
          # The pod is ready when its Redis is the primary or a synced replica. Evictions and rolling updates wait for that.
          readinessProbe:
            httpGet: {path: /readyz/synced, port: admin}
            failureThreshold: 5
            periodSeconds: 1
          # /healthz asks only azimuth: a slow or dead Redis, or a missing primary, restarts nothing.
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 3
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop:
              # The pause gives the Service time to stop sending new clients to this pod.
              exec: {command: ["sleep", "5"]}
          resources: {"limits":{"memory":"1Gi"},"requests":{"cpu":"100m","memory":"64Mi"}}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: ["ALL"]}
          volumeMounts:
            - {name: settings, mountPath: /etc/azimuth, readOnly: true}
            - {name: key, mountPath: /run/azimuth, readOnly: true}
            - {name: users, mountPath: /run/users, readOnly: true}
            - {name: azimuth-data, mountPath: /var/lib/azimuth}
            # After a crash, azimuth finds the unreplicated writes in Redis's AOF, by the path that Redis names.
            - {name: redis-data, mountPath: /data, readOnly: true}
      volumes:
        - {name: settings, configMap: {name: orders-cluster}}
        - {name: key, secret: {secretName: "orders-cluster-key"}}
        - name: users
          projected:
            sources: []
  volumeClaimTemplates:
    - metadata: {name: azimuth-data}
      spec:
        accessModes: ["ReadWriteOnce"]
        resources: {requests: {storage: "64Mi"}}
    - metadata: {name: redis-data}
      spec:
        accessModes: ["ReadWriteOnce"]
        resources: {requests: {storage: "4Gi"}}
