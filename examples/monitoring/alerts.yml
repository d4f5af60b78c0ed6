# The rules treat each Prometheus job as one cluster. A critical alert means that clients are affected, or will be at the
# next failover. A warning should be looked at on the same day.
groups:
  - name: azimuth
    rules:
      - alert: AzimuthNoPrimary
        expr: min by (job) (azimuth_vacant) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no primary"
          description: "Nobody can write. `azimuth status` on any member says why."

      - alert: AzimuthAllDown
        expr: max by (job) (up{job=~"azimuth.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} answers Prometheus"
          description: "Check the processes, the network and the login of the admin listener."

      - alert: AzimuthNotReady
        expr: azimuth_ready == 0 unless on (job) min by (job) (azimuth_vacant) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot serve clients"
          description: "Its /readyz says why."

      - alert: AzimuthRedisRefusesWrites
        expr: azimuth_redis_writes_fail == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The Redis of {{ $labels.instance }} is out of disk or memory"
          description: "Make room or raise maxmemory. If another member is better off, switch over."

      - alert: AzimuthDown
        expr: up{job=~"azimuth.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer Prometheus"
          description: "Check the process and its log."

      - alert: AzimuthRedisDown
        expr: azimuth_redis_up == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The Redis of {{ $labels.instance }} does not answer"
          description: "Read Redis's log, and look for a long command."

      # A cache is meant to be full, so a Redis that makes room by evicting is left out.
      - alert: AzimuthRedisMemoryHigh
        expr: >-
          azimuth_redis_memory_bytes / ignoring (policy) (azimuth_redis_maxmemory_bytes{policy!~"allkeys-.*"} > 0) > 0.9
          unless on (job) increase(azimuth_redis_evicted_keys_total[1h]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The Redis of {{ $labels.instance }} uses {{ $value | humanizePercentage }} of maxmemory"
          description: "At the limit it will refuse writes or evict keys. Raise maxmemory, or delete data."

      - alert: AzimuthCacheTooSmall
        expr: >-
          sum by (job) (rate(azimuth_redis_misses_total[5m])) > sum by (job) (rate(azimuth_redis_hits_total[5m]))
          and sum by (job) (rate(azimuth_redis_evicted_keys_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} evicts keys, and most lookups miss"
          description: "Raise maxmemory, or cache less."

      # The query looks back over a range, so that it finds the last backup even while the node that took it is down. Remove
      # this rule if you need no backups.
      # The chart's scheduled backups go through a node that is not scraped, so kube-state-metrics reports those.
      - alert: AzimuthBackupOld
        expr: >-
          time() - max by (job, namespace) (max_over_time(azimuth_last_backup_timestamp_seconds[26h])) > 26 * 3600
          unless on (namespace) time() - kube_cronjob_status_last_successful_time{cronjob=~".+-backup"} < 26 * 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "No backup of {{ $labels.job }} has succeeded in the last 26 hours"
          description: "Run `azimuth backup FILE` on a member, and check the job that should run it."

      - alert: AzimuthIsolated
        expr: azimuth_isolated == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} hears from no majority"
          description: "Check UDP and TCP on the peer port, and the cluster key."

      - alert: AzimuthMemberNotInSync
        expr: max by (job, member) (azimuth_member_ready) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} of {{ $labels.job }} is not in sync"
          description: "The cluster has one copy fewer. Look for sync_broken and sync_waits in its log."

      - alert: AzimuthMemberImpaired
        expr: max by (job, member, zone) (azimuth_member_bad_probes_percent and ignoring (cause) azimuth_member_impaired == 1)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} of {{ $labels.job }} is impaired: {{ $value }} % of the probes to it are late or lost"
          description: "Check its CPU, and the network of zone {{ $labels.zone }}. `azimuth status` gives the cause."

      - alert: AzimuthReplicaLags
        expr: max by (job, member) (azimuth_member_lag_bytes and on (job, instance) azimuth_leading == 1) > 64 * 2^20
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} of {{ $labels.job }} is {{ $value | humanize1024 }}B behind"
          description: "Check its disk, CPU and network."

      - alert: AzimuthWritesSlowed
        expr: sum by (job) (rate(azimuth_writes_delayed_total[2m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} delays writes for a slow replica"
          description: "Find the replica that lags, or write less."

      - alert: AzimuthPrimaryFlaps
        expr: max by (job) (changes(azimuth_epoch[15m])) > 4
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} keeps changing its primary"
          description: "Look for redis_trouble and node_dead in the logs."

      - alert: AzimuthCommandsFail
        expr: sum by (job) (rate(azimuth_errors_total{kind=~"uncertain|clusterdown"}[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.job }} get UNCERTAIN or CLUSTERDOWN"
          description: "Check the replicas that quorum writes wait for, and the connection limits."

      - alert: AzimuthWritesSetAside
        expr: max by (job, member) (azimuth_set_aside_writes + azimuth_set_aside_files) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} of {{ $labels.job }} holds writes that the data may lack"
          description: "Look at them there with azimuth conflicts --apply --dry-run, then apply some by --key or dismiss them. See incident.md in the manual."

      - alert: AzimuthStartedEmpty
        expr: max by (job) (azimuth_started_empty) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A primary of {{ $labels.job }} has lost all keys"
          description: "A primary has started empty; azimuth history says when. Unless this is a cache, restore a backup."

      # A rolling change or upgrade passes through each difference, so these two rules wait long.
      - alert: AzimuthPortIsWeaker
        expr: max by (job) (azimuth_setup_differences{finding="weaker_port"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A port of {{ $labels.job }} acknowledges writes that a failover can lose, unlike the others"
          description: "`azimuth doctor` on any member names the port, and says how to mend it or mark it as meant."

      - alert: AzimuthNodesDiffer
        expr: max by (job, finding) (azimuth_setup_differences{finding!="weaker_port"}) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "The setup of {{ $labels.job }} needs attention: {{ $labels.finding }}"
          description: "`azimuth doctor` on any member names the nodes, and says how to mend it or mark it as meant."

      - alert: AzimuthReplicaUsersDiffer
        expr: max by (job) (azimuth_replicas_with_other_users) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A replica of {{ $labels.job }} has missed a change of users, which a failover would undo"
          description: "`azimuth status` names the replica and the users. Repeat the change through azimuth, and save it."

      - alert: AzimuthShardDown
        expr: max by (job) (azimuth_shards_slots_served) < 16384
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Some slots of {{ $labels.job }} have no primary"
          description: "By Redis's default the whole cluster refuses commands. The status names the slots."

      # A rolling restart passes through this state. A cluster with too few zones or shards never has it.
      - alert: AzimuthZoneAtRisk
        expr: max by (job, zone, first_step) (azimuth_shards_zone_at_risk) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} would not survive the loss of zone {{ $labels.zone }}"
          description: "First, {{ $labels.first_step }}. `azimuth status` names the shards and all steps."

      - alert: AzimuthShardWithoutReplica
        expr: max by (job, shard) (sum by (job, instance, shard) (azimuth_shard_server_up)) < 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Shard {{ $labels.shard }} of {{ $labels.job }} has no server to fail over to"
          description: "Restart its failed server, or add a replica."

      - alert: AzimuthClockAhead
        expr: azimuth_clock_ahead_seconds >= 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is ahead of the primary's"
          description: "Its replica answers no reads. Check NTP on both machines."

      - alert: AzimuthSecretRefused
        expr: azimuth_secrets_refused > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not renew a certificate, password or key"
          description: "`azimuth status` there says why. Correct the file before that node restarts."

      - alert: AzimuthCertificateExpires
        # The second operand is for nodes of a release that lacks the first metric.
        expr: >-
          (azimuth_tls_certificate_renew_by_timestamp_seconds
          or azimuth_tls_certificate_expiry_timestamp_seconds - 14 * 86400) < time()
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires soon"
          description: "Renew it. Azimuth reads the new files within seconds."
