//! tocsin between a real Prometheus and real Alertmanagers.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;

use crate::harness::{
    Alertmanager, Prometheus, Release, Sink, TocsinBuilder, ago, eventually, eventually_within,
    full,
};

/// Two rules on constant series.
const RULES: &str = r#"
groups:
  - name: hosts
    interval: 1s
    rules:
      - alert: InstanceDown
        expr: label_replace(vector(0), "instance", "db1:9100", "", "") == 0
        for: 1s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is down"
      - alert: CpuHigh
        expr: label_replace(vector(93.456), "instance", "web1:9100", "", "") > 80
        for: 1s
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.instance }}: CPU at {{ humanize $value }} %"
"#;

fn prometheus_yml(tocsin: &str) -> String {
    format!(
        "global:\n  evaluation_interval: 1s\nrule_files: [rules.yml]\nalerting:\n  alertmanagers:\n    \
         - static_configs:\n        - targets: ['{tocsin}']\n"
    )
}

fn alertmanager_yml(webhook: &Sink) -> String {
    format!(
        "route:\n  receiver: hook\n  group_by: [job]\n  group_wait: 1s\n  group_interval: 1s\n  repeat_interval: 1h\n\
         receivers:\n  - name: hook\n    webhook_configs:\n      - url: 'http://{}/'\n        send_resolved: true\n",
        webhook.address()
    )
}

fn names(alerts: &[Value]) -> BTreeSet<String> {
    alerts
        .iter()
        .filter_map(|alert| alert["labels"]["alertname"].as_str().map(str::to_owned))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs real peers"]
async fn prometheus_fires_and_both_alertmanagers_show_it() {
    let webhook = Sink::start().await;
    let mut first = Alertmanager::start(Release::Newest, &alertmanager_yml(&webhook)).await;
    let second = Alertmanager::start(Release::Newest, &alertmanager_yml(&webhook)).await;
    let mut tocsin = TocsinBuilder::new(
        "global:\n  external_labels:\n    site: eu1\n    replica: a\nalerting:\n  alert_relabel_configs:\n    \
         - action: labeldrop\n      regex: replica\n  alertmanagers:\n    - file_sd_configs:\n        - files: [alertmanagers.json]\n",
    )
    .start()
    .await;
    tocsin.set_targets(&[first.address(), second.address()]);
    let prometheus = Prometheus::start("3.", &prometheus_yml(&tocsin.address()), RULES).await;

    for alertmanager in [&first, &second] {
        let alerts = eventually("both alerts at the Alertmanager", || async {
            let alerts = alertmanager.alerts().await;
            (alerts.len() == 2).then_some(alerts)
        })
        .await;
        let cpu =
            alerts.iter().find(|alert| alert["labels"]["alertname"] == "CpuHigh").expect("CpuHigh");
        assert_eq!(
            cpu["labels"],
            serde_json::json!({
                "alertname": "CpuHigh", "instance": "web1:9100", "severity": "info", "site": "eu1",
            })
        );
        assert_eq!(cpu["annotations"]["summary"], "web1:9100: CPU at 93.46 %");
    }

    // One Alertmanager restarts empty, and gets the alerts back without waiting for a resend from
    // Prometheus.
    first.kill().await;
    first.start_again().await;
    eventually("the alerts are back", || async {
        (names(&first.alerts().await).len() == 2).then_some(())
    })
    .await;

    // One alert resolves.
    let only_down = RULES.replace("vector(93.456)", "vector(13)");
    prometheus.set_rules(&only_down).await;
    eventually("CpuHigh resolves at both", || async {
        let left = [names(&first.alerts().await), names(&second.alerts().await)];
        left.iter().all(|names| names.iter().eq(["InstanceDown"])).then_some(())
    })
    .await;
    tocsin.assert_balance().await;
    assert_eq!(tocsin.stop().await, Some(0));
}

/// Two alerts of one group are paged, and one resolves while the Alertmanager restarts. The
/// receiver must be told that the other still fires.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs real peers"]
async fn an_alert_resolved_during_a_restart_does_not_close_the_incident() {
    let webhook = Sink::start().await;
    let mut alertmanager = Alertmanager::start(Release::Newest, &alertmanager_yml(&webhook)).await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    // Without a rule's link it would be an event, whose resolve is held for 2m30s.
    let alert = |name: &str, ends_at: &str| {
        let mut alert = alert("shop", name, Some(ends_at));
        alert["generatorURL"] = "http://prometheus/graph?g0.expr=up".into();
        alert
    };
    let later = &ago(-3600);
    assert_eq!(
        tocsin.push(&serde_json::json!([alert("One", later), alert("Two", later)])).await,
        Ok(200)
    );
    let pages_both = || {
        webhook
            .bodies()
            .last()
            .is_some_and(|body| body["alerts"].as_array().is_some_and(|alerts| alerts.len() == 2))
    };
    eventually("the page about both", || async { pages_both().then_some(()) }).await;

    alertmanager.stop().await;
    let resolve = serde_json::json!([alert("One", &ago(1))]);
    assert_eq!(tocsin.push(&resolve).await, Ok(200));
    let before = webhook.received().len();
    alertmanager.start_again().await;
    eventually("a notification about the resolved alert", || async {
        // A rule engine repeats its resolve. The one from before the restart would wait for other senders.
        assert_eq!(tocsin.push(&resolve).await, Ok(200));
        (webhook.received().len() > before).then_some(())
    })
    .await;
    let statuses = |body: &Value| {
        let alerts = body["alerts"].as_array().cloned().unwrap_or_default();
        alerts
            .iter()
            .map(|alert| alert["status"].as_str().unwrap_or_default().to_owned())
            .collect::<BTreeSet<_>>()
    };
    let message = webhook.bodies().pop().expect("a message");
    assert_eq!(
        statuses(&message),
        BTreeSet::from(["firing".to_owned(), "resolved".to_owned()]),
        "{message}"
    );
    for body in webhook.bodies() {
        assert_eq!(
            body["status"],
            "firing",
            "never all resolved: {body}\n{:#?}\n{}",
            webhook.received(),
            tocsin.log()
        );
    }
    tocsin.assert_balance().await;
}

/// A script pushes an alert with only labels, and nothing else is ever pushed. The Alertmanager stops
/// within `group_wait`, or before the push if it is to be down for an `outage`.
async fn assert_a_single_push_pages_once(outage: Duration, restarts_tocsin: bool) {
    let webhook = Sink::start().await;
    let config = alertmanager_yml(&webhook);
    let waiting = config.replace("group_wait: 1s", "group_wait: 1h");
    let mut alertmanager = Alertmanager::start(Release::Newest, &waiting).await;
    let mut tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    if !outage.is_zero() {
        alertmanager.stop().await;
    }
    let alert = serde_json::json!([{ "labels": { "alertname": "ExportFailed" } }]);
    assert_eq!(tocsin.push_over_socket(&alert).await, 200);
    if outage.is_zero() {
        eventually("the alert", || async { alertmanager.alerts().await.pop() }).await;
        alertmanager.stop().await;
    }
    tokio::time::sleep(outage).await;
    if restarts_tocsin {
        tocsin.crash_and_restart().await;
    }
    alertmanager.set_config(&config);
    alertmanager.start_again().await;
    let page = || async { webhook.bodies().pop() };
    eventually_within(Duration::from_mins(2), "the page", page).await;
    // Several flushes.
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(webhook.messages("/"), ["ExportFailed firing"]);
    tocsin.assert_balance().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs real peers"]
async fn a_single_push_survives_a_restart_within_group_wait() {
    tokio::join!(
        assert_a_single_push_pages_once(Duration::ZERO, false),
        assert_a_single_push_pages_once(Duration::ZERO, true),
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn long_a_single_push_survives_an_outage_beyond_its_timeout() {
    let outage = Duration::from_secs(390);
    tokio::join!(
        assert_a_single_push_pages_once(outage, false),
        assert_a_single_push_pages_once(outage, true),
    );
}

/// With `ends_at` of `None`, the Alertmanager applies its `resolve_timeout`.
fn alert(job: &str, name: &str, ends_at: Option<&str>) -> Value {
    let mut alert = serde_json::json!({
        "labels": { "alertname": name, "job": job },
        "annotations": { "summary": format!("{name} of {job}") },
        "startsAt": "2026-01-01T00:00:00Z",
    });
    if let Some(ends_at) = ends_at {
        alert["endsAt"] = ends_at.into();
    }
    alert
}

/// Groups in every state have been paged. tocsin is then restarted and killed, also during a
/// resend. No Alertmanager may notify because of that, over several flushes of each group.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs real peers"]
async fn restarting_tocsin_causes_no_alertmanager_notification() {
    let webhooks = [Sink::start().await, Sink::start().await];
    let mut alertmanagers = Vec::new();
    for webhook in &webhooks {
        let alertmanager = Alertmanager::start(Release::Newest, &alertmanager_yml(webhook)).await;
        alertmanagers.push(alertmanager);
    }
    let addresses: Vec<_> = alertmanagers.iter().map(Alertmanager::address).collect();
    let mut tocsin = TocsinBuilder::forwarding_to(&addresses).start().await;
    // An alert without `endsAt` gets one at an Alertmanager that is discovered later.
    let discovered = "prometheus_notifications_alertmanagers_discovered";
    tocsin.wait_for_metric(discovered, 2.0).await;
    let later = Some("2100-01-01T00:00:00Z");
    let fires = [
        alert("fires", "One", later),
        alert("fires", "Two", later),
        alert("open", "Forever", None),
        alert("partly", "Left", later),
    ];
    let ends = |ends_at: Option<&str>| {
        [
            alert("partly", "Over", ends_at),
            alert("over", "One", ends_at),
            alert("over", "Two", ends_at),
        ]
    };
    assert_eq!(tocsin.push(&Value::from([&fires[..], &ends(later)].concat())).await, Ok(200));
    let notified = |webhook: &Sink, status: &str, jobs: &[&str]| {
        let bodies = webhook.bodies();
        let of = |job: &str| bodies.iter().rev().find(|body| body["groupLabels"]["job"] == job);
        jobs.iter().all(|job| {
            of(job).is_some_and(|body| {
                let alerts = body["alerts"].as_array().into_iter().flatten();
                alerts.filter(|alert| alert["status"] == status).count() > 0
            })
        })
    };
    for webhook in &webhooks {
        eventually("the firing alerts are notified", || async {
            notified(webhook, "firing", &["fires", "open", "partly", "over"]).then_some(())
        })
        .await;
    }
    assert_eq!(tocsin.push(&Value::from(ends(Some(&ago(1))).to_vec())).await, Ok(200));
    for webhook in &webhooks {
        eventually("the resolves are notified", || async {
            notified(webhook, "resolved", &["partly", "over"]).then_some(())
        })
        .await;
    }
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;

    let before = webhooks.each_ref().map(|webhook| webhook.received().len());
    let log_queries = async |alertmanager: &Alertmanager| {
        alertmanager.metric("alertmanager_nflog_queries_total", &[]).await.expect("a number")
    };
    for round in 0..if full() { 10 } else { 2 } {
        if round % 2 == 0 {
            assert_eq!(tocsin.stop().await, Some(0));
        } else {
            assert_eq!(tocsin.push(&Value::from(fires.to_vec())).await, Ok(200));
            tokio::time::sleep(Duration::from_millis(fastrand::u64(0..20))).await;
            tocsin.kill().await;
        }
        tocsin.start().await;
        tocsin.wait_for_metric(discovered, 2.0).await;
        assert_eq!(tocsin.push(&Value::from(fires.to_vec())).await, Ok(200));
        for alertmanager in &alertmanagers {
            let address = alertmanager.address();
            eventually("the Alertmanager receives the resends", || async {
                let sent =
                    tocsin.metric("prometheus_notifications_sent_total", &[&address]).await?;
                (sent >= fires.len() as f64).then_some(())
            })
            .await;
            // Three groups are left. Wait for three flushes of each.
            let queries_before = log_queries(alertmanager).await;
            eventually("the Alertmanager flushes its groups", || async {
                let now = webhooks.each_ref().map(|webhook| webhook.received().len());
                assert_eq!(
                    now,
                    before,
                    "in round {round}: {:#?}\n{}",
                    webhooks[0].bodies(),
                    tocsin.log()
                );
                (log_queries(alertmanager).await >= queries_before + 9.0).then_some(())
            })
            .await;
        }
    }

    // Both Alertmanagers still receive updates.
    let ends = fires.clone().map(|mut alert| {
        alert["endsAt"] = ago(1).into();
        alert
    });
    assert_eq!(tocsin.push(&Value::from(ends.to_vec())).await, Ok(200));
    for webhook in &webhooks {
        eventually("all alerts have resolved", || async {
            notified(webhook, "resolved", &["fires", "open", "partly"]).then_some(())
        })
        .await;
    }
    tocsin.assert_balance().await;
}
