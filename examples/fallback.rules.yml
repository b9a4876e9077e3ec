# Alert rules that start tocsin's fallback when the Alertmanagers accept alerts but cannot deliver them.
# docs/backup/other-setups.md has the --delivery.fallback-on flags that go with them.
#
# The instances of the scrape job "alertmanager" count as one cluster. Replace that name if yours differs.

groups:
  - name: tocsin-fallback
    rules:
      # A failing chat integration does not start the fallback; adjust the regex if you page through one. Instances that
      # send nothing are ignored, because their peers send for them.
      - alert: AlertmanagerClusterFailedToSendAlerts
        expr: |
          min by (job, integration) (
            sum without (reason) (rate(alertmanager_notifications_failed_total{job="alertmanager", integration!~"discord|mattermost|msteams|msteamsv2|rocketchat|slack|telegram|webex|wechat"}[15m]))
              / (rate(alertmanager_notifications_total{job="alertmanager"}[15m]) > 0)
          ) > 0.01
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.integration }} notifications are failing in all of {{ $labels.job }}"
          description: "Every instance that sends them has a failure rate of at least {{ $value | humanizePercentage }}."
          runbook: docs/runbooks.md#alertmanagerclusterfailedtosendalerts

      - alert: AlertmanagerClusterCrashlooping
        expr: |
          sum by (job) (changes(process_start_time_seconds{job="alertmanager"}[10m]) > bool 4)
            / count by (job) (up{job="alertmanager"})
            >= 0.5
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of {{ $labels.job }} keeps restarting"
          description: "These instances have started at least five times in 10m."
          runbook: docs/runbooks.md#alertmanagerclustercrashlooping
