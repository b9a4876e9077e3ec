//! Setups in which each program looks healthy, and a page is still lost.

use serde_json::json;

use super::{CRITICAL, Setup, audit, rule};
use crate::harness::{MockServer, ago};

const DISK_FULL: &str = "DiskFull severity=critical";

impl Setup {
    /// Adds a rule, and an alert with its labels that has fired for 15m.
    fn fire(&mut self, text: &str) {
        let mut rule = rule(text);
        rule["state"] = "firing".into();
        let mut labels = rule["labels"].clone();
        labels["alertname"] = rule["name"].clone();
        self.alerts.push(json!({ "labels": labels, "state": "firing", "activeAt": ago(900) }));
        self.rules.push(rule);
    }
}

#[tokio::test]
async fn a_redirect_is_named_unless_alerts_arrive_or_prometheus_may_log_in() {
    let named = "and a push that follows a 302 loses its alerts";
    let open = "alertmanagers: [{dns_sd_configs: [{}]}]";
    let login = "alertmanagers: [{dns_sd_configs: [{}], basic_auth: {username: a}}]";
    for (is_login, alerting, lacks_alerts, code, part) in [
        (false, login, true, 1, named),
        (false, open, false, 0, "✓ No problems found."),
        (true, open, true, 3, named),
        (true, login, true, 3, "Pass its credentials"),
    ] {
        let mut setup =
            Setup { alerting, lacks_alerts, uptimes: [900; 2], ..Setup::new("oncall", &[], &[]) };
        setup.fire(DISK_FULL);
        let alertmanager = setup.alertmanager().await;
        let target = alertmanager.address();
        let proxy = MockServer::start(move |request| {
            let location = match request.uri.path() {
                "/login" => return (200, Vec::new(), "<html>Sign in</html>".to_owned()),
                _ if is_login => "/login?token=hunter2".to_owned(),
                path => format!("http://{target}{path}?token=hunter2"),
            };
            (302, vec![("location", location)], String::new())
        })
        .await;
        let prometheus = setup.prometheus(&[proxy.address()]).await;
        let printed = audit(&prometheus.address(), &[]).await;
        printed.assert(code, &[part]);
        assert!(!printed.text.contains("hunter2"), "{}", printed.text);
        assert_eq!(printed.text.contains("credentials"), part.contains("credentials"));
    }
}

#[tokio::test]
async fn the_rule_engines_own_failures_are_warnings() {
    let mut setup = Setup::new("oncall", &[], &["A"]);
    setup.engine_metrics = "vmalert_config_last_reload_successful 0\n\
                            prometheus_notifications_queue_capacity 20\n\
                            prometheus_notifications_dropped_total 40\n";
    for (name, health) in [("job:up", "err"), ("job:load", "ok")] {
        setup.rules.push(
            json!({ "type": "recording", "name": name, "health": health, "lastError": "duplicates" }),
        );
    }
    let lines = [
        "has 1 alerting rule",
        "! vmalert's last reload failed",
        "holds only 20. Raise its --alertmanager.notification-queue-capacity.",
        "! job:up is not recorded, so a rule that reads it may not fire. Prometheus reports: dup",
    ];
    setup.audit(&[]).await.assert(0, &lines);
}

#[tokio::test]
async fn only_a_dead_mans_switch_that_certainly_inhibits_is_named() {
    let critical = "target_matchers: [severity=critical]";
    for (source, rest, named) in [
        ("alertname=Watchdog", critical.to_owned(), "! DiskFull, Idle are inhibited by Watchdog"),
        ("alertname=Watchdog", format!("{critical}, equal: [host]"), "! DiskFull is inhibited by"),
        ("alertname=Watchdog", format!("{critical}, equal: [severity]"), "✓ No problems"),
        ("alertname=Outage", critical.to_owned(), "✓ No problems"),
        ("site=eu", "target_matchers: [site=eu]".to_owned(), "✓ No problems"),
    ] {
        let mut setup = Setup::new("nobody", &[CRITICAL], &["Idle severity=critical"]);
        let rules = format!("inhibit_rules: [{{source_matchers: [{source}], {rest}}}]");
        setup.config.push_str(&rules);
        for text in [DISK_FULL, "Watchdog", "Outage severity=info"] {
            setup.fire(text);
        }
        setup.audit(&[]).await.assert(0, &[named]);
    }
}

#[tokio::test]
async fn relabeling_that_removes_the_severity_is_named_if_a_route_reads_it() {
    let alerting = "alert_relabel_configs: [{action: labeldrop, regex: severity, separator: ;, replacement: $1}]";
    let named = "! DiskFull misses a receiver. Prometheus's alert_relabel_configs remove the label";
    for (routes, part) in [(&[CRITICAL][..], named), (&[], "✓ No problems")] {
        let setup = Setup { alerting, ..Setup::new("chat", routes, &[DISK_FULL]) };
        setup.audit(&[]).await.assert(0, &[part]);
    }
}

#[tokio::test]
async fn a_paging_rule_is_named_if_it_sends_its_value_in_a_label() {
    let drop = "alert_relabel_configs: [{action: labeldrop, regex: length, separator: ;, replacement: $1}]";
    for (severity, alerting, part) in [
        ("critical", "", "! QueueGrows has $value in the label length."),
        ("critical", drop, "✓ No problems"),
        ("warning", "", "✓ No problems"),
    ] {
        let rule = format!("QueueGrows severity={severity}") + " length={{$value}}";
        let setup = Setup { alerting, ..Setup::new("chat", &[CRITICAL], &[DISK_FULL, &rule]) };
        setup.audit(&["--delivery.pagers=pagerduty"]).await.assert(0, &[part]);
    }
}

#[tokio::test]
async fn an_entry_that_lists_no_alertmanager_does_not_count_as_other_relabeling() {
    let alerting = "alertmanagers: [{alert_relabel_configs: [{target_label: a, replacement: b}]}, \
                    {static_configs: [{targets: ['127.0.0.1:1']}]}]";
    let setup = Setup { alerting, ..Setup::new("oncall", &[], &["A"]) };
    setup.audit(&[]).await.assert(0, &["✓ No problems"]);
    let alerting = "alertmanagers: [{alert_relabel_configs: [{target_label: a, replacement: b}]}, \
                    {dns_sd_configs: [{}]}]";
    Setup { alerting, ..setup }.audit(&[]).await.assert(0, &["relabel alerts differently"]);
}

#[tokio::test]
async fn a_tip_counts_the_paging_rules_that_a_restart_can_resolve() {
    let mut setup = Setup::new("chat", &[CRITICAL], &[]);
    for (text, minutes) in [(DISK_FULL, 1), (DISK_FULL, 5), (DISK_FULL, 10), ("Chatter", 5)] {
        let mut rule = rule(text);
        rule["duration"] = (minutes * 60).into();
        setup.rules.push(rule);
    }
    let flags =
        |grace| json!({ "rules.alert.resend-delay": "1m", "rules.alert.for-grace-period": grace });
    setup.flags = flags("10m");
    let lines = ["✓ No problems", "alerts of 1 paging rule,", "--rules.alert.for-grace-period=1m."];
    setup.audit(&[]).await.assert(0, &lines);
    let engine_metrics = "prometheus_build_info{version=\"3.16.0\"} 1\n";
    let restoring = Setup { engine_metrics, ..setup.clone() };
    assert!(restoring.audit(&["--json"]).await.json()["tip"].is_null());
    setup.flags = flags("1m");
    assert!(setup.audit(&["--json"]).await.json()["tip"].is_null());
}
