# Prometheus with tocsin as its sidecar: the containers of a pod share 127.0.0.1, so Prometheus pushes to
# 127.0.0.1:9095 and tocsin delivers to the Alertmanagers that it finds by DNS. Prometheus sends to them itself as well, for
# the case that tocsin is down: an Alertmanager takes an alert that it hears of twice for one.
#
# For the Prometheus operator see prometheus-operator.yml, for its chart kube-prometheus-stack.values.yml.

apiVersion: v1
kind: ConfigMap
metadata:
  name: prometheus
data:
  # ConfigMaps are mounted as a whole, never with subPath: only then does a change arrive in the pod.
  prometheus.yml: |
    global:
      evaluation_interval: 15s
      external_labels:
        cluster: example
        replica: ${POD_NAME}
    alerting:
      alert_relabel_configs:
        - regex: replica
          action: labeldrop
      alertmanagers:
        - static_configs:
            - targets: ["127.0.0.1:9095"]
        - dns_sd_configs:
            - names: [_web._tcp.alertmanager-operated.monitoring.svc.cluster.local]
    scrape_configs:
      - job_name: tocsin
        static_configs:
          - targets: ["127.0.0.1:9095"]
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: tocsin
data:
  prometheus.yml: |
    alerting:
      alertmanagers:
        - dns_sd_configs:
            - names: [_web._tcp.alertmanager-operated.monitoring.svc.cluster.local]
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
          volumeMounts:
            - name: prometheus-config
              mountPath: /etc/prometheus
            - name: prometheus-data
              mountPath: /prometheus

        - name: tocsin
          # Your own image: packaging/Dockerfile.
          image: registry.example.org/tocsin:0.2.0
          args:
            - --config.file=/etc/tocsin/prometheus.yml
            - --storage.path=/var/lib/tocsin
            - --web.listen-address=127.0.0.1:9095
            # Rule engines in other containers of the pod mount this directory.
            - --web.listen-address=unix:/run/tocsin/tocsin.sock
          # The kubelet cannot reach 127.0.0.1 of the pod.
          livenessProbe:
            exec:
              command: [/usr/bin/tocsin, queues]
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
          configMap:
            name: tocsin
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
