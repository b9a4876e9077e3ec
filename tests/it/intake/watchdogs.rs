//! A rule engine's `Watchdog` reveals its death, also after a reboot and despite relabeling.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::process::Command;

use crate::harness::{
    Alertmanager, Release, Reply, Sink, Tocsin, TocsinBuilder, binary, eventually, wait_for_check,
    wait_for_pages,
};

const HOUR: u64 = 3_600;
const SILENT: &str = r#"is silent, and last pushed Watchdog{env="prod"} "#;

/// Only forwards alerts with `env="prod"`.
fn forwarder(alertmanager: &Sink) -> TocsinBuilder {
    let alerting = json!({
        "alertmanagers": [{ "static_configs": [{ "targets": [alertmanager.address()] }] }],
        "alert_relabel_configs": [{ "action": "keep", "source_labels": ["env"], "regex": "prod" }],
    });
    TocsinBuilder::new(&json!({ "alerting": alerting }).to_string())
}

fn with_local_routes(builder: TocsinBuilder, hook: &Sink) -> TocsinBuilder {
    let routes = format!(
        "route: {{receiver: hook, group_by: ['...'], group_wait: 0s, group_interval: 1s,\n  \
         routes: [{{matchers: [severity!=critical], receiver: discard}}]}}\n\
         receivers: [{{name: hook, webhook_configs: [{{url: 'http://{}/hook'}}]}}, {{name: discard}}]",
        hook.address()
    );
    builder
        .file("routes.yml", routes)
        .flag("--config.file=routes.yml")
        .flag("--delivery.local=always")
}

fn watchdog(mut labels: Value, seconds: u64) -> Value {
    (labels["alertname"], labels["env"]) = (json!("Watchdog"), json!("prod"));
    json!({
        "labels": labels,
        "endsAt": (Timestamp::now() + Duration::from_secs(seconds)).to_string(),
        "generatorURL": "http://db-1/graph?g0.expr=1",
    })
}

async fn push_watchdog(tocsin: &Tocsin, seconds: u64) {
    assert_eq!(tocsin.push(&json!([watchdog(json!({}), seconds)])).await, Ok(200));
}

/// Rule engines with these labels push once, and die.
async fn push_and_die(tocsin: &Tocsin, engines: &[Value]) {
    let alerts = Value::from_iter(engines.iter().map(|labels| watchdog(labels.clone(), 2)));
    assert_eq!(tocsin.push(&alerts).await, Ok(200));
}

/// The `RuleEngineSilent` whose Watchdog has this label value, as the sink first accepted it.
async fn death(sink: &Sink, value: &str) -> Value {
    let is_it = |alert: &Value| alert["labels"]["watchdog"].to_string().contains(value);
    eventually(value, || async { sink.accepted().into_iter().find(is_it) }).await
}

fn stored(tocsin: &Tocsin) -> Value {
    let text = std::fs::read(tocsin.directory().join("data/watchdogs.json"));
    serde_json::from_slice(&text.unwrap_or_default()).unwrap_or_default()
}

/// The rule engine runs, and then the host loses power. Only tocsin starts again.
async fn reboot_without_the_rule_engine(tocsin: &mut Tocsin) {
    push_watchdog(tocsin, HOUR).await;
    let is_stored = || stored(tocsin)[0]["sender"] == "http://db-1";
    eventually("the Watchdog is stored", || async { is_stored().then_some(()) }).await;
    tocsin.kill().await;

    // A short validity from the start could end before the crash.
    let mut records = stored(tocsin);
    records[0]["validity"]["secs"] = json!(1);
    tocsin.set_file("data/watchdogs.json", &records.to_string());
    tocsin.start().await;
}

#[tokio::test]
async fn a_rule_engine_that_does_not_start_after_a_reboot_pages_once() {
    let (alertmanager, hook) = (Sink::start().await, Sink::start().await);
    let mut tocsin = with_local_routes(forwarder(&alertmanager), &hook).start().await;
    reboot_without_the_rule_engine(&mut tocsin).await;

    wait_for_pages(&hook, "/hook", &["+RuleEngineSilent"]).await;
    tocsin.wait_for_log(&["A rule engine stopped sending", "http://db-1"]).await;
    assert_eq!(tocsin.metric("tocsin_rule_engine_silent_alerts", &["db-1"]).await, Some(1.0));
    tocsin.stop().await;
    tocsin.start().await;
    wait_for_check(&tocsin, 1, &["✗ Senders", SILENT, "alert expire RuleEngineSilent"]).await;

    push_watchdog(&tocsin, HOUR).await;
    wait_for_pages(&hook, "/hook", &["+RuleEngineSilent", "-RuleEngineSilent"]).await;
    wait_for_check(&tocsin, 0, &["✓ Senders        http://db-1 last pushed"]).await;
}

#[tokio::test]
async fn a_forwarder_reports_each_death_with_a_command_that_clears_only_that_one() {
    let alertmanager = Sink::start().await;
    let tocsin = forwarder(&alertmanager).start().await;
    let retired = "retired's {1}, \"a\"";
    push_and_die(&tocsin, &[json!({ "site": retired }), json!({ "site": "crashed" })]).await;
    let alert = death(&alertmanager, "retired").await;
    death(&alertmanager, "crashed").await;
    let printed = wait_for_check(&tocsin, 1, &["FAILED  http://db-1 is silent"]).await;
    assert!(!printed.contains("Forwarding works"), "{printed}");

    let description = alert["annotations"]["description"].as_str().expect("a description");
    assert!(description.starts_with("Watchdog{"), "{description}");
    let arguments = description.split('`').nth(1).and_then(|it| it.strip_prefix("tocsin"));
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(format!("\"$0\"{}", arguments.expect("a command"))).arg(binary());
    let output = shell.env("TOCSIN_URL", tocsin.url("")).output().await.expect("a shell");
    assert_eq!(output.stdout, b"1 alerts resolved\n", "{output:?}");
    let printed = wait_for_check(&tocsin, 1, &["crashed"]).await;
    assert!(!printed.contains("retired"), "{printed}");

    tocsin.printed(&["alert", "expire", "RuleEngineSilent"]).await;
    wait_for_check(&tocsin, 0, &["✓ Senders"]).await;
    eventually("the file is empty", || async { (stored(&tocsin) == json!([])).then_some(()) })
        .await;
}

#[tokio::test]
async fn a_death_stops_the_heartbeat_only_until_it_is_reported() {
    let (alertmanager, switch) = (Sink::start().await, Sink::start().await);
    // Forwarding still works if one alert is rejected.
    alertmanager.set_handler(|request| {
        let is_death = request.alerts().iter().any(|it| it["labels"]["watchdog"].is_string());
        if is_death { Reply::Status(400) } else { Reply::Ok }
    });
    let builder =
        forwarder(&alertmanager).flag(format!("--heartbeat.url=http://{}/", switch.address()));
    let tocsin = builder.start().await;
    push_and_die(&tocsin, &[json!({})]).await;
    wait_for_check(&tocsin, 1, &["alert expire", "? Heartbeat      paused"]).await;

    alertmanager.set_handler(|_| Reply::Ok);
    tocsin.printed(&["rejected", "retry"]).await;
    wait_for_check(&tocsin, 1, &[SILENT, "✓ Heartbeat      last sent"]).await;
}

#[tokio::test]
async fn a_watchdog_that_its_rule_engine_resolves_pages() {
    let (alertmanager, hook) = (Sink::start().await, Sink::start().await);
    let tocsin = with_local_routes(forwarder(&alertmanager), &hook).start().await;
    push_watchdog(&tocsin, 2).await;
    push_watchdog(&tocsin, 0).await;
    wait_for_pages(&hook, "/hook", &["+RuleEngineSilent"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_death_pages_its_own_team_unless_its_labels_lead_to_the_switch_or_to_no_one() {
    let hook = Sink::start().await;
    let receiver = |name: &str| json!({ "name": name, "webhook_configs": [{ "url": format!("http://{}/", hook.address()) }] });
    let route =
        |matcher: &str, receiver: &str| json!({ "matchers": [matcher], "receiver": receiver });
    let config = json!({
        "route": { "receiver": "on-call", "group_by": ["..."], "group_wait": "0s", "routes": [
            route("heartbeat=yes", "switch"),
            route("alertname=Watchdog", "discard"),
            route("team=b", "team-b"),
            route("team=lab", "discard"),
        ] },
        "receivers": [receiver("on-call"), receiver("team-b"), receiver("switch"), { "name": "discard" }],
    });
    let alertmanager = Alertmanager::start(Release::Newest, &config.to_string()).await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    let engines = [json!({ "team": "b" }), json!({ "team": "lab" }), json!({ "heartbeat": "yes" })];
    push_and_die(&tocsin, &engines).await;

    let paged = eventually("three pages", || async {
        let mut bodies = hook.bodies();
        bodies.retain(|body| body["commonLabels"]["alertname"] == "RuleEngineSilent");
        (bodies.len() == 3).then_some(bodies)
    });
    let mut receivers = Vec::from_iter(paged.await.iter().map(|body| body["receiver"].to_string()));
    receivers.sort();
    assert_eq!(receivers.concat(), r#""on-call""on-call""team-b""#);
}

#[tokio::test]
async fn a_watchdog_beyond_the_limits_fails_the_check() {
    let engines = (0..2_001).map(|number| watchdog(json!({ "site": number.to_string() }), HOUR));
    let large = json!([watchdog(json!({ "site": "x".repeat(4_096) }), HOUR)]);
    for alerts in [engines.collect(), large] {
        let alertmanager = Sink::start().await;
        let tocsin = forwarder(&alertmanager).start().await;
        assert_eq!(tocsin.push(&alerts).await, Ok(200));
        wait_for_check(&tocsin, 1, &["✗ Senders        a Watchdog is not watched"]).await;
    }
}

#[tokio::test]
async fn relabeling_cannot_drop_the_alert_for_an_overdue_job() {
    let alertmanager = Sink::start().await;
    let jobs = "expected_alerts: [{name: export, matchers: [alertname=Export], within: 1s}]";
    let builder = forwarder(&alertmanager).file("jobs.yml", jobs).flag("--config.file=jobs.yml");
    let _tocsin = builder.start().await;
    assert_eq!(alertmanager.wait_for(1).await[0]["labels"]["expected"], "export");
}

#[tokio::test]
async fn every_entry_gets_an_own_alert_only_if_none_would_keep_it() {
    let (prod, dev) = (Sink::start().await, Sink::start().await);
    let entries = [(&prod, "prod"), (&dev, "dev")].map(|(sink, env)| {
        json!({
            "static_configs": [{ "targets": [sink.address()] }],
            "alert_relabel_configs": [{ "action": "keep", "source_labels": ["env"], "regex": env }],
        })
    });
    let jobs = "expected_alerts:\n\
                - {name: owned, matchers: [alertname=A], within: 1s, labels: {env: prod}}\n\
                - {name: unowned, matchers: [alertname=B], within: 3s}";
    let builder =
        TocsinBuilder::new(&json!({ "alerting": { "alertmanagers": entries } }).to_string());
    let _tocsin = builder.file("jobs.yml", jobs).flag("--config.file=jobs.yml").start().await;
    prod.wait_for(2).await;
    dev.wait_for(1).await;
    assert!(dev.accepted_labels("expected").iter().all(|name| name == "unowned"));
}
