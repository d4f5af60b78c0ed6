{{- $plan := include "azimuth.plan" . | fromYaml }}
{{- $name := $plan.name }}
{{- $tls := .Values.tls | default dict }}
{{- $sentinel := .Values.sentinel | default dict }}
{{- $maxmemory := int64 $plan.maxmemory }}
{{- $options := include "azimuth.redisOptions" . | fromJson }}
{{- $settings := include "azimuth.settings" . | fromYamlArray }}
{{- /*
The selector always lists nine pods. If it followed `replicas`, scaling would change the pod template and restart every pod.
*/}}
{{- $members := include "azimuth.podsByName" (list $name 9) | fromYaml | toJson -}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "azimuth.metadata" (list . "") | nindent 2 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ int .Values.replicas }}
  # The pods start together, because the first election waits for all of them.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {app: {{ quote $name }}}
  template:
    metadata:
      labels: {{- include "azimuth.labels" (list . .Values.podLabels (dict "app" $name "azimuth/member-of" $name)) | nindent 8 }}
      annotations:
        {{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/port" "9380" "prometheus.io/path" "/metrics" }}
        {{- range $key, $value := mergeOverwrite $scrape (.Values.podAnnotations | default dict) }}
        {{ quote $key }}: {{ quote $value }}
        {{- end }}
    spec:
      {{- include "azimuth.pod" . | nindent 6 }}
      serviceAccountName: {{ include "azimuth.account" . }}
      # This time covers the preStop hook, the primary's hand-over, the draining of clients and Redis's last save.
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds | default (max 120 $plan.stopSeconds) }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }} {{ toJson . }}
        {{- else }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: {{ .Values.zoneSpread }}
          labelSelector: {{ $members }}
        {{- end }}
      affinity:
        {{- with .Values.affinity }} {{ toJson . }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
            - weight: 100
              podAffinityTerm: {topologyKey: {{ . }}, labelSelector: {{ $members }}}
            {{- end }}
        {{- end }}
      initContainers:
        {{- range .Values.extraInitContainers }}
        - {{ toJson . }}
        {{- end }}
        {{- with $plan.keyCopier }}
        - {{ toJson . }}
        {{- end }}
        # With appendonly, Redis ignores its snapshot, and would start empty or from an old AOF. If the snapshot has the
        # newer data, this container makes a copy of it the AOF. That works because an AOF may begin with an RDB file.
        - name: aof-from-snapshot
          {{- include "azimuth.ownImage" . | nindent 10 }}
          workingDir: /data
          command: [sh, -ec]
          args:
            {{- if $plan.appendonly }}
            - |
              {{- .Files.Get "aof-from-snapshot.sh" | replace "$" "$$" | replace "\n\n" "\n" | trim | nindent 14 }}
            - aof-from-snapshot
            - /var/lib/azimuth
            {{- range list "dir=/data" "dbfilename=dump.rdb" "appendfilename=appendonly.aof" "appenddirname=appendonlydir" "aof-load-truncated=yes" }}
            - {{ get $options (splitList "=" . | first) | default (splitList "=" . | last) | quote }}
            {{- end }}
            {{- else if $plan.whyNoAof }}
            {{- /* Nobody has asked for the AOF to end, so Redis must not fall back to an older snapshot. */}}
            - |
              newer=$$([ ! -e dump.rdb ] || echo -newer dump.rdb)
              if [ -e aof-in-use ] && find . -maxdepth 2 -name '*.aof' ! -path './outdated-aof/*' $$newer | grep -q .; then
                echo "the AOF has writes that the snapshot lacks: set redis.appendonly to true, or to false to lose them"
                exit 1
              fi
              rm -f aof-in-use
            {{- else }}
            - rm -f aof-in-use
            {{- end }}
          {{- with .Values.extraEnv }}
          env: {{ toJson . }}
          {{- end }}
          resources: {requests: {cpu: 50m, memory: 32Mi}, limits: {memory: 128Mi}}
          {{- include "azimuth.container" . | nindent 10 }}
          volumeMounts:
            - {name: redis-data, mountPath: /data}
            - {name: azimuth-data, mountPath: /var/lib/azimuth}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
        # As a native sidecar, Redis starts before azimuth and stops after it, so that a primary can hand over first.
        # Redis has no probe, since loading its data may take long and azimuth watches it. Each word is a separate argument,
        # because Redis 6 requires that.
        - name: redis
          {{- include "azimuth.redisImage" . | nindent 10 }}
          restartPolicy: Always
          args: [
            --bind, 127.0.0.1,
            --min-replicas-to-write, "999999",    # no writes until azimuth allows them
            --save, "60", "1",
            {{- if $plan.appendonly }}
            --appendonly, "yes",
            {{- end }}
            --dir, /data,
            --lazyfree-lazy-expire, "yes",
            --lazyfree-lazy-server-del, "yes", --lazyfree-lazy-user-del, "yes",
            {{- if $maxmemory }}
            --maxmemory, "{{ $maxmemory }}",
            {{- end }}
            {{- if int64 $plan.replicaBuffer }}
            --client-output-buffer-limit, replica, "{{ $plan.replicaBuffer }}", "0", "0",
            {{- end }}
            {{- if $plan.logins }}
            --requirepass, $(PASSWORD),
            {{- end }}
            {{- range .Values.redis.args }}
            {{ include "azimuth.text" . | quote }},
            {{- end }}
          ]
          {{- if or $plan.logins .Values.extraEnv }}
          env:
            {{- with $plan.logins }}
            - {name: PASSWORD, valueFrom: {secretKeyRef: {name: {{ quote (first .).secret }}, key: {{ quote (first .).key }}}}}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          {{- end }}
          {{- include "azimuth.resources" .Values.redis.resources | nindent 10 }}
          {{- include "azimuth.container" . | nindent 10 }}
          volumeMounts:
            - {name: redis-data, mountPath: /data}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      containers:
        - name: azimuth
          {{- include "azimuth.ownImage" . | nindent 10 }}
          args:
            {{- include "azimuth.nodeArguments" . | nindent 12 }}
            {{- range $settings }}
            - {{ print "--set=" . | quote }}
            {{- end }}
          env:
            {{- include "azimuth.nodeVariables" . | nindent 12 }}
            # The cluster takes this durability when it is founded, and whenever this value changes.
            - {name: AZIMUTH_INITIAL_DURABILITY, value: {{ .Values.durability | default "async" }}}
            {{- if (.Values.admin).existingSecret }}
            - {name: AZIMUTH_ADMIN_PASSWORD, valueFrom: {secretKeyRef: {{ include "azimuth.adminSecret" . }}}}
            {{- end }}
            {{- with and $sentinel.enabled $sentinel.existingSecret }}
            - name: SENTINEL_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: {{ $sentinel.existingSecretPasswordKey | default "password" | quote }}}}
            {{- end }}
            {{- /*
            Kubernetes expands $(NAME) only for variables that are defined earlier. So extraEnv comes before AZIMUTH_SET,
            whose settings may use those variables. From the first entry that replaces or extends AZIMUTH_SET on, the entries
            come after it.
            */}}
            {{- $late := list }}
            {{- range .Values.extraEnv }}
            {{- if or $late (contains "AZIMUTH_SET" (toJson .)) }}{{ $late = append $late . }}{{ else }}
            - {{ toJson . }}
            {{- end }}
            {{- end }}
            # The first two settings are not arguments, because an older image would refuse them there. The others repeat the
            # arguments, so that `kubectl exec ... azimuth doctor` sees them too.
            - name: AZIMUTH_SET
              value: |
                cluster.stateful_set={{ $name }}
                cluster.users_dir=/run/users
                node.id=$(POD_NAME)
                peer.advertise={{ include "azimuth.podHost" . }}:7380
                {{- range $settings }}
                {{- if not (contains "\n" .) }}
                {{ . }}
                {{- end }}
                {{- end }}
            {{- range $late }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: clients, containerPort: 6380}
            - {name: links, containerPort: 7380}
            - {name: gossip, containerPort: 7380, protocol: UDP}
            - {name: admin, containerPort: 9380}
            {{- if $sentinel.enabled }}
            - {name: sentinel, containerPort: 26379}
            {{- end }}
          # The pod is ready when its Redis is the primary or a synced replica. Evictions and rolling updates wait for that.
          readinessProbe:
            httpGet: {path: /readyz/synced, port: admin}
            {{- mergeOverwrite (dict "periodSeconds" 1 "failureThreshold" 5) (.Values.readinessProbe | default dict) | toYaml | nindent 12 }}
          # /healthz asks only azimuth: a slow or dead Redis, or a missing primary, restarts nothing.
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            {{- mergeOverwrite (dict "periodSeconds" 5 "timeoutSeconds" 5 "failureThreshold" 3) (.Values.livenessProbe | default dict) | toYaml | nindent 12 }}
          lifecycle:
            preStop:
              # The pause gives the Service time to stop sending new clients to this pod.
              exec: {command: ["sleep", "5"]}
          {{- include "azimuth.resources" .Values.resources | nindent 10 }}
          {{- include "azimuth.container" . | nindent 10 }}
          volumeMounts:
            - {name: settings, mountPath: /etc/azimuth, readOnly: true}
            - {name: key, mountPath: /run/azimuth, readOnly: true}
            - {name: users, mountPath: /run/users, readOnly: true}
            {{- if $tls.enabled }}
            - {name: tls, mountPath: /run/tls, readOnly: true}
            {{- end }}
            - {name: azimuth-data, mountPath: /var/lib/azimuth}
            # After a crash, azimuth finds the unreplicated writes in Redis's AOF, by the path that Redis names.
            - {name: redis-data, mountPath: /data, readOnly: true}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
        {{- range .Values.extraContainers }}
        - {{ toJson . }}
        {{- end }}
      volumes:
        - {name: settings, configMap: {name: {{ $name }}-cluster}}
        {{- if $plan.keyCopier }}
        - {name: secret, secret: {secretName: {{ quote $plan.keySecret }}}}
        - {name: key, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
        {{- else }}
        - {name: key, secret: {secretName: {{ quote $plan.keySecret }}}}
        {{- end }}
        - name: users
          projected:
            sources: {{- if not (or $plan.logins $plan.connected) }} []{{ end }}
              {{- if and $plan.connected (not $plan.logins) }}
              - configMap: {name: {{ $name }}-cluster, items: [{key: open.rules, path: default.rules}], optional: true}
              {{- end }}
              {{- range $plan.logins }}
              - secret:
                  name: {{ quote .secret }}
                  items: [{key: {{ quote .key }}, path: {{ .user }}.password}]
              - secret:
                  name: {{ quote .secret }}
                  items: [{key: {{ print "previous-" .key | quote }}, path: {{ .user }}.previous-password}]
                  optional: true
              {{- if .permissions }}
              - configMap:
                  name: {{ $name }}-cluster
                  items: [{key: {{ .rulesKey }}, path: {{ .user }}.rules}]
                  # Removing a user deletes this key from the ConfigMap while the old pods still mount it.
                  optional: true
              {{- end }}
              {{- end }}
        {{- if $tls.enabled }}
        - {name: tls, secret: {secretName: {{ $tls.existingSecret | default (print $name "-tls") | quote }}, defaultMode: 0440}}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    {{- range $claim, $wanted := $plan.claims }}
    - metadata: {name: {{ $claim }}}
      spec: {{- include "azimuth.claim" $wanted | nindent 8 }}
    {{- end }}
