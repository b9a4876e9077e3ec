# tocsin in each pod of a Prometheus that the operator runs: put `additionalAlertManagerConfigs`, `containers` and `volumes`
# into your own resource, whose `alerting` stays as it is. Prometheus then sends to the Alertmanagers itself, and to tocsin
# as well: an Alertmanager takes an alert that it hears of twice for one.

apiVersion: v1
kind: Secret
metadata:
  name: tocsin
stringData:
  # For Prometheus: the containers of a pod share 127.0.0.1.
  alertmanagers.yml: |
    - static_configs:
        - targets: ["127.0.0.1:9095"]
  # For tocsin. Prometheus's service account must be allowed to list and watch endpointslices, services and pods.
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
---
apiVersion: monitoring.coreos.com/v1
kind: Prometheus
metadata:
  name: main
spec:
  replicas: 2
  serviceAccountName: prometheus
  alerting:
    alertmanagers:
      - namespace: monitoring
        name: alertmanager-operated
        port: web
  additionalAlertManagerConfigs:
    name: tocsin
    key: alertmanagers.yml
  containers:
    - name: tocsin
      # Your own image: packaging/Dockerfile.
      image: registry.example.org/tocsin:0.2.0
      args:
        - --config.file=/etc/tocsin/prometheus.yml
        - --storage.path=/data
        - --web.listen-address=127.0.0.1:9095
      # The kubelet cannot reach 127.0.0.1 of the pod.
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
    # Survives the container, not the pod. For more, mount the volume of Prometheus's data with a subPath instead.
    - name: tocsin-data
      emptyDir:
        sizeLimit: 4Gi
