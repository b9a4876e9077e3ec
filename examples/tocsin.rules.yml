# Alert rules for tocsin itself, for a scrape job named "tocsin" (see prometheus.yml in this directory).
# The `runbook` annotations point into tocsin's manual.
#
# TocsinDown, TocsinAlertmanagersUnreachable and TocsinAlertsOverdue report on the path that would
# deliver them. Set --heartbeat.url, or evaluate them in a second Prometheus that has its own path to a receiver.

groups:
  - name: tocsin
    rules:
      - alert: TocsinDown
        expr: up{job="tocsin"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "tocsin {{ $labels.instance }} is down"
          description: "It neither forwards nor notifies. Alerts that it had accepted are delivered when it restarts."
          runbook: docs/runbooks.md#tocsindown

      - alert: TocsinNotProtected
        expr: |
          tocsin_protected{job="tocsin", expected="true"} == 0
            unless on (job, instance) tocsin_backup_untested{job="tocsin"} == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "tocsin {{ $labels.instance }} may not page if Alertmanager does not"
          description: "Run `tocsin check` to see which link is broken."
          runbook: docs/runbooks.md#tocsinnotprotected

      - alert: TocsinPagesAtRisk
        expr: tocsin_pages_at_risk{job="tocsin"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "tocsin {{ $labels.instance }} has found a way to lose a page: {{ $labels.reason }}"
          description: "Run `tocsin check`, and read its warnings."
          runbook: docs/runbooks.md#tocsinpagesatrisk

      - alert: TocsinJournalNotDurable
        expr: tocsin_journal_durable{job="tocsin"} == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "tocsin {{ $labels.instance }} has a slow or failed disk"
          description: "Pushes do not wait for the journal, so a crash can lose pending alerts. Check the disk under --storage.path."
          runbook: docs/runbooks.md#tocsinjournalnotdurable

      - alert: TocsinStorageUnreadable
        expr: tocsin_storage_unreadable_files{job="tocsin"} > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "tocsin {{ $labels.instance }} cannot read part of its {{ $labels.store }}"
          description: "{{ $value }} files are damaged or from a newer release, and tocsin runs without their data. /-/ready?verbose lists them. Run the release that wrote them, or delete them."
          runbook: docs/runbooks.md#tocsinstorageunreadable

      - alert: TocsinNoAlertmanagers
        expr: prometheus_notifications_alertmanagers_discovered{job="tocsin"} < 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "tocsin {{ $labels.instance }} has discovered no Alertmanager"
          description: "Alerts wait until one is discovered. Check /api/v1/alertmanagers and the discovery configuration."
          runbook: docs/runbooks.md#tocsinnoalertmanagers

      # The warning comes first. If Prometheus can deliver it, only tocsin is locked out, and the critical alert stays quiet.
      - alert: TocsinAlertmanagersUnreachable
        expr: min by (job, instance, namespace) (tocsin_alertmanager_failing{job="tocsin"}) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "tocsin {{ $labels.instance }} cannot reach any Alertmanager"
          description: "`tocsin check` shows whether Prometheus still can."
          runbook: docs/runbooks.md#tocsinalertmanagersunreachable

      - alert: TocsinAlertmanagersUnreachable
        expr: |
          min by (job, instance, namespace) (tocsin_alertmanager_failing{job="tocsin"}) == 1
            unless on (job, instance) tocsin_locked_out{job="tocsin"} == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "tocsin {{ $labels.instance }} cannot reach any Alertmanager"
          description: "Requests are being retried. Without the fallback, this instance pages no one. `tocsin queues` shows the last responses."
          runbook: docs/runbooks.md#tocsinalertmanagersunreachable

      - alert: TocsinAlertmanagerFailing
        expr: tocsin_alertmanager_failing{job="tocsin"} == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Requests from tocsin {{ $labels.instance }} to {{ $labels.alertmanager }} are failing"
          description: "They are being retried. `tocsin queues` shows the last response."
          runbook: docs/runbooks.md#tocsinalertmanagerfailing

      - alert: TocsinAlertmanagerBehind
        expr: tocsin_alertmanager_behind{job="tocsin"} == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.alertmanager }} is behind"
          description: "Its queue has overflowed. Alerts wait in the store of tocsin {{ $labels.instance }} and are sent as the queue drains."
          runbook: docs/runbooks.md#tocsinalertmanagerbehind

      - alert: TocsinQueueRunningFull
        expr: |
          predict_linear(prometheus_notifications_queue_length{job="tocsin"}[5m], 60 * 30)
            > prometheus_notifications_queue_capacity{job="tocsin"}
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The queue for {{ $labels.alertmanager }} is filling up"
          description: "At this rate it will be full within 30m. Alerts then wait in the store of tocsin {{ $labels.instance }}."
          runbook: docs/runbooks.md#tocsinqueuerunningfull

      # The next two alerts stay quiet while the fallback delivers the pages, so that one missed page is one backup page.
      # They fire if a page has reached no one for 6m, which outlasts the fallback's default group_interval.
      # Without a fallback, tocsin_fallback_unreached_alerts has no series, and an overdue alert counts at once.
      - alert: TocsinAlertsStranded
        expr: |
          tocsin_fallback_stranded_alerts{job="tocsin"} > 0
            unless on (job, instance) min_over_time(tocsin_fallback_unreached_alerts{job="tocsin"}[6m]) == 0
        labels:
          severity: critical
        annotations:
          summary: "Neither an Alertmanager nor tocsin {{ $labels.instance }} has delivered a page"
          description: "{{ $value }} firing alerts need the backup, and at least one has reached no one. Run `tocsin check` to see why."
          runbook: docs/runbooks.md#tocsinalertsstranded

      - alert: TocsinAlertsOverdue
        expr: |
          tocsin_confirmation_alerts{job="tocsin", state=~"overdue|misrouted"} > 0
            unless on (job, instance) min_over_time(tocsin_fallback_unreached_alerts{job="tocsin"}[6m]) == 0
        labels:
          severity: critical
        annotations:
          summary: "An Alertmanager has accepted alerts, and a page has reached no one"
          description: "{{ $value }} alerts from tocsin {{ $labels.instance }} are {{ $labels.state }}. `tocsin history` names them and their receivers."
          runbook: docs/runbooks.md#tocsinalertsoverdue

      # This alert can be missed too, and is then counted up to one group_interval after it resolves.
      # It stays quiet for 30m after resolving, so that it does not report itself.
      - alert: TocsinPagesMissed
        expr: |
          sum by (job, instance, namespace) (increase(tocsin_page_outcomes_total{job="tocsin", outcome="missed"}[15m])) > 0
            unless on (job) (
              max_over_time(ALERTS{alertname="TocsinPagesMissed"}[30m]) unless ALERTS{alertname="TocsinPagesMissed"}
            )
        labels:
          severity: warning
        annotations:
          summary: "Alerts ended without the page that was due"
          description: "tocsin {{ $labels.instance }} saw neither the pager nor the backup get them. `tocsin report` lists them as Missed."
          runbook: docs/runbooks.md#tocsinpagesmissed

      # An Alertmanager that is down has its own alert. One without clustering has no log to read.
      - alert: TocsinNotificationLogUnreadable
        expr: |
          tocsin_confirmation_log_readable{job="tocsin"} == 0
            unless tocsin_confirmation_log_expected{job="tocsin"} == 0
            unless on (job, instance, alertmanager) tocsin_alertmanager_failing{job="tocsin"} == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "tocsin {{ $labels.instance }} cannot read the notification log of {{ $labels.alertmanager }}"
          description: "It can detect undelivered alerts only by the failure counters, if at all. `tocsin check` shows the reason."
          runbook: docs/runbooks.md#tocsinnotificationlogunreadable

      - alert: TocsinAlertsUnnoticed
        expr: sum by (job, instance, namespace) (increase(tocsin_changes_total{job="tocsin", outcome="unnoticed"}[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "Alerts fired and resolved before they could be delivered"
          description: "tocsin {{ $labels.instance }} could not reach the Alertmanagers or a receiver while they fired. `tocsin history --failed` names them."
          runbook: docs/runbooks.md#tocsinalertsunnoticed

      - alert: TocsinReceiverFailing
        expr: tocsin_receiver_failing{job="tocsin"} == 1 unless tocsin_receiver_rejects_resolves{job="tocsin"} == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "tocsin {{ $labels.instance }} cannot notify {{ $labels.receiver }} through {{ $labels.integration }}"
          description: "Notifications to this receiver are late or lost. /-/ready?verbose shows the error."
          runbook: docs/runbooks.md#tocsinreceiverfailing

      - alert: TocsinEscalationRulesBroken
        expr: tocsin_escalation_rules_broken{job="tocsin"} > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Escalation rules of tocsin {{ $labels.instance }} name an unknown receiver"
          description: "{{ $value }} rules do not escalate as configured. /-/ready?verbose names them."
          runbook: docs/runbooks.md#tocsinescalationrulesbroken

      - alert: TocsinPushesRejected
        expr: increase(tocsin_pushes_rejected_total{job="tocsin"}[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "tocsin {{ $labels.instance }} has rejected a push with status {{ $labels.code }}"
          description: "The rejected alerts are lost unless their sender retries. `tocsin check` names the sender and the reason."
          runbook: docs/runbooks.md#tocsinpushesrejected

      - alert: TocsinAlertsRejected
        expr: sum by (job, instance, namespace) (increase(tocsin_changes_total{job="tocsin", outcome="rejected"}[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "An Alertmanager rejects alerts from tocsin {{ $labels.instance }}"
          description: "{{ $value | humanize }} changes were rejected permanently in the last 15m. `tocsin rejected` shows the alerts and the response."
          runbook: docs/runbooks.md#tocsinalertsrejected

      - alert: TocsinChangesExpired
        expr: sum by (job, instance, namespace) (increase(tocsin_changes_total{job="tocsin", outcome="expired"}[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "tocsin {{ $labels.instance }} dropped changes that it could not deliver"
          description: "{{ $value | humanize }} changes expired in the last 15m. A page may have been missed, or an incident may stay open."
          runbook: docs/runbooks.md#tocsinchangesexpired

      - alert: TocsinChangesUnaccounted
        expr: |
          sum by (job, instance, namespace) (tocsin_changes_accepted_total{job="tocsin"})
            - sum by (job, instance, namespace) (tocsin_changes_total{job="tocsin"})
            - sum by (job, instance, namespace) (tocsin_changes_pending{job="tocsin"}) != 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The change counters of tocsin {{ $labels.instance }} are off by {{ $value }}"
          description: "Every accepted change must be pending or have one outcome. This is a bug in tocsin; please report it."
          runbook: docs/runbooks.md#tocsinchangesunaccounted

      - alert: TocsinConfigReloadFailed
        expr: prometheus_config_last_reload_successful{job="tocsin"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "tocsin {{ $labels.instance }} failed to reload its configuration"
          description: "The previous configuration is still in use. The log gives the file, line and column of the error."
          runbook: docs/runbooks.md#tocsinconfigreloadfailed

      - alert: TocsinDiscoveryFailing
        expr: |
          increase(prometheus_sd_file_read_errors_total{job="tocsin"}[15m]) > 0
            or increase(prometheus_sd_http_failures_total{job="tocsin"}[15m]) > 0
            or increase(prometheus_sd_dns_lookup_failures_total{job="tocsin"}[15m]) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Service discovery is failing in tocsin {{ $labels.instance }}"
          description: "The last discovered Alertmanagers are still in use. The log has the error."
          runbook: docs/runbooks.md#tocsindiscoveryfailing
