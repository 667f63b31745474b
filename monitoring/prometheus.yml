# Scrapes the three nodes that ./scripts/run starts. For other nodes, list their admin addresses
# (admin_addr). alerts.yml selects the job by its name.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: seshat
    # With TLS, the admin port serves HTTPS and needs no client certificate. Each node's certificate
    # must name the host of its target. Uncomment these lines:
    # scheme: https
    # tls_config:
    #   ca_file: /etc/seshat/tls/ca.crt
    static_configs:
      - targets: ["127.0.0.1:9090", "127.0.0.1:9091", "127.0.0.1:9092"]
