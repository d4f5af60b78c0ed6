# In front of a Redis Cluster or Valkey Cluster. All settings: ../../manual/proxy.md
resources: [../application]
components: [../container]
configMapGenerator:
  - name: azimuth-sidecar
    literals:
      - |
        azimuth.toml=
        [shards]
        nodes = ["redis-cluster:6379"]  # one Service is enough: azimuth finds all servers
        # [redis]
        # password_file = "/run/azimuth/password"    # from the Secret orders-auth
