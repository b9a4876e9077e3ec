# Additions to your values for the prometheus-community/prometheus chart: tocsin in Prometheus's pod. Append them to your own
# values as docs/kubernetes.md shows, because Helm would replace your lists.
#
# Set the image and --delivery.pagers, and create the Secret first. It holds the three files of docs/install.md:
#
#   kubectl create secret generic tocsin-fallback -n YOUR-NAMESPACE --from-file=fallback.yml --from-file=tocsin.yml --from-file=heartbeat.url

server:
  # WARNING: this list replaces the chart's own discovery of its Alertmanager. With tocsin alone, Alertmanager gets no alerts.
  alertmanagers:
    # The Alertmanagers in this namespace. Delete this entry if your values already set server.alertmanagers. Adjust it if
    # they set alertmanager.nameOverride or a path prefix, or if the namespace has another release's Alertmanager.
    - kubernetes_sd_configs:
        - role: pod
          namespaces: {own_namespace: true}
      relabel_configs:
        - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_number]
          regex: alertmanager;9093
          action: keep
    - static_configs:
        - targets: ["127.0.0.1:9095"]
      timeout: 2s # so that a hung tocsin does not hold up Prometheus

  sidecarContainers:
    tocsin:
      # Build it from packaging/Dockerfile.
      image: registry.example.org/tocsin:0.16.0
      args:
        - --prometheus.url=http://127.0.0.1:9090
        - --config.file=/etc/tocsin/fallback.yml
        # The integrations through which your Alertmanagers page, separated by commas.
        - --delivery.pagers=pagerduty
        - --config.file=/etc/tocsin/tocsin.yml
        - --heartbeat.url-file=/etc/tocsin/heartbeat.url
        - --storage.path=/data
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
        # Prometheus's data volume, unless server.persistentVolume.statefulSetNameOverride renames it.
        - name: storage-volume
          subPath: tocsin
          mountPath: /data

  extraVolumes:
    - name: tocsin-config
      secret:
        secretName: tocsin-fallback
    - name: tocsin-socket
      emptyDir: {}

scrapeConfigs:
  tocsin:
    static_configs:
      - targets: ["127.0.0.1:9095"]
