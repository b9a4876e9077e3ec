# Additions to your values for the kube-prometheus-stack chart, 87.3.0 or later: tocsin in each Prometheus pod.
#
# Do not pass this file to Helm: its lists would replace yours. Append them to your own values, by hand or with the Go yq:
#
#   yq '. *+ load("kube-prometheus-stack.values.yml")' my-values.yml >values-with-tocsin.yml
#
# Prometheus sends to the chart's Alertmanagers and to tocsin. Alertmanager deduplicates the two copies. If no Alertmanager
# delivers a page, tocsin pages the backup.
#
# Set the image and --delivery.pagers, and create the Secret first. It holds the three files of docs/install.md, and its
# backup needs another key or service than your Alertmanager uses:
#
#   kubectl create secret generic tocsin-fallback -n YOUR-NAMESPACE --from-file=fallback.yml --from-file=tocsin.yml --from-file=heartbeat.url
#
# These values do not change Alertmanager. If you applied those of tocsin 0.5.0 or earlier, first read
# CHANGELOG.md#upgrading-from-050.
#
# Your own values need prometheus.prometheusSpec.storageSpec, or the data volume is an emptyDir.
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
        timeout: 2s # so that a hung tocsin does not hold up Prometheus

    additionalScrapeConfigs:
      - job_name: tocsin
        static_configs:
          - targets: ["127.0.0.1:9095"]
            # Every replica has the same address. The operator's config reloader expands POD_NAME.
            labels:
              instance: $(POD_NAME)
              pod: $(POD_NAME)
              # The routes of an AlertmanagerConfig match only alerts of its namespace.
              namespace: '{{ include "kube-prometheus-stack.namespace" . }}'
              # Otherwise the operator lets only one shard scrape this address.
              __tmp_disable_sharding: "true"
              # Sharding by zone honors that label only for a target with a zone.
              __tmp_topology: any
              # Keep this check. An older chart leaves the templates in `containers` as they are. The API server then
              # rejects the StatefulSet, and the operator deletes it with every replica of Prometheus.
              __tmp_chart_check: |-
                {{- if and (semverCompare "<87.3.0-0" .Chart.Version) (contains ".Values" (toJson .Values.prometheus.prometheusSpec.containers)) }}
                {{- fail "tocsin's values need chart 87.3.0 or later. Upgrade the chart, or see Older charts in tocsin's docs/kubernetes.md." }}
                {{- end }}

    containers:
      - name: tocsin
        # Build it from packaging/Dockerfile.
        image: registry.example.org/tocsin:0.16.0
        args:
          - --prometheus.url=http://127.0.0.1:9090{{ .Values.prometheus.prometheusSpec.routePrefix }}
          - --config.file=/etc/tocsin/fallback.yml
          # The integrations through which your Alertmanagers page, separated by commas.
          - --delivery.pagers=pagerduty
          # Optional: also page for these alerts if Alertmanager routes them to no pager.
          # - --delivery.must-page=severity=critical
          - --config.file=/etc/tocsin/tocsin.yml
          - --heartbeat.url-file=/etc/tocsin/heartbeat.url
          - --storage.path=/data
          # The same as the operator gives your Alertmanagers.
          - --cluster.label={{ .Values.alertmanager.alertmanagerSpec.clusterLabel | default (printf "%s/%s" (include "kube-prometheus-stack-alertmanager.namespace" .) (include "kube-prometheus-stack.alertmanager.crname" .)) }}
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
          # Prometheus's data volume.
          - name: '{{ dig "volumeClaimTemplate" "metadata" "name" (printf "prometheus-%s-db" (include "kube-prometheus-stack.prometheus.crname" .)) (.Values.prometheus.prometheusSpec.storageSpec | default dict) }}'
            subPath: tocsin
            mountPath: /data

    volumes:
      - name: tocsin-config
        secret:
          secretName: tocsin-fallback
      - name: tocsin-socket
        emptyDir: {}
