# Tests of fallback.rules.yml: promtool test rules fallback.rules.test.yml

rule_files:
  - fallback.rules.yml

evaluation_interval: 1m

tests:
  - name: the pager and the chat fail at the Alertmanager, while tocsin's notifications succeed
    interval: 1m
    input_series:
      - series: alertmanager_notifications_total{job="alertmanager", instance="a", integration="pagerduty"}
        values: 0+1x30
      - series: alertmanager_notifications_failed_total{job="alertmanager", instance="a", integration="pagerduty", reason="clientError"}
        values: 0+1x30
      - series: alertmanager_notifications_total{job="alertmanager", instance="a", integration="slack"}
        values: 0+1x30
      - series: alertmanager_notifications_failed_total{job="alertmanager", instance="a", integration="slack", reason="clientError"}
        values: 0+1x30
      - series: alertmanager_notifications_total{job="tocsin", instance="t", integration="pagerduty"}
        values: 0+1x30
      - series: alertmanager_notifications_failed_total{job="tocsin", instance="t", integration="pagerduty", reason="clientError"}
        values: 0x30
    alert_rule_test:
      - { eval_time: 4m, alertname: AlertmanagerClusterFailedToSendAlerts }
      - eval_time: 20m
        alertname: AlertmanagerClusterFailedToSendAlerts
        exp_alerts:
          - exp_labels: { severity: critical, job: alertmanager, integration: pagerduty }
            exp_annotations:
              summary: "pagerduty notifications are failing in all of alertmanager"
              description: "Every instance that sends them has a failure rate of at least 100%."
              runbook: docs/runbooks.md#alertmanagerclusterfailedtosendalerts

  - name: the only Alertmanager keeps restarting
    interval: 1m
    input_series:
      - series: up{job="alertmanager", instance="a"}
        values: 1x30
      - series: process_start_time_seconds{job="alertmanager", instance="a"}
        values: 100+60x30
    alert_rule_test:
      - { eval_time: 4m, alertname: AlertmanagerClusterCrashlooping }
      - eval_time: 20m
        alertname: AlertmanagerClusterCrashlooping
        exp_alerts:
          - exp_labels: { severity: critical, job: alertmanager }
            exp_annotations:
              summary: "100% of alertmanager keeps restarting"
              description: "These instances have started at least five times in 10m."
              runbook: docs/runbooks.md#alertmanagerclustercrashlooping
