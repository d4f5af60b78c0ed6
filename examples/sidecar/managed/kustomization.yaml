# In front of a managed service, with TLS and a password. All settings: ../../manual/proxy.md
#   kubectl create secret generic orders-auth --from-file=password --from-file=ca.crt
resources: [../application]
components: [../container]
configMapGenerator:
  - name: azimuth-sidecar
    literals:
      - |
        azimuth.toml=
        [follow]
        nodes = ["managed-redis:6379"]  # the name that leads to the primary
        [redis]
        tls = true
        tls_ca_file = "/run/azimuth/ca.crt"          # leave it out for a public CA
        password_file = "/run/azimuth/password"
        [cluster]
        hold_timeout_ms = 35000         # longer than the service's failover
