# A cluster of three on one machine. Each container holds an azimuth and its redis-server. See ../manual/docker.md.
#   docker compose -f examples/docker/compose-cluster.yaml up -d --wait
#   redis-cli -p 6381 set greeting hello;  redis-cli -p 6382 get greeting

x-node: &node
  image: azimuth-member                 # built once, by redis-a
  pull_policy: never
  # Redis's options go here, as with the stock image.
  command: ["redis-server", "--appendonly", "yes"]
  configs: [{source: settings, target: /etc/azimuth/azimuth.toml}]
  secrets: [cluster.key]
  networks: [members]
  restart: unless-stopped
  read_only: true
  # What the entry point needs to hand the volumes to Redis's user. It then gives up root.
  cap_drop: ["ALL"]
  cap_add: ["CHOWN", "DAC_OVERRIDE", "SETGID", "SETUID"]
  security_opt: ["no-new-privileges:true"]
  ulimits:
    nofile: 20000
  # A primary hands over (5 s at most), clients drain (10 s at most), then Redis saves: 25 GB take 17 minutes at 25 MB/s.
  stop_grace_period: 20m

name: azimuth-cluster
services:
  redis-a:
    <<: *node
    build:
      context: ../..
      dockerfile: examples/docker/Dockerfile
      target: azimuth-redis
      args: {SERVER: "redis:8.8"}
    environment:
      AZIMUTH_PASSWORD:
      AZIMUTH_PROTECT_OPERATIONS: "true"  # with a password, a switchover and its like need the cluster key
      AZIMUTH_SET: |
        node.id=a
        node.zone=a
        peer.advertise=redis-a:7380
    ports: ["127.0.0.1:6381:6379", "127.0.0.1:9381:9380"]
    volumes: ["redis-a:/data", "azimuth-a:/var/lib/azimuth", "secrets:/run/azimuth"]
  redis-b:
    <<: *node
    environment:
      AZIMUTH_PASSWORD:
      AZIMUTH_PROTECT_OPERATIONS: "true"
      AZIMUTH_SET: |
        node.id=b
        node.zone=b
        peer.advertise=redis-b:7380
    ports: ["127.0.0.1:6382:6379", "127.0.0.1:9382:9380"]
    volumes: ["redis-b:/data", "azimuth-b:/var/lib/azimuth", "secrets:/run/azimuth"]
  redis-c:
    <<: *node
    environment:
      AZIMUTH_PASSWORD:
      AZIMUTH_PROTECT_OPERATIONS: "true"
      AZIMUTH_SET: |
        node.id=c
        node.zone=c
        peer.advertise=redis-c:7380
    ports: ["127.0.0.1:6383:6379", "127.0.0.1:9383:9380"]
    volumes: ["redis-c:/data", "azimuth-c:/var/lib/azimuth", "secrets:/run/azimuth"]

  # Release 0.2.0 had nine containers. These lines make `up` remove the six that would keep their ports and volumes.
  # A new installation does not need them.
  zone-a: &removed {image: azimuth-member, pull_policy: never, networks: [members], deploy: {replicas: 0}}
  zone-b: *removed
  zone-c: *removed
  azimuth-a: *removed
  azimuth-b: *removed
  azimuth-c: *removed

networks:
  members:

configs:
  settings: {file: ./cluster.toml}

secrets:
  # A key of your own, if you name one. Otherwise the first node makes one in the volume `secrets`.
  cluster.key: {file: "${AZIMUTH_KEY:-/dev/null}"}

volumes:
  redis-a:
  redis-b:
  redis-c:
  azimuth-a:
  azimuth-b:
  azimuth-c:
  secrets:
