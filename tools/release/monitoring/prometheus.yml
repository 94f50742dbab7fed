# An example configuration of Prometheus for Millrace. The targets are those of "millrace local-cluster"; replace them by
# the http.listen addresses of your nodes, including those that are only controllers.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  # The alerts and the dashboard need this job name. For a second cluster, add targets with another cluster label.
  - job_name: millrace
    static_configs: &nodes
      - targets: [127.0.0.1:9644, 127.0.0.1:9645, 127.0.0.1:9646]
        labels: {cluster: main}
    # With http.ssl.enable=true:
    # scheme: https
    # tls_config: {ca_file: /etc/millrace/ca.pem}

  # Optional: offsets, sizes and lag by partition. That is 4 series for each replica, and 2 for each partition of each group.
  - job_name: millrace-partitions
    metrics_path: /metrics/partitions
    static_configs: *nodes
