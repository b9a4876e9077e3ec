# Settings that Alertmanager would reject in an alertmanager.yml. Pass this file with another
# --config.file. It expects a receiver called oncall, as in the alertmanager.yml beside it.

# Like `receivers`. They use the `global` and `templates` of alertmanager.yml.
extra_receivers:
  - name: backup
    webhook_configs: [{preset: ntfy, url: "https://ntfy.example.org/backup"}]
  - name: lead
    webhook_configs: [{preset: ntfy, url: "https://ntfy.example.org/lead"}]

# See docs/replacing-alertmanager/README.md.
escalations:
  # The on-call receiver is down, or its token has expired.
  - from: [oncall]
    to: backup
    when: undelivered
    after: 2m
  # The page arrived, but the on-call engineer has not acknowledged it.
  - from: [oncall]
    to: lead
    when: unacknowledged
    after: 15m
    matchers: ['severity="critical"']

# Raises ExpectedAlertMissing if no matching alert arrives in time. See docs/scripts.md.
expected_alerts:
  - name: prometheus-eu
    matchers: ['alertname="Watchdog"', 'cluster="eu1"']
    within: 12m
    labels: {team: sre}

# Sends a real test notification on a schedule, which can page. See docs/reference/receivers.md.
# receiver_tests:
#   - receiver: backup
#     every: 1w
