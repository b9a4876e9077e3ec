# The routes and receivers of `tocsin demo`. The intervals are short so that results appear quickly.
# Typical values are group_wait: 30s and group_interval: 5m.

route:
  receiver: chat
  group_by: [alertname, service]
  group_wait: 1s
  group_interval: 2s
  repeat_interval: 4h
  routes:
    - matchers: [severity="critical"]
      receiver: pager

inhibit_rules:
  # While a node is down, mute the warnings about its pods.
  - source_matchers: [alertname="NodeDown"]
    target_matchers: [severity="warning"]
    equal: [node]

receivers:
  # Both are mocks. Replace them with your own slack_configs, pagerduty_configs and so on.
  - name: pager
    webhook_configs:
      - url: http://127.0.0.1:19093/pager
  - name: chat
    webhook_configs:
      - url: http://127.0.0.1:19093/chat
