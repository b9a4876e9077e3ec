# Routes and receivers for tocsin's own notifications, in Alertmanager's format. The README uses this file.

route:
  receiver: oncall
  group_by: [alertname]
  # Short, so that results appear quickly. The defaults are 30s and 5m.
  group_wait: 0s
  group_interval: 2s
  routes:
    - matchers: ['severity="ticket"']
      receiver: tickets

# Both lead to webhook_receiver.py. Replace them with your own pagerduty_configs, slack_configs and so on.
receivers:
  - name: oncall
    webhook_configs: [{url: "http://127.0.0.1:19099/"}]
  - name: tickets
    webhook_configs: [{url: "http://127.0.0.1:19099/"}]
