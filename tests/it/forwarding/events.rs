//! Events that the binary forwards.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};

use crate::harness::{Alertmanager, Release, Reply, Sink, Tocsin, TocsinBuilder, ago, eventually};
use crate::intake::scripts::ROUTING;

/// Pushes an event, and returns true if tocsin lets it fire for over an hour.
async fn fires_long(tocsin: &Tocsin, name: &str) -> bool {
    assert_eq!(tocsin.push(&json!([{ "labels": { "alertname": name } }])).await, Ok(200));
    let alerts = tocsin.json(&format!("/api/v2/alerts?filter=alertname={name}")).await;
    alerts[0]["endsAt"].as_str().expect("an end") > ago(-3600).as_str()
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_timeout_is_alertmanagers_unless_tocsins_file_sets_one() {
    let config = format!("global: {{resolve_timeout: 4h10m}}\n{ROUTING}");
    let mut alertmanager = Alertmanager::start(Release::Newest, &config).await;
    let mut tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    eventually("its timeout", || async { fires_long(&tocsin, "Up").await.then_some(()) }).await;

    alertmanager.kill().await;
    tocsin.stop().await;
    tocsin.start().await;
    eventually("the stored one", || async { fires_long(&tocsin, "Down").await.then_some(()) })
        .await;

    tocsin.stop().await;
    tocsin.set_config(
        "global: {resolve_timeout: 10m}\n\
         alerting: {alertmanagers: [{file_sd_configs: [{files: [alertmanagers.json]}]}]}\n",
    );
    tocsin.start().await;
    assert!(!fires_long(&tocsin, "Own").await);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_reboot_loses_no_event_and_those_without_an_end_start_again() {
    let mut alertmanager = Alertmanager::start(Release::Newest, ROUTING).await;
    let mut tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    let events = json!([
        { "labels": { "n": "bare" } },
        { "labels": { "n": "started" }, "startsAt": ago(7200) },
        {
            "labels": { "n": "linked" }, "generatorURL": "https://ci.example.org/jobs/1",
            "startsAt": ago(7200), "endsAt": ago(-600),
        },
    ]);
    for _ in 0..2 {
        assert_eq!(tocsin.push(&events).await, Ok(200));
    }
    all_three(&alertmanager).await;

    tocsin.stop().await;
    alertmanager.kill().await;
    alertmanager.start_again().await;
    tocsin.start().await;

    let mut alerts = all_three(&alertmanager).await;
    alerts.retain(|alert| alert["startsAt"].as_str() > Some(ago(3600).as_str()));
    let restarted: BTreeSet<_> =
        alerts.iter().filter_map(|it| it["labels"]["n"].as_str()).collect();
    assert_eq!(restarted, ["bare", "started"].into());
}

async fn all_three(alertmanager: &Alertmanager) -> Vec<Value> {
    let listed = || async { Some(alertmanager.alerts().await).filter(|all| all.len() == 3) };
    eventually("three events", listed).await
}

#[tokio::test]
async fn an_event_that_times_out_at_a_failing_alertmanager_is_sent_again() {
    let (sink, has_accepted) = (Sink::start().await, AtomicBool::new(false));
    sink.set_handler(move |request| {
        let is_failing = has_accepted.fetch_or(!request.alerts().is_empty(), Ordering::Relaxed);
        if is_failing { Reply::Status(429) } else { Reply::Ok }
    });
    // The timeout must outlast any stall while tocsin records the acceptance.
    let config = json!({
        "global": { "resolve_timeout": "10s" },
        "alerting": { "alertmanagers": [{ "static_configs": [{ "targets": [sink.address()] }] }] },
    });
    let tocsin = TocsinBuilder::new(&config.to_string()).start().await;
    assert_eq!(tocsin.push(&json!([{ "labels": { "n": "once" } }])).await, Ok(200));
    sink.wait_for(1).await;

    // This shows the failure sooner than a probe.
    assert_eq!(tocsin.push(&json!([{ "labels": { "n": "other" } }])).await, Ok(200));
    eventually("a second copy", || async {
        sink.bodies()[1..].iter().any(|body| body.to_string().contains("once")).then_some(())
    })
    .await;
}

#[tokio::test]
async fn alert_expire_withdraws_an_event_that_waits_past_its_timeout() {
    let sink = Sink::start().await;
    sink.set_reply(Reply::Status(503));
    let config = json!({
        "global": { "resolve_timeout": "1s" },
        "alerting": { "alertmanagers": [{ "static_configs": [{ "targets": [sink.address()] }] }] },
    });
    let tocsin = TocsinBuilder::new(&config.to_string()).start().await;
    for name in ["Retired", "Wanted"] {
        tocsin.printed(&["alert", "add", name]).await;
    }
    eventually("the timeouts", || async {
        (tocsin.json("/api/v2/alerts").await == json!([])).then_some(())
    })
    .await;

    assert_eq!(tocsin.printed(&["alert", "expire", "Retired"]).await, "1 alerts resolved\n");
    assert_eq!(tocsin.printed(&["alert", "expire", "Retired"]).await, "0 alerts resolved\n");

    sink.set_reply(Reply::Ok);
    assert_eq!(tocsin.push(&json!([{ "labels": { "alertname": "Last" } }])).await, Ok(200));
    // The two can arrive in separate requests, in either order.
    let mut sent = eventually("the other events", || async {
        let all = sink.accepted();
        let has = |name: &str| all.iter().any(|it| it["labels"]["alertname"] == name);
        (has("Last") && has("Wanted")).then_some(all)
    })
    .await;
    // A firing event has no end.
    sent.retain(|alert| alert["endsAt"] == "0001-01-01T00:00:00.000Z");
    let firing =
        BTreeSet::from_iter(sent.iter().filter_map(|it| it["labels"]["alertname"].as_str()));
    assert!(firing.contains("Wanted") && !firing.contains("Retired"), "{sent:?}");
}
