# Prometheus and Alertmanager, protected by tocsin. docs/install.md explains each step.
#
# Put your own keys and URLs in alertmanager/ and tocsin/, and run these commands here. The first `up` compiles tocsin.
#
#   chmod 700 .
#   docker compose up -d
#   docker compose exec tocsin /usr/bin/tocsin check --wait=2m

services:
  prometheus:
    image: prom/prometheus:v3.14.0
    hostname: prometheus
    restart: unless-stopped
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus:/etc/prometheus:ro
      - prometheus-data:/prometheus

  # tocsin reads the cluster port, 9094, over Compose's network. Do not publish it.
  alertmanager:
    image: prom/alertmanager:v0.33.1
    restart: unless-stopped
    command:
      - --config.file=/etc/alertmanager/alertmanager.yml
      - --storage.path=/alertmanager
    ports: ["127.0.0.1:9093:9093"]
    volumes:
      - ./alertmanager:/etc/alertmanager:ro
      - alertmanager-data:/alertmanager

  tocsin:
    image: tocsin
    pull_policy: never
    build:
      context: ../.. # the path of tocsin's checkout
      dockerfile: packaging/Dockerfile
    hostname: tocsin
    restart: unless-stopped
    stop_grace_period: 30s
    networks: [default] # the same as your Prometheus service
    command:
      - --prometheus.url=http://prometheus:9090
      - --config.file=/etc/tocsin/fallback.yml
      - --delivery.pagers=pagerduty
      - --config.file=/etc/tocsin/tocsin.yml
      - --heartbeat.url-file=/etc/tocsin/heartbeat.url
      - --storage.path=/data
      - --web.listen-address=:9095 # other containers cannot reach the default, 127.0.0.1
      - --web.external-url=http://localhost:9095
    healthcheck: # passes while tocsin responds, even if Alertmanager is down
      test: [CMD, /usr/bin/tocsin, queues]
    ports: ["127.0.0.1:9095:9095"]
    volumes:
      - ./tocsin:/etc/tocsin:ro
      - tocsin-data:/data

volumes:
  prometheus-data:
  alertmanager-data:
  tocsin-data:
