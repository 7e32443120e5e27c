global:
  scrape_interval: 15s
scrape_configs:
  - job_name: node
    static_configs:
      - targets: [db.example.com:9100]
  - job_name: sites
    metrics_path: /probe
    scrape_timeout: 5s
    params:
      module: [http_2xx]
    static_configs:
      - targets: [https://shop.example.com/, https://pay.example.com/]
        labels: {team: payments, severity: critical}
      - targets: [https://blog.example.com/]
        labels: {team: press}
    file_sd_configs:
      - files: [/etc/prometheus/sites/*.json]
    relabel_configs:
      - source_labels: [__address__]
        target_label: __param_target
      - source_labels: [__param_target]
        target_label: instance
      - target_label: __address__
        replacement: blackbox:9115
