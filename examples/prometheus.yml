# Configuration for a Prometheus that has tocsin as its sidecar.

global:
  scrape_interval: 15s
  evaluation_interval: 15s
  # Set external_labels and alert_relabel_configs here, not in tocsin's file, so that both copies of an alert have the
  # same labels.

rule_files:
  # Alert rules for tocsin itself. Add your own rule files.
  - tocsin.rules.yml
  # If tocsin replaces Alertmanager, add alertmanager.rules.yml too.

alerting:
  alertmanagers:
    # Keep every Alertmanager in the list, so that you are paged while tocsin is down. Alertmanager deduplicates the two copies.
    - static_configs:
        - targets: ["alertmanager-0:9093", "alertmanager-1:9093"]
    - static_configs:
        - targets: ["127.0.0.1:9095"]
      timeout: 2s # so that a hung tocsin does not hold up Prometheus

scrape_configs:
  - job_name: prometheus
    static_configs:
      - targets: ["127.0.0.1:9090"]

  - job_name: tocsin
    static_configs:
      - targets: ["127.0.0.1:9095"]
