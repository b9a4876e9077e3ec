# Prometheus with tocsin as its sidecar. Prometheus sends to 127.0.0.1:9095 and to the Alertmanagers. tocsin forwards to
# the same Alertmanagers, which deduplicate the two copies. If none delivers a page, tocsin pages the backup.
#
# First create the ConfigMap with tocsin's alert rules and your own:
#
#   kubectl create configmap tocsin-rules --from-file=tocsin.rules.yml --from-file=YOUR-RULES.yml
#
# For the Prometheus operator see prometheus-operator.yml, and for its chart kube-prometheus-stack.values.yml.

apiVersion: v1
kind: ConfigMap
metadata:
  name: prometheus
data:
  # Mount ConfigMaps and Secrets as directories. With subPath, changes never reach the pod.
  prometheus.yml: |
    global:
      evaluation_interval: 15s
      external_labels:
        cluster: example
        replica: ${POD_NAME}
    rule_files:
      - /etc/tocsin-rules/*.yml
    alerting:
      alert_relabel_configs:
        # Every replica scrapes its sidecar at the same address, so alerts about tocsin need the pod's name.
        - source_labels: [job, replica]
          regex: tocsin;(.+)
          target_label: pod
        - regex: replica
          action: labeldrop
      alertmanagers:
        - static_configs:
            - targets: ["127.0.0.1:9095"]
          timeout: 2s # so that a hung tocsin does not hold up Prometheus
        - dns_sd_configs:
            - names: [alertmanager-operated.monitoring.svc.cluster.local]
              type: A # or AAAA, in an IPv6 cluster
              port: 9093
    scrape_configs:
      - job_name: tocsin
        static_configs:
          - targets: ["127.0.0.1:9095"]
---
apiVersion: v1
kind: Secret
metadata:
  name: tocsin
stringData:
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
apiVersion: v1
kind: Service
metadata:
  name: prometheus
spec:
  clusterIP: None
  selector:
    app: prometheus
  ports:
    - name: web
      port: 9090
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: prometheus
spec:
  serviceName: prometheus
  replicas: 2
  selector:
    matchLabels:
      app: prometheus
  template:
    metadata:
      labels:
        app: prometheus
    spec:
      # Time to drain the queues: longer than --alertmanager.drain-deadline.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        fsGroup: 65534
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: prometheus
          image: prom/prometheus:v3.14.0
          args:
            - --config.file=/etc/prometheus/prometheus.yml
            - --storage.tsdb.path=/prometheus
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          ports:
            - name: web
              containerPort: 9090
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: prometheus-config
              mountPath: /etc/prometheus
            - name: tocsin-rules
              mountPath: /etc/tocsin-rules
            - name: prometheus-data
              mountPath: /prometheus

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
            - --storage.path=/var/lib/tocsin
            # The same as your Alertmanagers' flag. Remove it if they have none.
            - --cluster.label=monitoring/main
            - --web.listen-address=127.0.0.1:9095
            # Rule engines in other containers of the pod mount this directory.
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
              cpu: 50m
              memory: 64Mi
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
              mountPath: /var/lib/tocsin
            - name: tocsin-socket
              mountPath: /run/tocsin
      volumes:
        - name: prometheus-config
          configMap:
            name: prometheus
        - name: tocsin-config
          secret:
            secretName: tocsin
        - name: tocsin-rules
          configMap:
            name: tocsin-rules
        - name: tocsin-socket
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: prometheus-data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 50Gi
    - metadata:
        name: tocsin-data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 4Gi
