# In front of Sentinel. All settings: ../../manual/proxy.md
resources: [../application]
components: [../container]
configMapGenerator:
  - name: azimuth-sidecar
    literals:
      - |
        azimuth.toml=
        [follow]
        sentinels = ["redis:26379"]     # one Service is enough: azimuth finds all Sentinels and servers
        name = "mymaster"
        # [redis]
        # password_file = "/run/azimuth/password"    # from the Secret orders-auth
