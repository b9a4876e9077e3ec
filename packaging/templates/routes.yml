# Local routes, in the format of alertmanager.yml. They apply once tocsin.yml sets delivery.local-routes.
route:
  receiver: local
  group_by: [alertname]
  routes:
    - {matchers: [severity!=critical], receiver: discard}
receivers:
  - {name: local, webhook_configs: [{url: "http://hooks.example.org/local"}]}
  - {name: discard}
