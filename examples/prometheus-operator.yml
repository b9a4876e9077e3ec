# tocsin in each pod of a Prometheus that the operator runs. Add `additionalAlertManagerConfigs`, `additionalScrapeConfigs`,
# `containers` and `volumes` to your own resource, and keep its `alerting` and `storage`. If it already sets one of the first
# two, append to the Secret that it names instead.
#
# Prometheus sends to the Alertmanagers and to tocsin. Alertmanager deduplicates the two copies. If no Alertmanager delivers
# a page, tocsin pages the backup. Alertmanager needs no change.
#
# Also install the alert rules and the dashboard, with a label that your `ruleSelector` matches:
#
#   ./kubernetes-monitoring.sh prometheus=main | kubectl apply -n monitoring -f -

apiVersion: v1
kind: Secret
metadata:
  name: tocsin
  namespace: monitoring
stringData:
  # For Prometheus: the containers of a pod share 127.0.0.1.
  alertmanagers.yml: |
    - static_configs:
        - targets: ["127.0.0.1:9095"]
      timeout: 2s # so that a hung tocsin does not hold up Prometheus
  scrape.yml: |
    - job_name: tocsin
      static_configs:
        - targets: ["127.0.0.1:9095"]
          # Every replica has the same address. The operator's config reloader expands POD_NAME.
          labels:
            instance: $(POD_NAME)
            pod: $(POD_NAME)
            # The routes of an AlertmanagerConfig match only alerts of its namespace.
            namespace: monitoring
            # Otherwise the operator lets only one shard scrape this address.
            __tmp_disable_sharding: "true"
            # Sharding by zone honors that label only for a target with a zone.
            __tmp_topology: any
  # The backup that tocsin pages when Alertmanager does not. Use another key or service than Alertmanager does.
  fallback.yml: |
    route:
      receiver: backup
      group_by: [alertname]
      group_interval: 1m
    receivers:
      - name: backup
        webhook_configs:
          - url: http://hooks.example.org/backup
  # Each replica sends the backup a real test page at its first startup, and then once a week.
  tocsin.yml: |
    receiver_tests:
      - {receiver: backup, every: 1w}
  # An external dead man's switch, which tocsin calls once a minute while it is PROTECTED.
  # Give it a period of 1m and a grace time of 14m.
  heartbeat.url: http://heartbeat.example.org/ping/TOKEN
---
apiVersion: monitoring.coreos.com/v1
kind: Prometheus
metadata:
  name: main
  namespace: monitoring
spec:
  replicas: 2
  serviceAccountName: prometheus
  ruleSelector:
    matchLabels:
      prometheus: main
  securityContext:
    runAsNonRoot: true
    runAsUser: 1000
    fsGroup: 2000
    seccompProfile:
      type: RuntimeDefault
  # tocsin keeps the backup's open incidents on this volume.
  storage:
    volumeClaimTemplate:
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 50Gi
  alerting:
    alertmanagers:
      - namespace: monitoring
        name: alertmanager-operated
        port: web
        pathPrefix: /
  additionalAlertManagerConfigs:
    name: tocsin
    key: alertmanagers.yml
  additionalScrapeConfigs:
    name: tocsin
    key: scrape.yml
  containers:
    - name: tocsin
      # Build it from packaging/Dockerfile.
      image: registry.example.org/tocsin:0.16.0
      args:
        - --prometheus.url=http://127.0.0.1:9090
        - --config.file=/etc/tocsin/fallback.yml
        # The integrations through which your Alertmanagers page, separated by commas.
        - --delivery.pagers=pagerduty
        # Optional: also page for these alerts if Alertmanager routes them to no pager.
        # - --delivery.must-page=severity=critical
        - --config.file=/etc/tocsin/tocsin.yml
        - --heartbeat.url-file=/etc/tocsin/heartbeat.url
        - --storage.path=/data
        # The same as your Alertmanagers' flag. The operator sets it to NAMESPACE/NAME of the Alertmanager resource.
        - --cluster.label=monitoring/main
        - --web.listen-address=127.0.0.1:9095
        - --web.listen-address=unix:/run/tocsin/tocsin.sock
      # The kubelet cannot reach the pod's 127.0.0.1, and in a sandbox or a user namespace that port may reject the probe.
      # There is no readiness probe, but the pod is unready while any container, including this one, is not running.
      livenessProbe:
        exec:
          command: [/usr/bin/tocsin, queues, --tocsin.url=unix:/run/tocsin/tocsin.sock]
        periodSeconds: 60
        timeoutSeconds: 15
      resources:
        requests:
          cpu: 20m
          memory: 32Mi
        limits:
          memory: 512Mi
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      volumeMounts:
        - name: tocsin-config
          mountPath: /etc/tocsin
        - name: tocsin-socket
          mountPath: /run/tocsin
        # Prometheus's data volume: prometheus-NAME-db, unless `volumeClaimTemplate` has a name.
        # WARNING: a wrong name takes Prometheus down. The API server rejects the StatefulSet, and the operator then
        # deletes it with every replica. Copy the name from a running pod, as docs/kubernetes.md shows.
        - name: prometheus-main-db
          subPath: tocsin
          mountPath: /data
  volumes:
    - name: tocsin-config
      secret:
        secretName: tocsin
    - name: tocsin-socket
      emptyDir: {}
