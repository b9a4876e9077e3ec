# promtool test rules tocsin.rules.test.yml

rule_files:
  - tocsin.rules.yml

evaluation_interval: 1m

tests:
  - name: only a tocsin that was set up to protect, and lacks more than a drill, is reported
    interval: 1m
    input_series:
      - series: 'tocsin_protected{job="tocsin", instance="a", expected="true"}'
        values: 0x20
      - series: 'tocsin_protected{job="tocsin", instance="b", expected="false"}'
        values: 0x20
      - series: 'tocsin_protected{job="tocsin", instance="renamed", expected="true"}'
        values: 0x20
      - series: 'tocsin_backup_untested{job="tocsin", instance="renamed"}'
        values: 1x20
    alert_rule_test:
      - eval_time: 14m
        alertname: TocsinNotProtected
      - eval_time: 15m
        alertname: TocsinNotProtected
        exp_alerts:
          - exp_labels: { job: tocsin, instance: a, expected: "true", severity: warning }
            exp_annotations:
              summary: "tocsin a may not page if Alertmanager does not"
              description: "Run `tocsin check` to see which link is broken."
              runbook: docs/runbooks.md#tocsinnotprotected

  - name: a lasting risk is reported with its reason
    interval: 1m
    input_series:
      - series: 'tocsin_pages_at_risk{job="tocsin", instance="a", reason="stale_pagers"}'
        values: 1x10
      - series: 'tocsin_pages_at_risk{job="tocsin", instance="a", reason="no_receiver"}'
        values: 1 1 0x8
    alert_rule_test:
      - eval_time: 5m
        alertname: TocsinPagesAtRisk
        exp_alerts:
          - exp_labels: { job: tocsin, instance: a, reason: stale_pagers, severity: warning }
            exp_annotations:
              summary: "tocsin a has found a way to lose a page: stale_pagers"
              description: "Run `tocsin check`, and read its warnings."
              runbook: docs/runbooks.md#tocsinpagesatrisk

  - name: a fallback from minute 3 to minute 12, whose page waits for a whole group_interval
    interval: 1m
    input_series:
      - series: 'tocsin_fallback_stranded_alerts{job="tocsin", instance="a"}'
        values: 0x2 4x9 0x5
      - series: 'tocsin_confirmation_alerts{job="tocsin", instance="a", state="overdue"}'
        values: 0x2 4x9 0x5
      - series: 'tocsin_fallback_unreached_alerts{job="tocsin", instance="a"}'
        values: 0x2 1x4 0x10
    alert_rule_test:
      - eval_time: 2m
        alertname: TocsinAlertsStranded
      - eval_time: 3m
        alertname: TocsinAlertsStranded
      - eval_time: 7m
        alertname: TocsinAlertsStranded
      - eval_time: 7m
        alertname: TocsinAlertsOverdue
      - eval_time: 13m
        alertname: TocsinAlertsStranded

  - name: the backup fails from minute 3 to minute 12, while another tocsin is healthy
    interval: 1m
    input_series:
      - series: 'tocsin_fallback_stranded_alerts{job="tocsin", instance="a"}'
        values: 0x2 4x15
      - series: 'tocsin_confirmation_alerts{job="tocsin", instance="a", state="misrouted"}'
        values: 0x2 4x15
      - series: 'tocsin_fallback_unreached_alerts{job="tocsin", instance="a"}'
        values: 0x2 1x9 0x5
      - series: 'tocsin_fallback_unreached_alerts{job="tocsin", instance="b"}'
        values: 0x18
    alert_rule_test:
      - eval_time: 10m
        alertname: TocsinAlertsStranded
        exp_alerts:
          - exp_labels: { job: tocsin, instance: a, severity: critical }
            exp_annotations:
              summary: "Neither an Alertmanager nor tocsin a has delivered a page"
              description: "4 firing alerts need the backup, and at least one has reached no one. Run `tocsin check` to see why."
              runbook: docs/runbooks.md#tocsinalertsstranded
      - eval_time: 10m
        alertname: TocsinAlertsOverdue
        exp_alerts:
          - exp_labels: { job: tocsin, instance: a, state: misrouted, severity: critical }
            exp_annotations:
              summary: "An Alertmanager has accepted alerts, and a page has reached no one"
              description: "4 alerts from tocsin a are misrouted. `tocsin history` names them and their receivers."
              runbook: docs/runbooks.md#tocsinalertsoverdue
      - eval_time: 13m
        alertname: TocsinAlertsStranded

  - name: an alert that resolved before an Alertmanager accepted it
    interval: 1m
    input_series:
      - series: 'tocsin_changes_total{job="tocsin", instance="a", outcome="unnoticed", reason=""}'
        values: 0x5 1x30
      - series: 'tocsin_changes_total{job="tocsin", instance="a", outcome="delivered", reason=""}'
        values: 0+10x35
    alert_rule_test:
      - eval_time: 4m
        alertname: TocsinAlertsUnnoticed
      - eval_time: 10m
        alertname: TocsinAlertsUnnoticed
        exp_alerts:
          - exp_labels:
              job: tocsin
              instance: a
              severity: warning
            exp_annotations:
              summary: "Alerts fired and resolved before they could be delivered"
              description: "tocsin a could not reach the Alertmanagers or a receiver while they fired. `tocsin history --failed` names them."
              runbook: docs/runbooks.md#tocsinalertsunnoticed
      - eval_time: 30m
        alertname: TocsinAlertsUnnoticed

  - name: unreadable journal files, until they are deleted
    interval: 1m
    input_series:
      - series: 'tocsin_storage_unreadable_files{job="tocsin", instance="a", store="journal"}'
        values: 0x4 2x10 0x10
      - series: 'tocsin_storage_unreadable_files{job="tocsin", instance="a", store="history"}'
        values: 0x26
    alert_rule_test:
      - eval_time: 4m
        alertname: TocsinStorageUnreadable
      - eval_time: 10m
        alertname: TocsinStorageUnreadable
        exp_alerts:
          - exp_labels:
              job: tocsin
              instance: a
              store: journal
              severity: warning
            exp_annotations:
              summary: "tocsin a cannot read part of its journal"
              description: "2 files are damaged or from a newer release, and tocsin runs without their data. /-/ready?verbose lists them. Run the release that wrote them, or delete them."
              runbook: docs/runbooks.md#tocsinstorageunreadable
      - eval_time: 20m
        alertname: TocsinStorageUnreadable

  - name: a receiver fails for ten minutes, and another rejects only resolves
    interval: 1m
    input_series:
      - series: 'tocsin_receiver_failing{job="tocsin", instance="a", receiver="oncall", integration="slack"}'
        values: 0 1x9 0x5
      - series: 'tocsin_receiver_failing{job="tocsin", instance="a", receiver="backup", integration="jira"}'
        values: 1x15
      - series: 'tocsin_receiver_rejects_resolves{job="tocsin", instance="a", receiver="backup", integration="jira"}'
        values: 1x15
    alert_rule_test:
      - eval_time: 5m
        alertname: TocsinReceiverFailing
      - eval_time: 7m
        alertname: TocsinReceiverFailing
        exp_alerts:
          - exp_labels:
              job: tocsin
              instance: a
              receiver: oncall
              integration: slack
              severity: critical
            exp_annotations:
              summary: "tocsin a cannot notify oncall through slack"
              description: "Notifications to this receiver are late or lost. /-/ready?verbose shows the error."
              runbook: docs/runbooks.md#tocsinreceiverfailing
      - eval_time: 12m
        alertname: TocsinReceiverFailing

  - name: without a fallback, two alerts are overdue for three minutes, while others wait
    interval: 1m
    input_series:
      - series: 'tocsin_confirmation_alerts{job="tocsin", instance="a", state="overdue"}'
        values: 0 2x2 0x2
      - series: 'tocsin_confirmation_alerts{job="tocsin", instance="a", state="waiting"}'
        values: 5x6
    alert_rule_test:
      - eval_time: 1m
        alertname: TocsinAlertsOverdue
        exp_alerts:
          - exp_labels: { job: tocsin, instance: a, state: overdue, severity: critical }
            exp_annotations:
              summary: "An Alertmanager has accepted alerts, and a page has reached no one"
              description: "2 alerts from tocsin a are overdue. `tocsin history` names them and their receivers."
              runbook: docs/runbooks.md#tocsinalertsoverdue
      - eval_time: 5m
        alertname: TocsinAlertsOverdue

  - name: one cluster port is blocked, one Alertmanager is down, and one has clustering off
    interval: 1m
    input_series:
      - series: 'tocsin_confirmation_log_readable{job="tocsin", instance="a", alertmanager="blocked"}'
        values: 0x20
      - series: 'tocsin_alertmanager_failing{job="tocsin", instance="a", alertmanager="blocked"}'
        values: 0x20
      - series: 'tocsin_confirmation_log_readable{job="tocsin", instance="a", alertmanager="down"}'
        values: 0x20
      - series: 'tocsin_alertmanager_failing{job="tocsin", instance="a", alertmanager="down"}'
        values: 1x20
      - series: 'tocsin_confirmation_log_readable{job="tocsin", instance="a", alertmanager="healthy"}'
        values: 1x20
      - series: 'tocsin_confirmation_log_readable{job="tocsin", instance="a", alertmanager="single"}'
        values: 0x20
      - series: 'tocsin_confirmation_log_expected{job="tocsin", instance="a", alertmanager="single"}'
        values: 0x20
    alert_rule_test:
      - eval_time: 10m
        alertname: TocsinNotificationLogUnreadable
      - eval_time: 16m
        alertname: TocsinNotificationLogUnreadable
        exp_alerts:
          - exp_labels: { job: tocsin, instance: a, alertmanager: blocked, severity: warning }
            exp_annotations:
              summary: "tocsin a cannot read the notification log of blocked"
              description: "It can detect undelivered alerts only by the failure counters, if at all. `tocsin check` shows the reason."
              runbook: docs/runbooks.md#tocsinnotificationlogunreadable

  - name: a reload removes the receiver of two escalation rules
    interval: 1m
    input_series:
      - series: 'tocsin_escalation_rules_broken{job="tocsin", instance="a"}'
        values: 0x9 2x10
    alert_rule_test:
      - eval_time: 12m
        alertname: TocsinEscalationRulesBroken
      - eval_time: 16m
        alertname: TocsinEscalationRulesBroken
        exp_alerts:
          - exp_labels: { job: tocsin, instance: a, severity: warning }
            exp_annotations:
              summary: "Escalation rules of tocsin a name an unknown receiver"
              description: "2 rules do not escalate as configured. /-/ready?verbose names them."
              runbook: docs/runbooks.md#tocsinescalationrulesbroken

  - name: only tocsin is locked out until minute 9, and then Prometheus is too
    interval: 1m
    input_series:
      - series: 'tocsin_alertmanager_failing{job="tocsin", instance="a", alertmanager="one"}'
        values: 1x20
      - series: 'tocsin_locked_out{job="tocsin", instance="a"}'
        values: 0x2 1x6 0x10
    promql_expr_test:
      - expr: count by (severity) (ALERTS{alertname="TocsinAlertmanagersUnreachable", alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - { labels: '{severity="warning"}', value: 1 }
      - expr: count by (severity) (ALERTS{alertname="TocsinAlertmanagersUnreachable", alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{severity="warning"}', value: 1 }
          - { labels: '{severity="critical"}', value: 1 }

  - name: the rules that aggregate keep the namespace, which the routes of an AlertmanagerConfig require
    interval: 1m
    input_series:
      - series: 'tocsin_alertmanager_failing{job="tocsin", instance="a", namespace="monitoring"}'
        values: 1x10
      - series: 'tocsin_page_outcomes_total{job="tocsin", instance="a", namespace="monitoring", outcome="missed"}'
        values: 0+1x10
      - series: 'tocsin_changes_total{job="tocsin", instance="a", namespace="monitoring", outcome="unnoticed"}'
        values: 0+1x10
      - series: 'tocsin_changes_total{job="tocsin", instance="a", namespace="monitoring", outcome="rejected"}'
        values: 0+1x10
      - series: 'tocsin_changes_total{job="tocsin", instance="a", namespace="monitoring", outcome="expired"}'
        values: 0+1x10
      - series: 'tocsin_changes_accepted_total{job="tocsin", instance="a", namespace="monitoring"}'
        values: 1000x10
      - series: 'tocsin_changes_pending{job="tocsin", instance="a", namespace="monitoring"}'
        values: 0x10
    promql_expr_test:
      - expr: count by (namespace) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{namespace="monitoring"}', value: 8 }

  - name: pages are missed at minutes 5 and 70, and both instances count the first warning as missed at minute 25
    interval: 1m
    input_series:
      - series: 'tocsin_page_outcomes_total{job="tocsin", instance="a", outcome="missed"}'
        values: 0x4 1x19 2x44 3x10
      - series: 'tocsin_page_outcomes_total{job="tocsin", instance="b", outcome="missed"}'
        values: 0x24 1x55
      - series: 'tocsin_page_outcomes_total{job="tocsin", instance="b", outcome="backup_paged"}'
        values: 0+1x80
    alert_rule_test:
      - eval_time: 4m
        alertname: TocsinPagesMissed
      - eval_time: 18m
        alertname: TocsinPagesMissed
        exp_alerts: &missed
          - exp_labels: { job: tocsin, instance: a, severity: warning }
            exp_annotations:
              summary: "Alerts ended without the page that was due"
              description: "tocsin a saw neither the pager nor the backup get them. `tocsin report` lists them as Missed."
              runbook: docs/runbooks.md#tocsinpagesmissed
      - eval_time: 70m
        alertname: TocsinPagesMissed
        exp_alerts: *missed
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="TocsinPagesMissed"}[48m])
        eval_time: 69m
        exp_samples: []

  - name: one rejected push is reported for 15m
    interval: 1m
    input_series:
      - series: 'tocsin_pushes_rejected_total{job="tocsin", instance="a", code="401"}'
        values: 0x4 1x20
      - series: 'tocsin_pushes_rejected_total{job="tocsin", instance="a", code="400"}'
        values: 3x25
    alert_rule_test:
      - eval_time: 5m
        alertname: TocsinPushesRejected
        exp_alerts:
          - exp_labels: { job: tocsin, instance: a, code: "401", severity: warning }
            exp_annotations:
              summary: "tocsin a has rejected a push with status 401"
              description: "The rejected alerts are lost unless their sender retries. `tocsin check` names the sender and the reason."
              runbook: docs/runbooks.md#tocsinpushesrejected
      - eval_time: 20m
        alertname: TocsinPushesRejected
