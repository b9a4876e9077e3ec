# The alerts to set on tocsin itself, for a scrape job named "tocsin" (see prometheus.yml beside this file).
# TocsinDown and TocsinAlertmanagersUnreachable cannot reach anybody through tocsin: give Prometheus an Alertmanager of
# its own as a second target, or watch for them from another Prometheus. The same holds for TocsinRuleEngineSilent: a
# Prometheus that is down cannot say so.

groups:
  - name: tocsin
    rules:
      - alert: TocsinDown
        expr: up{job="tocsin"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "tocsin {{ $labels.instance }} does not answer"
          description: "Alerts that this Prometheus raises are not delivered until it is back; it delivers what it had accepted after its start."

      - alert: TocsinJournalNotDurable
        expr: tocsin_journal_durable{job="tocsin"} == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "tocsin {{ $labels.instance }} cannot write its journal"
          description: "Alerts are delivered from memory. Those that are not yet delivered would be lost if it were killed now. Look at the disk of --storage.path."

      - alert: TocsinStorageUnreadable
        expr: tocsin_storage_unreadable_files{job="tocsin"} > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "tocsin {{ $labels.instance }} cannot read part of its {{ $labels.store }}"
          description: "{{ $value }} files are damaged or from a newer release, and tocsin runs without their data. /-/ready?verbose lists them. Run the release that wrote them, or delete them."

      - alert: TocsinNoAlertmanagers
        expr: prometheus_notifications_alertmanagers_discovered{job="tocsin"} < 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "tocsin {{ $labels.instance }} has discovered no Alertmanager"
          description: "Alerts wait until one is found. Look at /api/v1/alertmanagers and at the discovery in its configuration."

      - alert: TocsinAlertmanagersUnreachable
        expr: min by (job, instance) (tocsin_alertmanager_failing{job="tocsin"}) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "No Alertmanager takes alerts from tocsin {{ $labels.instance }}"
          description: "All of them fail. Nothing is lost, but nobody is notified. `tocsin queues` shows their last answers."

      - alert: TocsinAlertmanagerFailing
        expr: tocsin_alertmanager_failing{job="tocsin"} == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.alertmanager }} takes no alerts from tocsin {{ $labels.instance }}"
          description: "Requests to it fail and are repeated. `tocsin queues` shows its last answer."

      - alert: TocsinAlertmanagerBehind
        expr: tocsin_alertmanager_behind{job="tocsin"} == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.alertmanager }} is behind"
          description: "More alerts have changed than its queue holds. They wait in the store of tocsin {{ $labels.instance }} and follow as the queue drains."

      - alert: TocsinQueueRunningFull
        expr: |
          predict_linear(prometheus_notifications_queue_length{job="tocsin"}[5m], 60 * 30)
            > prometheus_notifications_queue_capacity{job="tocsin"}
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The queue for {{ $labels.alertmanager }} fills up"
          description: "At this rate it is full within 30 minutes. Alerts then wait in the store of tocsin {{ $labels.instance }}."

      - alert: TocsinAlertsStranded
        expr: tocsin_fallback_stranded_alerts{job="tocsin"} > 0
        labels:
          severity: critical
        annotations:
          summary: "tocsin {{ $labels.instance }} notifies in place of the Alertmanagers"
          description: "No Alertmanager covers {{ $value }} firing alerts, so tocsin sends fallback notifications. Run `tocsin queues` and `tocsin rejected` to see why."

      - alert: TocsinAlertsUnnoticed
        expr: sum by (job, instance) (increase(tocsin_changes_total{job="tocsin", outcome="unnoticed"}[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "Alerts fired and were over before anybody could be notified"
          description: "{{ $value | humanize }} within 15 minutes: no Alertmanager took them from tocsin {{ $labels.instance }} in time. Look at what fired while the Alertmanagers were away. With --delivery.local=fallback tocsin notifies in their place."

      - alert: TocsinRuleEngineSilent
        expr: tocsin_rule_engine_silent_alerts{job="tocsin"} > 0
        labels:
          severity: critical
        annotations:
          summary: "The rule engine {{ $labels.rule_engine }} has fallen silent"
          description: "{{ $value }} of its alerts fired when tocsin {{ $labels.instance }} last heard it, and have timed out since: they look resolved and are not. It is down, it cannot reach tocsin, or the rules of these alerts were removed. Let another Prometheus watch this."

      - alert: TocsinAlertsRejected
        expr: sum by (job, instance) (increase(tocsin_changes_total{job="tocsin", outcome="rejected"}[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "An Alertmanager refuses alerts of tocsin {{ $labels.instance }}"
          description: "{{ $value | humanize }} changes were refused for good within 15 minutes. `tocsin queues` names the alerts and the answer."

      - alert: TocsinChangesExpired
        expr: sum by (job, instance) (increase(tocsin_changes_total{job="tocsin", outcome="expired"}[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "tocsin {{ $labels.instance }} had to give up changes of alerts"
          description: "{{ $value | humanize }} changes within 15 minutes were no longer true before an Alertmanager answered: somebody was not notified in time."

      - alert: TocsinChangesUnaccounted
        expr: |
          sum by (job, instance) (tocsin_changes_accepted_total{job="tocsin"})
            - sum by (job, instance) (tocsin_changes_total{job="tocsin"})
            - sum by (job, instance) (tocsin_changes_pending{job="tocsin"}) != 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The balance of tocsin {{ $labels.instance }} is out by {{ $value }}"
          description: "Every accepted change must be pending or have one outcome. This is a fault of tocsin: please report it."

      - alert: TocsinConfigReloadFailed
        expr: prometheus_config_last_reload_successful{job="tocsin"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "tocsin {{ $labels.instance }} runs on an old configuration"
          description: "The last reload failed and changed nothing. The log names the file, line and column."

      - alert: TocsinDiscoveryFailing
        expr: |
          increase(prometheus_sd_file_read_errors_total{job="tocsin"}[15m]) > 0
            or increase(prometheus_sd_http_failures_total{job="tocsin"}[15m]) > 0
            or increase(prometheus_sd_dns_lookup_failures_total{job="tocsin"}[15m]) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "tocsin {{ $labels.instance }} cannot refresh its Alertmanagers"
          description: "Discovery fails; the Alertmanagers found last are still used. The log says why."
