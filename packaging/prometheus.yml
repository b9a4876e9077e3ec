# The Alertmanagers that tocsin forwards to, in the format of prometheus.yml. tocsin reloads this file when it changes.
# For a complete example, see prometheus.yml.example in the source, or in /usr/share/doc/tocsin if you installed a package.

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["127.0.0.1:9093"]
