route:
  receiver: nobody
  group_by: [alertname]
  routes:
    - matchers: [severity="critical"]
      receiver: oncall
    # An alert that only falls through to an empty receiver counts as a missed page.
    - matchers: [severity!="critical"]
      receiver: nobody
receivers:
  - name: nobody
  - name: oncall
    pagerduty_configs:
      - routing_key: YOUR-KEY
