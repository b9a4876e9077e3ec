# Additions to your values for the kube-prometheus-stack chart: tocsin in each Prometheus pod.
#
# Do not pass this file to Helm: its lists would replace yours. Append them to your own values, by hand or with the Go yq:
#
#   yq '. *+ load("kube-prometheus-stack.values.yml")' my-values.yml >values-with-tocsin.yml
#
# Prometheus sends to the chart's Alertmanagers and to tocsin. Alertmanager deduplicates the two copies. If no Alertmanager
# accepts or delivers a critical alert, tocsin pages for it.
#
# First set the image, the receiver, --cluster.label and the name of the data volume. The last two are written for a release
# and a namespace called monitoring. Your own values need prometheus.prometheusSpec.storageSpec, or the volume is an emptyDir.
#
# Also install the alert rules and the dashboard. With tocsin in Prometheus's list of Alertmanagers, the chart's
# PrometheusErrorSendingAlertsToAnyAlertmanager and PrometheusNotConnectedToAlertmanagers cannot fire.
#
#   ./kubernetes-monitoring.sh release=YOUR-RELEASE | kubectl apply -n YOUR-NAMESPACE -f -

alertmanager:
  alertmanagerSpec:
    # --delivery.confirm reads the cluster port, which a single replica does not open otherwise.
    forceEnableClusterMode: true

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
        image: registry.example.org/tocsin:0.3.0
        args:
          - --config.file=/etc/tocsin/prometheus.yml
          - --config.file=/etc/tocsin/alertmanager.yml
          - --storage.path=/data
          - --alerts.timeout-grace=15m
          - --delivery.confirm
          # The same as your Alertmanagers' flag. The operator sets it to NAMESPACE/NAME of the Alertmanager resource.
          - --cluster.label=monitoring/monitoring-kube-prometheus-alertmanager
          # Links in notifications work through `kubectl port-forward POD 9095`.
          - --web.external-url=http://localhost:9095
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
          # Prometheus's data volume. With a wrong name, the pod cannot be created.
          - name: prometheus-monitoring-kube-prometheus-prometheus-db
            subPath: tocsin
            mountPath: /data

    volumes:
      - name: tocsin-config
        secret:
          secretName: tocsin

extraManifests:
  - apiVersion: v1
    kind: Secret
    metadata:
      name: tocsin
      namespace: '{{ include "kube-prometheus-stack.namespace" . }}'
    stringData:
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
      # The fallback: who is paged when no Alertmanager is reachable, or none delivers. Replace the receiver with yours.
      # Helm renders this text as a template, so escape any notification templates in it.
      alertmanager.yml: |
        route:
          receiver: ignore
          group_by: [alertname, namespace]
          routes:
            - matchers: [severity="critical"]
              receiver: on-call
        receivers:
          - name: ignore
          - name: on-call
            webhook_configs:
              - url: http://hooks.example.org/on-call
