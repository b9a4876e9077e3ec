# The Alertmanagers for prometheus.yml.example, in Prometheus's file_sd format.

# `tocsin demo` and the README use this port. Alertmanager's default is 9093.
- targets: ["127.0.0.1:19093"]
  labels:
    zone: a

# A relabeling rule in prometheus.yml.example drops this target because of its maintenance label. Stop an
# Alertmanager before you give it that label, or it resolves incidents that still fire.
- targets: ["127.0.0.1:19193"]
  labels:
    zone: b
    maintenance: "yes"
