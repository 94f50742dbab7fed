# Prometheus for a cluster from "millrace security init". Put secure/ca.pem beside this file, and replace the targets by the
# http.listen addresses of all nodes, including those that are only controllers. Scrapes need no login.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  # The alerts and the dashboard need this job name. For a second cluster, add targets with another cluster label.
  - job_name: millrace
    <<: &nodes
      # Without http.ssl.enable=true, delete the next two lines.
      scheme: https
      tls_config: {ca_file: ca.pem}
      static_configs:
        - targets: [10.0.0.1:9644, 10.0.0.2:9644, 10.0.0.3:9644]
          labels: {cluster: main}

  # Optional: offsets, sizes and lag by partition. That is 4 series for each replica, and 2 for each partition of each group.
  - job_name: millrace-partitions
    metrics_path: /metrics/partitions
    <<: *nodes
