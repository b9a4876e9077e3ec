# Pushes one alert through the forwarder's Service. The guest has no cluster DNS, so the pod gets that name as an alias.
apiVersion: v1
kind: Pod
metadata: {name: sender}
spec:
  restartPolicy: Never
  hostAliases: [{ip: SERVICE_IP, hostnames: [tocsin-forwarder.default]}]
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: sender
      image: IMAGE
      args: [alert, add, ExportFailed, severity=critical, "--alertmanager.url=http://$(username):$(password)@tocsin-forwarder.default:9095"]
      envFrom: [{secretRef: {name: tocsin-forwarder}}]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
