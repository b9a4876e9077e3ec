# Tests of alertmanager.rules.yml: promtool test rules alertmanager.rules.test.yml
# `a` and `b` are one cluster.

rule_files:
  - alertmanager.rules.yml

evaluation_interval: 1m

tests:
  - name: a reload that failed, with scrapes that failed
    interval: 1m
    input_series:
      - series: alertmanager_config_last_reload_successful{job="tocsin", instance="a"}
        values: 1x5 0 0 _x3 0x30
      - series: alertmanager_config_last_reload_successful{job="tocsin", instance="b"}
        values: 1x40
    alert_rule_test:
      - { eval_time: 15m, alertname: AlertmanagerFailedReload }
      - eval_time: 17m
        alertname: AlertmanagerFailedReload
        exp_alerts:
          - exp_labels: { severity: critical, job: tocsin, instance: a }
            exp_annotations:
              summary: "a failed to reload its configuration"
              description: "The previous configuration is still in use. The log gives the file, line and column of the error."
              runbook: docs/runbooks.md#alertmanagerfailedreload

  - name: one that does not see the other
    interval: 1m
    input_series:
      - series: alertmanager_cluster_members{job="tocsin", instance="a"}
        values: 2x5 1x30
      - series: alertmanager_cluster_members{job="tocsin", instance="b"}
        values: 2x40
    alert_rule_test:
      - { eval_time: 5m, alertname: AlertmanagerMembersInconsistent }
      - { eval_time: 20m, alertname: AlertmanagerMembersInconsistent }
      - eval_time: 22m
        alertname: AlertmanagerMembersInconsistent
        exp_alerts:
          - exp_labels: { severity: critical, job: tocsin, instance: a }
            exp_annotations:
              summary: "a does not see all cluster peers"
              description: "It sees only 1 of the peers of tocsin, including itself. Notifications may be duplicated."
              runbook: docs/runbooks.md#alertmanagermembersinconsistent

  - name: one that fails while the other gets through, and a chat that fails everywhere
    interval: 1m
    input_series:
      - series: alertmanager_notifications_total{job="tocsin", instance="a", integration="pagerduty"}
        values: 0+10x60
      - series: alertmanager_notifications_failed_total{job="tocsin", instance="a", integration="pagerduty", reason="serverError"}
        values: 0+3x60
      - series: alertmanager_notifications_failed_total{job="tocsin", instance="a", integration="pagerduty", reason="other"}
        values: 0+2x60
      - series: alertmanager_notifications_total{job="tocsin", instance="b", integration="pagerduty"}
        values: 0+10x60
      - series: alertmanager_notifications_failed_total{job="tocsin", instance="b", integration="pagerduty", reason="serverError"}
        values: 0x60
      - series: alertmanager_notifications_total{job="tocsin", instance="a", integration="slack"}
        values: 0+10x60
      - series: alertmanager_notifications_failed_total{job="tocsin", instance="a", integration="slack", reason="clientError"}
        values: 0+10x60
      # This instance sends nothing, because its peer notifies first.
      - series: alertmanager_notifications_total{job="tocsin", instance="b", integration="slack"}
        values: 0x60
      - series: alertmanager_notifications_failed_total{job="tocsin", instance="b", integration="slack", reason="clientError"}
        values: 0x60
    alert_rule_test:
      - { eval_time: 4m, alertname: AlertmanagerFailedToSendAlerts }
      - eval_time: 30m
        alertname: AlertmanagerFailedToSendAlerts
        exp_alerts:
          - exp_labels: { severity: warning, job: tocsin, instance: a, integration: pagerduty }
            exp_annotations:
              summary: "pagerduty notifications from a are failing"
              description: "50% of them failed in the last 15m. A peer may have sent them."
              runbook: docs/runbooks.md#alertmanagerfailedtosendalerts
          - exp_labels: { severity: warning, job: tocsin, instance: a, integration: slack }
            exp_annotations:
              summary: "slack notifications from a are failing"
              description: "100% of them failed in the last 15m. A peer may have sent them."
              runbook: docs/runbooks.md#alertmanagerfailedtosendalerts
      - eval_time: 30m
        alertname: AlertmanagerClusterFailedToSendAlerts
        exp_alerts:
          - exp_labels: { severity: warning, job: tocsin, integration: slack }
            exp_annotations:
              summary: "slack messages are failing in all of tocsin"
              description: "Every instance that sends them has a failure rate of at least 100%."
              runbook: docs/runbooks.md#alertmanagerclusterfailedtosendalerts

  - name: a pager that fails everywhere, and less than one message of a hundred
    interval: 1m
    input_series:
      - series: alertmanager_notifications_total{job="tocsin", instance="a", integration="webhook"}
        values: 0+10x60
      - series: alertmanager_notifications_failed_total{job="tocsin", instance="a", integration="webhook", reason="serverError"}
        values: 0+4x60
      - series: alertmanager_notifications_total{job="tocsin", instance="b", integration="webhook"}
        values: 0+10x60
      - series: alertmanager_notifications_failed_total{job="tocsin", instance="b", integration="webhook", reason="serverError"}
        values: 0+2x60
      - series: alertmanager_notifications_total{job="tocsin", instance="a", integration="email"}
        values: 0+200x60
      - series: alertmanager_notifications_failed_total{job="tocsin", instance="a", integration="email", reason="other"}
        values: 0+1x60
    alert_rule_test:
      - eval_time: 30m
        alertname: AlertmanagerClusterFailedToSendAlerts
        exp_alerts:
          - exp_labels: { severity: critical, job: tocsin, integration: webhook }
            exp_annotations:
              summary: "webhook notifications are failing in all of tocsin"
              description: "Every instance that sends them has a failure rate of at least 20%."
              runbook: docs/runbooks.md#alertmanagerclusterfailedtosendalerts

  - name: two configurations in one cluster
    interval: 1m
    input_series:
      - series: alertmanager_config_hash{job="tocsin", instance="a"}
        values: 1111x60
      - series: alertmanager_config_hash{job="tocsin", instance="b"}
        values: 1111x5 2222x60
      - series: alertmanager_cluster_enabled{job="tocsin", instance="a"}
        values: 1x60
      - series: alertmanager_cluster_enabled{job="tocsin", instance="b"}
        values: 1x60
    alert_rule_test:
      - { eval_time: 25m, alertname: AlertmanagerConfigInconsistent }
      - eval_time: 26m
        alertname: AlertmanagerConfigInconsistent
        exp_alerts:
          - exp_labels: { severity: critical, job: tocsin }
            exp_annotations:
              summary: "The peers of tocsin have different configurations"
              description: "2 configurations are in use. One peer may notify an alert that another suppresses."
              runbook: docs/runbooks.md#alertmanagerconfiginconsistent

  - name: two sidecars that have nothing to do with each other
    interval: 1m
    input_series:
      - series: alertmanager_config_hash{job="tocsin", instance="a"}
        values: 1111x60
      - series: alertmanager_config_hash{job="tocsin", instance="b"}
        values: 2222x60
      - series: alertmanager_cluster_enabled{job="tocsin", instance="a"}
        values: 0x60
      - series: alertmanager_cluster_enabled{job="tocsin", instance="b"}
        values: 0x60
    alert_rule_test:
      - { eval_time: 40m, alertname: AlertmanagerConfigInconsistent }
      - { eval_time: 40m, alertname: AlertmanagerMembersInconsistent }

  - name: one of two is down, one of three is not half
    interval: 1m
    input_series:
      - series: up{job="tocsin", instance="a"}
        values: 1x60
      - series: up{job="tocsin", instance="b"}
        values: 1x5 0x20 1x20
      - series: up{job="tocsin", instance="c"}
        values: _x26 1x20
    alert_rule_test:
      - { eval_time: 10m, alertname: AlertmanagerClusterDown }
      - eval_time: 15m
        alertname: AlertmanagerClusterDown
        exp_alerts:
          - exp_labels: { severity: critical, job: tocsin }
            exp_annotations:
              summary: "50% of tocsin is down"
              description: "These instances failed more than half of their scrapes in the last 5m."
              runbook: docs/runbooks.md#alertmanagerclusterdown
      - { eval_time: 27m, alertname: AlertmanagerClusterDown }

  - name: one of two keeps restarting
    interval: 1m
    input_series:
      - series: up{job="tocsin", instance="a"}
        values: 1x60
      - series: up{job="tocsin", instance="b"}
        values: 1x60
      - series: process_start_time_seconds{job="tocsin", instance="a"}
        values: 100x60
      - series: process_start_time_seconds{job="tocsin", instance="b"}
        values: 100+60x60
    alert_rule_test:
      - { eval_time: 4m, alertname: AlertmanagerClusterCrashlooping }
      - eval_time: 20m
        alertname: AlertmanagerClusterCrashlooping
        exp_alerts:
          - exp_labels: { severity: critical, job: tocsin }
            exp_annotations:
              summary: "50% of tocsin keeps restarting"
              description: "These instances have started at least five times in 10m."
              runbook: docs/runbooks.md#alertmanagerclustercrashlooping

  - name: lost peers
    interval: 1m
    input_series:
      - series: alertmanager_cluster_failed_peers{job="tocsin", instance="a"}
        values: 0x5 1x10 _ _ 1x30
      - series: alertmanager_cluster_failed_peers{job="tocsin", instance="b"}
        values: 0x60
    alert_rule_test:
      - { eval_time: 20m, alertname: AlertmanagerClusterFailedPeers }
      - eval_time: 22m
        alertname: AlertmanagerClusterFailedPeers
        exp_alerts:
          - exp_labels: { severity: warning, job: tocsin, instance: a }
            exp_annotations:
              summary: "a has lost peers"
              description: "1 peers of tocsin became unreachable without leaving the cluster."
              runbook: docs/runbooks.md#alertmanagerclusterfailedpeers
