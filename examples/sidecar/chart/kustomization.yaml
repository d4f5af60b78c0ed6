# In front of the chart: the release "orders", in the same namespace.
resources: [../application, network-policy.yaml]
components: [../container]
configMapGenerator:
  - name: azimuth-sidecar
    literals:
      - |
        azimuth.toml=
        [cluster]
        name = "orders"
        seeds = ["orders-seed-0:7380", "orders-seed-1:7380", "orders-seed-2:7380"]
        bootstrap_expect = 0
        key_file = "/run/azimuth/cluster.key"
patches:
  - target: {labelSelector: azimuth=sidecar}
    path: patch.yaml
