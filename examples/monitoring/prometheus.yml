# Scrapes `azimuth dev --zones 3`. Give each cluster a job of its own, with a name that starts with "azimuth".
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: azimuth-dev
    # authorization: {credentials_file: /etc/prometheus/azimuth.password}  # if admin.password is set
    static_configs:
      - targets: ["127.0.0.1:9380", "127.0.0.1:9381", "127.0.0.1:9382"]
