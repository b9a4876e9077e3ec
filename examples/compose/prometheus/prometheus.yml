global:
  scrape_interval: 15s
  evaluation_interval: 15s

# Copy examples/tocsin.rules.yml into this directory to monitor tocsin too.
rule_files: ["*rules.yml"]

alerting:
  alertmanagers:
    - static_configs: [{targets: ["alertmanager:9093"]}]
    - static_configs: [{targets: ["tocsin:9095"]}]
      timeout: 2s

scrape_configs:
  - job_name: alertmanager
    static_configs: [{targets: ["alertmanager:9093"]}]
  - job_name: tocsin
    static_configs: [{targets: ["tocsin:9095"]}]
