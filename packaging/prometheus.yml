# The Alertmanagers that tocsin forwards to, in the format of prometheus.yml. tocsin reloads this file when it changes.
# /usr/share/doc/tocsin/prometheus.yml.example is a complete, commented example.

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["127.0.0.1:9093"]
