route:
  receiver: nobody
  group_by: [alertname]
  routes:
    - matchers: [severity="critical"]
      receiver: oncall
receivers:
  - name: nobody
  - name: oncall
    pagerduty_configs:
      - routing_key: YOUR-KEY
