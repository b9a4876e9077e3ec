# The backup that tocsin pages when Alertmanager does not. Use another key or service than Alertmanager does.
route: {receiver: backup, group_by: [alertname], group_interval: 1m}
receivers:
  - name: backup
    webhook_configs: # or any other integration
      - url: http://hooks.example.org/backup
