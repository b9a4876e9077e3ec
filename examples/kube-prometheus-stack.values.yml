# Values for the chart kube-prometheus-stack: tocsin in each pod of Prometheus.
#
#   helm upgrade monitoring prometheus-community/kube-prometheus-stack --reuse-values -f kube-prometheus-stack.values.yml
#
# Prometheus goes on sending to the chart's Alertmanagers itself, and to tocsin as well: an Alertmanager takes an alert that
# it hears of twice for one, and what Prometheus could not deliver comes from tocsin.

prometheus:
  prometheusSpec:
    # A pair: while one pod is moved, the other goes on.
    replicas: 2

    # The containers of a pod share 127.0.0.1. The operator has put external labels on the alerts and relabelled them.
    additionalAlertManagerConfigs:
      - static_configs:
          - targets: ["127.0.0.1:9095"]

    additionalScrapeConfigs:
      - job_name: tocsin
        static_configs:
          - targets: ["127.0.0.1:9095"]

    containers:
      - name: tocsin
        # Your own image: packaging/Dockerfile.
        image: registry.example.org/tocsin:0.2.0
        args:
          - --config.file=/etc/tocsin/prometheus.yml
          - --storage.path=/data
          - --web.listen-address=127.0.0.1:9095
        # The kubelet cannot reach 127.0.0.1 of the pod. There is no probe of readiness: Prometheus is asked for its data
        # whatever tocsin does.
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
      # Survives the container, not the pod. For more, mount the volume of Prometheus's data with a subPath instead.
      - name: tocsin-data
        emptyDir:
          sizeLimit: 4Gi

extraManifests:
  - apiVersion: v1
    kind: ConfigMap
    metadata:
      name: tocsin
    data:
      # The chart's service account may look these up.
      prometheus.yml: |
        alerting:
          alertmanagers:
            - kubernetes_sd_configs:
                - role: endpointslice
                  namespaces:
                    own_namespace: true
              relabel_configs:
                - source_labels: [__meta_kubernetes_service_name, __meta_kubernetes_endpointslice_port_name]
                  regex: alertmanager-operated;(http-)?web
                  action: keep
