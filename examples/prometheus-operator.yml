# tocsin in each pod of a Prometheus that the operator runs. Add `additionalAlertManagerConfigs`, `additionalScrapeConfigs`,
# `containers` and `volumes` to your own resource, and keep its `alerting`. If it already sets one of the first two, append
# to the Secret that it names instead.
#
# Prometheus sends to the Alertmanagers and to tocsin. Alertmanager deduplicates the two copies.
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
  scrape.yml: |
    - job_name: tocsin
      static_configs:
        - targets: ["127.0.0.1:9095"]
          # Every replica has the same address. The operator's config reloader expands POD_NAME.
          labels:
            instance: $(POD_NAME)
            pod: $(POD_NAME)
  # For tocsin: the same namespace, service, port and path prefix as in `alerting` below. Prometheus's service account
  # must be allowed to list and watch endpointslices, services and pods there.
  prometheus.yml: |
    alerting:
      alertmanagers:
        - path_prefix: /
          kubernetes_sd_configs:
            - role: endpointslice
              namespaces:
                names: [monitoring]
          relabel_configs:
            - source_labels: [__meta_kubernetes_service_name, __meta_kubernetes_endpointslice_port_name]
              regex: alertmanager-operated;web
              action: keep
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
      image: registry.example.org/tocsin:0.2.0
      args:
        - --config.file=/etc/tocsin/prometheus.yml
        - --storage.path=/data
        - --alerts.timeout-grace=15m
        - --web.listen-address=127.0.0.1:9095
      # The kubelet cannot reach the pod's 127.0.0.1. There is no readiness probe, but the pod is unready while
      # any container, including this one, is not running.
      livenessProbe:
        exec:
          command: [/usr/bin/tocsin, queues]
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
        - name: tocsin-data
          mountPath: /data
  volumes:
    - name: tocsin-config
      secret:
        secretName: tocsin
        items:
          - key: prometheus.yml
            path: prometheus.yml
    # Survives container restarts only. To outlive the pod, mount Prometheus's data volume with a subPath instead.
    - name: tocsin-data
      emptyDir:
        sizeLimit: 4Gi
