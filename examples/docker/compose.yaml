# azimuth in front of the official Redis image:
#   docker compose -f examples/docker/compose.yaml up --build
#   redis-cli -p 6380 set greeting hello
name: azimuth
services:
  redis:
    image: redis:8.8
    # No port is published: clients reach Redis through azimuth.
    command: ["redis-server", "--appendonly", "yes"]
    volumes:
      - redis-data:/data
    restart: unless-stopped
    healthcheck:
      test: ["CMD", "redis-cli", "ping"]
      interval: 5s
      timeout: 3s
      retries: 5
      start_period: 1h                  # for Redis to load; it ends with the first check that passes
    # Redis saves before it exits: 25 GB take 17 minutes at 25 MB/s.
    stop_grace_period: 20m

  azimuth:
    build:
      context: ../..
      dockerfile: examples/docker/Dockerfile
    image: azimuth
    # azimuth waits for its Redis by itself; the order only keeps the first log lines calm.
    depends_on:
      - redis
    ports:
      - "127.0.0.1:6380:6380"
      - "127.0.0.1:9380:9380"
    restart: unless-stopped
    read_only: true
    cap_drop: ["ALL"]
    security_opt: ["no-new-privileges:true"]
    tmpfs:
      - /var/lib/azimuth:uid=65532,gid=65532,mode=0750
    ulimits:
      nofile: 20000
    # Longer than limits.drain_timeout_ms (10 s), so that a drain is never cut short.
    stop_grace_period: 15s

volumes:
  redis-data:
