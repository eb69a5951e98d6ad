# Prometheus for a Draft platform on this machine. docs/guide/monitoring.md explains it,
# and has the changes for three nodes, TLS and access rules.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: draft # the rules and the dashboard expect this name
    # Blueprint's nodes are named here, so that they are watched also while none of them answers.
    static_configs:
      - targets: ["127.0.0.1:2321"]
        labels: {service: blueprint}
    # Everything else comes from its register. Give one entry for each node.
    http_sd_configs:
      - url: http://127.0.0.1:2321/prometheus/targets
        refresh_interval: 15s
