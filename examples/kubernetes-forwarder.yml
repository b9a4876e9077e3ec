# A forwarder that other pods push their alerts to. docs/kubernetes.md creates its Secret, and connects the senders.

apiVersion: v1
kind: ConfigMap
metadata:
  name: tocsin-forwarder
data:
  # The name must resolve to each Alertmanager, as that of a headless Service does.
  prometheus.yml: |
    alerting:
      alertmanagers:
        - dns_sd_configs:
            - names: [alertmanager-operated.monitoring.svc.cluster.local]
              type: A # or AAAA, in an IPv6 cluster
              port: 9093
  # Logs in the liveness probe, and the commands that you run in the pod.
  client.yml: |
    basic_auth: {username: sender, password_file: password}
---
apiVersion: v1
kind: Service
metadata:
  name: tocsin-forwarder
spec:
  selector:
    app: tocsin-forwarder
  ports:
    - name: web
      port: 9095
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tocsin-forwarder
spec:
  serviceName: tocsin-forwarder
  # A resolve must reach the tocsin that got the event.
  replicas: 1
  selector:
    matchLabels:
      app: tocsin-forwarder
  template:
    metadata:
      labels:
        app: tocsin-forwarder
    spec:
      automountServiceAccountToken: false
      # Time to drain the queues: longer than --alertmanager.drain-deadline.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: tocsin
          # Build it from packaging/Dockerfile.
          image: registry.example.org/tocsin:0.16.0
          args:
            - --config.file=/etc/tocsin/prometheus.yml
            - --heartbeat.url-file=/etc/tocsin/heartbeat.url
            - --web.config.file=/etc/tocsin/web.yml
            - --web.listen-address=:9095
            - --storage.path=/data
          env:
            - name: TOCSIN_HTTP_CONFIG_FILE
              value: /etc/tocsin/client.yml
          ports:
            - name: web
              containerPort: 9095
          # Both probes pass while Alertmanager is down. An HTTP probe would need the password.
          readinessProbe:
            tcpSocket:
              port: web
            periodSeconds: 2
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
            - name: config
              mountPath: /etc/tocsin
            - name: data
              mountPath: /data
      volumes:
        - name: config
          projected:
            sources:
              - configMap:
                  name: tocsin-forwarder
              - secret:
                  name: tocsin-forwarder
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 4Gi
