# The Alertmanagers that tocsin forwards to. Name each one, and no load balancer. A change needs no reload.
- targets: ["127.0.0.1:9093"]
