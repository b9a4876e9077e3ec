//! Whether firing alerts arrive at Alertmanager, at times that only mocks can report.

use serde_json::json;

use super::{Setup, audit, rule};
use crate::harness::ago;

const LACKS: &str = "has not received the firing alerts of A0.";
const UNKNOWN: &str = "✓ No problems found. ? Nothing shows that alerts reach Alertmanager.";

/// Each rule has `for: 10m`, and has fired for `seconds`.
fn firing(rules: usize, seconds: i64) -> Setup {
    let mut setup = Setup::new("oncall", &[], &[]);
    for name in (0..rules).map(|n| format!("A{n}")) {
        let mut rule = rule(&name);
        rule["state"] = "firing".into();
        rule["duration"] = 600.into();
        setup.rules.push(rule);
        let labels = json!({ "alertname": name });
        setup
            .alerts
            .push(json!({ "labels": labels, "state": "firing", "activeAt": ago(600 + seconds) }));
    }
    setup
}

#[tokio::test]
async fn a_missing_alert_is_an_error_only_with_push_errors_and_no_recent_startup() {
    for (seconds, lacks_alerts, has_push_errors, uptimes, code, part) in [
        (900, false, true, [900, 900], 0, "✓ No problems found. Receiver"),
        (0, true, false, [900, 900], 0, UNKNOWN),
        (121, true, false, [900, 900], 0, LACKS),
        (0, true, true, [900, 900], 0, "A0. Prometheus's pushes to http://127.0.0.1:"),
        (900, true, true, [0, 900], 0, LACKS),
        (900, true, true, [900, 0], 0, LACKS),
        (900, true, true, [900, 900], 1, LACKS),
    ] {
        let setup = Setup { lacks_alerts, has_push_errors, uptimes, ..firing(1, seconds) };
        setup.audit(&[]).await.assert(code, &[part]);
    }
}

#[tokio::test]
async fn the_errors_of_a_removed_target_count_for_nothing() {
    let engine_metrics =
        "prometheus_notifications_errors_total{alertmanager=\"http://old/api/v2/alerts\"} 1";
    let setup = Setup { engine_metrics, lacks_alerts: true, uptimes: [900; 2], ..firing(1, 900) };
    let printed = setup.audit(&[]).await;
    printed.assert(0, &[LACKS]);
    assert!(!printed.text.contains("http://old"), "{}", printed.text);
}

#[tokio::test]
async fn an_alert_that_relabeling_could_drop_is_not_missed() {
    let alerting = "alert_relabel_configs: [{source_labels: [env], regex: lab, action: drop}]";
    Setup { alerting, lacks_alerts: true, ..firing(1, 900) }
        .audit(&[])
        .await
        .assert(0, &[UNKNOWN, "may be dropped by relabeling"]);
}

#[tokio::test]
async fn a_storm_costs_three_lookups_each_with_all_labels() {
    let setup = firing(200, 900);
    let alertmanager = setup.alertmanager().await;
    let prometheus = setup.prometheus(&[alertmanager.address()]).await;
    audit(&prometheus.address(), &[]).await.assert(0, &["✓ No problems found."]);
    let mut lookups = alertmanager.requests();
    lookups.retain(|request| request.uri.path() == "/api/v2/alerts");
    assert_eq!(lookups.len(), 3);
    assert_eq!(lookups[0].uri.query(), Some("filter=alertname%3D%22A0%22&filter=site%3D%22eu%22"));
}
