//! `expected_alerts`, and a `Watchdog` that is routed to a dead man's switch.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::harness::{Prometheus, Reply, Sink, TocsinBuilder, eventually};

const EXPECTED: &str = "expected_alerts:
- {name: eu, matchers: [alertname=Watchdog], within: 1s, labels: {team: sre}}";

fn with_tocsin_yml(builder: TocsinBuilder, text: &str) -> TocsinBuilder {
    let path = builder.directory().join("tocsin.yml");
    builder.file("tocsin.yml", text).flag(format!("--config.file={}", path.display()))
}

fn alertmanager_yml(sink: &Sink) -> String {
    format!(
        "route: {{receiver: oncall, group_by: [alertname], group_wait: 0s, group_interval: 1s}}\n\
         receivers: [{{name: oncall, webhook_configs: [{{url: 'http://{}'}}]}}]\n",
        sink.address()
    )
}

fn is_missing_alert(body: &Value, status: &str) -> bool {
    let labels = json!({
        "alertname": "ExpectedAlertMissing", "expected": "eu", "severity": "critical", "team": "sre"
    });
    body["commonLabels"] == labels && body["status"] == status
}

#[tokio::test]
async fn a_missing_heartbeat_notifies_and_resolves_after_a_restart() {
    let sink = Sink::start().await;
    let builder = TocsinBuilder::new(&alertmanager_yml(&sink));
    let mut tocsin = with_tocsin_yml(builder, EXPECTED).start().await;
    sink.wait_for_body(|body| is_missing_alert(body, "firing")).await;
    let ready = tocsin.get("/-/ready?verbose").await.unwrap();
    assert!(ready.contains("eu is missing"), "{ready}");

    tocsin.stop().await;
    tocsin.set_file("tocsin.yml", &EXPECTED.replace("1s", "1h"));
    tocsin.start().await;
    assert!(tocsin.get("/-/ready?verbose").await.unwrap().contains("eu is missing"));
    tocsin.push(&json!([{ "labels": { "alertname": "Watchdog" } }])).await.unwrap();
    sink.wait_for_body(|body| is_missing_alert(body, "resolved")).await;

    let gauge = "tocsin_expected_alert_last_received_timestamp_seconds";
    let received = tocsin.metric(gauge, &["eu"]).await.unwrap();
    assert!(received > 0.0);
    tocsin.stop().await;
    tocsin.start().await;
    assert_eq!(tocsin.metric(gauge, &["eu"]).await, Some(received));
}

#[tokio::test]
async fn a_name_cannot_forge_a_line_of_the_readiness() {
    let expected = EXPECTED.replace("name: eu", r#"name: "eu\nforged: \e[2J""#);
    let tocsin = with_tocsin_yml(TocsinBuilder::forwarding_to(&[]), &expected).start().await;
    let ready = eventually("the alert is missing", || async {
        tocsin.get("/-/ready?verbose").await.filter(|ready| ready.contains("is missing"))
    })
    .await;
    assert!(ready.contains(r"eu forged: \u001b[2J is missing"), "{ready}");
    assert!(!ready.contains("\nforged") && !ready.contains('\u{1b}'), "{ready}");
}

#[tokio::test]
async fn a_sidecar_forwards_the_alert_until_the_entry_is_removed() {
    let alertmanager = Sink::start().await;
    let builder = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]);
    let tocsin = with_tocsin_yml(builder, EXPECTED).start().await;
    let firing = alertmanager.wait_for(1).await.remove(0);
    assert_eq!(firing["labels"]["expected"], "eu");

    tocsin.set_file("tocsin.yml", "expected_alerts: []");
    assert_eq!(tocsin.reload().await.0, 200);
    eventually("the resolve is forwarded", || async {
        let last = alertmanager.accepted().pop()?;
        (last["endsAt"].as_str() < firing["endsAt"].as_str()).then_some(())
    })
    .await;
    assert_eq!(tocsin.firing("alertname").await, [""; 0]);
}

#[tokio::test]
async fn the_gauge_shows_a_failing_receiver_until_it_recovers() {
    let sink = Sink::start().await;
    sink.set_reply(Reply::Status(503));
    let tocsin = TocsinBuilder::new(&alertmanager_yml(&sink)).start().await;
    let failing = async || tocsin.metric("tocsin_receiver_failing", &["oncall", "webhook"]).await;
    tocsin.push(&json!([{ "labels": { "alertname": "Down" } }])).await.unwrap();
    eventually("the gauge is 1", || async { (failing().await == Some(1.0)).then_some(()) }).await;
    sink.set_reply(Reply::Ok);
    eventually("the gauge is 0", || async { (failing().await == Some(0.0)).then_some(()) }).await;
}

/// The inhibition's source excludes the `heartbeat` receiver. Otherwise an outage of the switch
/// would inhibit the only notification that can clear it.
const WATCHDOG_ROUTES: &str = r#"
route:
  receiver: oncall
  routes:
    - matchers: [alertname="Watchdog"]
      receiver: heartbeat
      group_wait: 0s
      group_interval: 1m
      repeat_interval: 1m
inhibit_rules:
  - source_matchers: [alertname="TocsinReceiverFailing", receiver!="heartbeat"]
    target_matchers: [alertname="Watchdog"]
receivers:
  - name: oncall
    webhook_configs:
      - url: https://pager.example.org/hooks/oncall
  - name: heartbeat
    webhook_configs:
      - url: https://switch.example.org/ping
        send_resolved: false
"#;

/// The shipped rule `TocsinReceiverFailing` inhibits the `Watchdog`, with short timers.
#[tokio::test]
#[ignore = "needs real peers"]
async fn the_outgoing_heartbeat_stops_while_a_receiver_fails() {
    let oncall = Sink::start().await;
    let switch = Sink::start().await;
    let recipe = WATCHDOG_ROUTES
        .replace("https://pager.example.org", &format!("http://{}", oncall.address()))
        .replace("https://switch.example.org", &format!("http://{}", switch.address()))
        .replace("1m", "500ms")
        .replace("route:\n", "route:\n  group_wait: 0s\n  group_interval: 1s\n");
    let tocsin = TocsinBuilder::new(&recipe).start().await;
    let targets = format!("static_configs: [{{targets: ['{}']}}]", tocsin.address());
    // The interval limits the scrape timeout, and a busy debug build needs more than 1s.
    let prometheus_yml = format!(
        "global: {{evaluation_interval: 1s, scrape_interval: 5s}}\nrule_files: [rules.yml]\n\
         scrape_configs: [{{job_name: tocsin, {targets}}}]\n\
         alerting: {{alertmanagers: [{{{targets}}}]}}\n"
    );
    let rules = include_str!("../../../examples/tocsin.rules.yml")
        .replace("== 1\n        for: 5m", "== 1\n        for: 1s")
        + "      - {alert: Watchdog, expr: vector(1)}\n";
    let _prometheus = Prometheus::start("3.", &prometheus_yml, &rules).await;
    eventually("heartbeats repeat", || async { (switch.count() > 1).then_some(()) }).await;

    oncall.set_reply(Reply::Status(503));
    tocsin.push(&json!([{ "labels": { "alertname": "Down" } }])).await.unwrap();
    let muted = "alertmanager_notifications_suppressed_total";
    eventually("heartbeats are inhibited", || async {
        tocsin.metric(muted, &["inhibition"]).await.filter(|count| *count > 1.0)
    })
    .await;

    let sent = switch.count();
    oncall.set_reply(Reply::Ok);
    eventually("heartbeats resume", || async { (switch.count() > sent).then_some(()) }).await;
}

#[tokio::test]
async fn a_heartbeat_that_came_due_while_tocsin_was_down_gets_time_to_arrive() {
    let sink = Sink::start().await;
    let builder = TocsinBuilder::new(&alertmanager_yml(&sink));
    std::fs::create_dir(builder.directory().join("data")).unwrap();
    let stored = r#"{"eu":{"firstLoaded":1,"lastReceived":1,"missing":false,"labels":{"a":"b"}}}"#;
    let builder = builder.file("data/expected_alerts.json", stored);
    let tocsin = with_tocsin_yml(builder, &EXPECTED.replace("1s", "1h")).start().await;
    tocsin.push(&json!([{ "labels": { "alertname": "Other" } }])).await.unwrap();
    assert_eq!(tocsin.firing("alertname").await, ["Other"]);
}

#[tokio::test]
async fn a_heartbeat_that_came_due_during_a_suspension_gets_time_to_arrive() {
    let sink = Sink::start().await;
    let builder = TocsinBuilder::new(&alertmanager_yml(&sink));
    let tocsin = with_tocsin_yml(builder, &EXPECTED.replace("1s", "3s")).start().await;
    tocsin.signal("STOP").await;
    tokio::time::sleep(Duration::from_secs(15)).await;
    let resumed_at = Timestamp::now();
    tocsin.signal("CONT").await;

    sink.wait_for_body(|body| is_missing_alert(body, "firing")).await;
    let raised_at: Timestamp =
        sink.bodies()[0]["alerts"][0]["startsAt"].as_str().unwrap().parse().unwrap();
    // A slow machine may raise it before the suspension.
    assert!(!(resumed_at..resumed_at + Duration::from_secs(2)).contains(&raised_at));
}
