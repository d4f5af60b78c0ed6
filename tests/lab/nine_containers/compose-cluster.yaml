# This is examples/docker/compose-cluster.yaml of release 0.2.0, with reworded comments. docker_cluster_test.py upgrades
# from it.
#
# It runs three zones on one machine, each with an azimuth and a redis-server. The cluster key must exist first. In that
# release the file was used like this:
#   AZIMUTH_KEY=/etc/azimuth/cluster.key docker compose -f examples/docker/compose-cluster.yaml up --build
#   redis-cli -p 6381 set greeting hello;  redis-cli -p 6382 get greeting

# Redis replicates through its azimuth's loopback ports, so the two share a network namespace. A third, idle container
# owns the namespace, so that Redis and azimuth can each restart alone.
x-zone: &zone
  image: redis:8.8
  entrypoint: ["sleep", "infinity"]
  init: true
  restart: unless-stopped

x-redis: &redis
  image: redis:8.8
  # --min-replicas-to-write makes Redis refuse writes until its azimuth allows them. --save makes Redis write a snapshot
  # on SIGTERM, which preserves the replication position that the cluster needs after a restart.
  command: ["redis-server", "--bind", "127.0.0.1", "--min-replicas-to-write", "999999", "--save", "60 1"]
  restart: unless-stopped
  stop_grace_period: 30s

x-azimuth: &azimuth
  build:
    context: ../..
    dockerfile: examples/docker/Dockerfile
  image: azimuth
  restart: unless-stopped
  read_only: true
  cap_drop: ["ALL"]
  security_opt: ["no-new-privileges:true"]
  ulimits:
    nofile: 20000
  # A stopping primary needs up to 5 s to hand over its role, and then up to 10 s to drain its clients
  # (limits.drain_timeout_ms).
  stop_grace_period: 20s

name: azimuth-cluster
services:
  zone-a:
    <<: *zone
    networks: {nodes: {ipv4_address: 172.31.80.11}}
    ports: ["127.0.0.1:6381:6380", "127.0.0.1:9381:9380"]
  redis-a:
    <<: *redis
    network_mode: "service:zone-a"
    depends_on: [zone-a]
    volumes: ["redis-a:/data"]
  azimuth-a:
    <<: *azimuth
    network_mode: "service:zone-a"
    # These dependencies also make Compose stop azimuth before Redis.
    depends_on: [zone-a, redis-a]
    command: ["run", "--config", "/etc/azimuth/cluster.toml", "--set", "node.id=a", "--set", "node.zone=a",
              "--set", "peer.advertise=172.31.80.11:7380"]
    volumes:
      - azimuth-a:/var/lib/azimuth
      - ./cluster.toml:/etc/azimuth/cluster.toml:ro
      - "${AZIMUTH_KEY:?the absolute path of a key file, see README.md}:/run/azimuth/cluster.key:ro"

  zone-b:
    <<: *zone
    networks: {nodes: {ipv4_address: 172.31.80.12}}
    ports: ["127.0.0.1:6382:6380", "127.0.0.1:9382:9380"]
  redis-b:
    <<: *redis
    network_mode: "service:zone-b"
    depends_on: [zone-b]
    volumes: ["redis-b:/data"]
  azimuth-b:
    <<: *azimuth
    network_mode: "service:zone-b"
    depends_on: [zone-b, redis-b]
    command: ["run", "--config", "/etc/azimuth/cluster.toml", "--set", "node.id=b", "--set", "node.zone=b",
              "--set", "peer.advertise=172.31.80.12:7380"]
    volumes:
      - azimuth-b:/var/lib/azimuth
      - ./cluster.toml:/etc/azimuth/cluster.toml:ro
      - "${AZIMUTH_KEY:?the absolute path of a key file, see README.md}:/run/azimuth/cluster.key:ro"

  zone-c:
    <<: *zone
    networks: {nodes: {ipv4_address: 172.31.80.13}}
    ports: ["127.0.0.1:6383:6380", "127.0.0.1:9383:9380"]
  redis-c:
    <<: *redis
    network_mode: "service:zone-c"
    depends_on: [zone-c]
    volumes: ["redis-c:/data"]
  azimuth-c:
    <<: *azimuth
    network_mode: "service:zone-c"
    depends_on: [zone-c, redis-c]
    command: ["run", "--config", "/etc/azimuth/cluster.toml", "--set", "node.id=c", "--set", "node.zone=c",
              "--set", "peer.advertise=172.31.80.13:7380"]
    volumes:
      - azimuth-c:/var/lib/azimuth
      - ./cluster.toml:/etc/azimuth/cluster.toml:ro
      - "${AZIMUTH_KEY:?the absolute path of a key file, see README.md}:/run/azimuth/cluster.key:ro"

networks:
  nodes:
    ipam:
      config:
        - subnet: 172.31.80.0/24

volumes:
  redis-a:
  redis-b:
  redis-c:
  azimuth-a:
  azimuth-b:
  azimuth-c:
