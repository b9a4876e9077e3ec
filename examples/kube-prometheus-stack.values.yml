# Additions to your values for the kube-prometheus-stack chart: tocsin in each Prometheus pod.
#
# Do not pass this file to Helm: its lists would replace yours. Append them to your own values, by hand or with the Go yq:
#
#   yq '. *+ load("kube-prometheus-stack.values.yml")' my-values.yml >values-with-tocsin.yml
#
# Prometheus sends to the chart's Alertmanagers and to tocsin. Alertmanager deduplicates the two copies.
#
# Also install the alert rules and the dashboard. With tocsin in Prometheus's list of Alertmanagers, the chart's
# PrometheusErrorSendingAlertsToAnyAlertmanager and PrometheusNotConnectedToAlertmanagers cannot fire.
#
#   ./kubernetes-monitoring.sh release=YOUR-RELEASE | kubectl apply -n YOUR-NAMESPACE -f -

prometheus:
  prometheusSpec:
    # The containers of a pod share 127.0.0.1. Prometheus has already added external labels and relabeled the alerts.
    additionalAlertManagerConfigs:
      - static_configs:
          - targets: ["127.0.0.1:9095"]

    additionalScrapeConfigs:
      - job_name: tocsin
        static_configs:
          - targets: ["127.0.0.1:9095"]
            # Every replica has the same address. The operator's config reloader expands POD_NAME.
            labels:
              instance: $(POD_NAME)
              pod: $(POD_NAME)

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
        configMap:
          name: tocsin
      # Survives container restarts only. To outlive the pod, mount Prometheus's data volume with a subPath instead.
      - name: tocsin-data
        emptyDir:
          sizeLimit: 4Gi

extraManifests:
  - apiVersion: v1
    kind: ConfigMap
    metadata:
      name: tocsin
      namespace: '{{ include "kube-prometheus-stack.namespace" . }}'
    data:
      # The Alertmanagers that the chart gives Prometheus. If you set alertingEndpoints, list those instead.
      prometheus.yml: |
        alerting:
          alertmanagers:
            - path_prefix: "{{ .Values.alertmanager.alertmanagerSpec.routePrefix }}"
              kubernetes_sd_configs:
                - role: endpointslice
                  namespaces:
                    own_namespace: true
              relabel_configs:
                - source_labels: [__meta_kubernetes_service_name, __meta_kubernetes_endpointslice_port_name]
                  regex: {{ include "kube-prometheus-stack.fullname" . }}-alertmanager;{{ .Values.alertmanager.alertmanagerSpec.portName }}
                  action: keep
