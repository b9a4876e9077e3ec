# Alert rules for tocsin with an alertmanager.yml. They have the names of the Alertmanager mixin's rules, and work for
# Alertmanager too. The instances of the scrape job "tocsin" count as one cluster (see prometheus.yml in this directory).
# The `runbook` annotations point into tocsin's manual.
#
# The rules on cluster state ignore a tocsin that has clustering disabled.

groups:
  - name: alertmanager
    rules:
      # last_over_time keeps the alert stable across a failed scrape.
      - alert: AlertmanagerFailedReload
        expr: last_over_time(alertmanager_config_last_reload_successful{job="tocsin"}[5m]) == 0
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} failed to reload its configuration"
          description: "The previous configuration is still in use. The log gives the file, line and column of the error."
          runbook: docs/runbooks.md#alertmanagerfailedreload

      - alert: AlertmanagerMembersInconsistent
        expr: |
          last_over_time(alertmanager_cluster_members{job="tocsin"}[5m])
            < on (job) group_left ()
          count by (job) (last_over_time(alertmanager_cluster_members{job="tocsin"}[5m]))
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not see all cluster peers"
          description: "It sees only {{ $value }} of the peers of {{ $labels.job }}, including itself. Notifications may be duplicated."
          runbook: docs/runbooks.md#alertmanagermembersinconsistent

      - alert: AlertmanagerFailedToSendAlerts
        expr: |
          sum without (reason) (rate(alertmanager_notifications_failed_total{job="tocsin"}[15m]))
            / (rate(alertmanager_notifications_total{job="tocsin"}[15m]) > 0)
            > 0.01
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.integration }} notifications from {{ $labels.instance }} are failing"
          description: "{{ $value | humanizePercentage }} of them failed in the last 15m. A peer may have sent them."
          runbook: docs/runbooks.md#alertmanagerfailedtosendalerts

      # All integrations except chat count as critical; adjust the regex to your needs. Instances that send nothing are
      # ignored, because their peers send for them.
      - alert: AlertmanagerClusterFailedToSendAlerts
        expr: |
          min by (job, integration) (
            sum without (reason) (rate(alertmanager_notifications_failed_total{job="tocsin", integration!~"discord|mattermost|msteams|msteamsv2|rocketchat|slack|telegram|webex|wechat"}[15m]))
              / (rate(alertmanager_notifications_total{job="tocsin"}[15m]) > 0)
          ) > 0.01
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.integration }} notifications are failing in all of {{ $labels.job }}"
          description: "Every instance that sends them has a failure rate of at least {{ $value | humanizePercentage }}."
          runbook: docs/runbooks.md#alertmanagerclusterfailedtosendalerts

      - alert: AlertmanagerClusterFailedToSendAlerts
        expr: |
          min by (job, integration) (
            sum without (reason) (rate(alertmanager_notifications_failed_total{job="tocsin", integration=~"discord|mattermost|msteams|msteamsv2|rocketchat|slack|telegram|webex|wechat"}[15m]))
              / (rate(alertmanager_notifications_total{job="tocsin"}[15m]) > 0)
          ) > 0.01
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.integration }} messages are failing in all of {{ $labels.job }}"
          description: "Every instance that sends them has a failure rate of at least {{ $value | humanizePercentage }}."
          runbook: docs/runbooks.md#alertmanagerclusterfailedtosendalerts

      # The long `for` gives a rollout time to reach every peer.
      - alert: AlertmanagerConfigInconsistent
        expr: |
          count by (job) (
            count_values by (job) ("config", alertmanager_config_hash{job="tocsin"} and (alertmanager_cluster_enabled{job="tocsin"} == 1))
          ) > 1
        for: 20m
        labels:
          severity: critical
        annotations:
          summary: "The peers of {{ $labels.job }} have different configurations"
          description: "{{ $value }} configurations are in use. One peer may notify an alert that another suppresses."
          runbook: docs/runbooks.md#alertmanagerconfiginconsistent

      # The next two rules cover the whole cluster. TocsinDown covers a single instance.
      - alert: AlertmanagerClusterDown
        expr: avg by (job) (avg_over_time(up{job="tocsin"}[5m]) < bool 0.5) >= 0.5
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of {{ $labels.job }} is down"
          description: "These instances failed more than half of their scrapes in the last 5m."
          runbook: docs/runbooks.md#alertmanagerclusterdown

      - alert: AlertmanagerClusterCrashlooping
        expr: |
          sum by (job) (changes(process_start_time_seconds{job="tocsin"}[10m]) > bool 4)
            / count by (job) (up{job="tocsin"})
            >= 0.5
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of {{ $labels.job }} keeps restarting"
          description: "These instances have started at least five times in 10m."
          runbook: docs/runbooks.md#alertmanagerclustercrashlooping

      - alert: AlertmanagerClusterFailedPeers
        expr: last_over_time(alertmanager_cluster_failed_peers{job="tocsin"}[5m]) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has lost peers"
          description: "{{ $value }} peers of {{ $labels.job }} became unreachable without leaving the cluster."
          runbook: docs/runbooks.md#alertmanagerclusterfailedpeers
