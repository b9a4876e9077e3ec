//! A rule engine's `Watchdog` reveals its death, also after a reboot and despite relabeling.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::harness::{Sink, Tocsin, TocsinBuilder, eventually, wait_for_check, wait_for_pages};

const HOUR: u64 = 3_600;
const SILENT: &str = r#"is silent, and last pushed {alertname="Watchdog", env="prod"} at least"#;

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

async fn push_watchdog(tocsin: &Tocsin, seconds: u64) {
    let alerts = json!([{
        "labels": { "alertname": "Watchdog", "env": "prod" },
        "endsAt": (Timestamp::now() + Duration::from_secs(seconds)).to_string(),
        "generatorURL": "http://db-1/graph?g0.expr=1",
    }]);
    assert_eq!(tocsin.push(&alerts).await, Ok(200));
}

fn stored(tocsin: &Tocsin) -> Value {
    let text = std::fs::read(tocsin.directory().join("data/watchdogs.json"));
    serde_json::from_slice(&text.unwrap_or_default()).unwrap_or_default()
}

/// The rule engine runs, and then the host loses power. Only tocsin starts again.
async fn reboot_without_the_rule_engine(tocsin: &mut Tocsin) {
    push_watchdog(tocsin, HOUR).await;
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
    wait_for_check(&tocsin, 0, &["✓ Senders"]).await;
}

#[tokio::test]
async fn expiring_the_alert_forgets_a_removed_rule_engine() {
    let (alertmanager, hook) = (Sink::start().await, Sink::start().await);
    let tocsin = with_local_routes(forwarder(&alertmanager), &hook).start().await;
    push_watchdog(&tocsin, HOUR).await;
    push_watchdog(&tocsin, 2).await;
    wait_for_pages(&hook, "/hook", &["+RuleEngineSilent"]).await;
    tocsin.wait_for_log(&["A rule engine is late", "http://db-1"]).await;

    tocsin.printed(&["alert", "expire", "RuleEngineSilent"]).await;
    wait_for_pages(&hook, "/hook", &["+RuleEngineSilent", "-RuleEngineSilent"]).await;
    wait_for_check(&tocsin, 0, &["✓ Senders"]).await;
    eventually("the file is empty", || async { (stored(&tocsin) == json!([])).then_some(()) })
        .await;
}

#[tokio::test]
async fn a_forwarder_shows_a_dead_rule_engine_and_raises_no_alert() {
    let alertmanager = Sink::start().await;
    let mut tocsin = forwarder(&alertmanager).start().await;
    reboot_without_the_rule_engine(&mut tocsin).await;

    wait_for_check(&tocsin, 1, &["✗ Senders", SILENT, "alert add --end=-1m"]).await;
    assert_eq!(tocsin.firing("alertname").await, ["Watchdog"]);
    assert!(tocsin.command(&["check", "--forwarding"]).await.status.success());

    tocsin.printed(&["alert", "add", "--end=-1m", "Watchdog", "env=prod"]).await;
    wait_for_check(&tocsin, 1, &["✓ Senders"]).await;
}

#[tokio::test]
async fn relabeling_cannot_drop_the_alert_for_an_overdue_job() {
    let alertmanager = Sink::start().await;
    let jobs = "expected_alerts: [{name: export, matchers: [alertname=Export], within: 1s}]";
    let builder = forwarder(&alertmanager).file("jobs.yml", jobs).flag("--config.file=jobs.yml");
    let _tocsin = builder.start().await;
    assert_eq!(alertmanager.wait_for(1).await[0]["labels"]["expected"], "export");
}
