//! tocsin and a real Alertmanager restart together.

use super::alertmanager_yml;
use crate::harness::{Alertmanager, Api, Release, Sink, TocsinBuilder, ago};

/// Pushes a rule engine's alert that ends in `ends_in` seconds.
fn alerts(name: &str, ends_in: i64) -> serde_json::Value {
    serde_json::json!([{
        "labels": { "alertname": name, "job": "shop" },
        "startsAt": "2026-01-01T00:00:00Z",
        "endsAt": ago(-ends_in),
        "generatorURL": "http://prometheus/graph?g0.expr=up",
    }])
}

async fn push(to: &Api, name: &str, ends_in: i64) {
    assert_eq!(to.push(&alerts(name, ends_in)).await, Ok(200));
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_pending_resolve_does_not_close_an_incident_in_which_a_restored_alert_fires() {
    let hook = Sink::start().await;
    let mut alertmanager = Alertmanager::start(Release::Newest, &alertmanager_yml(&hook)).await;
    let mut tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    push(&tocsin, "A", 3600).await;
    push(&tocsin, "B", 3600).await;
    hook.wait_for_body(|body| body["alerts"].as_array().is_some_and(|alerts| alerts.len() == 2))
        .await;
    // The Alertmanager writes its notification log after the webhook has responded.
    let canary =
        |job: &str| serde_json::json!([{ "labels": { "alertname": "Canary", "job": job } }]);
    assert_eq!(tocsin.push(&canary("before")).await, Ok(200));
    hook.wait_for_body(|body| body["groupLabels"]["job"] == "before").await;

    alertmanager.stop().await;
    assert_eq!(tocsin.push_over_socket(&alerts("B", -1)).await, 200);
    tocsin.stop().await;
    alertmanager.start_again().await;
    tocsin.start().await;
    // Firing alerts flow while the resolve is held. Two of them outlast the first flush of any
    // group.
    for job in ["after", "later"] {
        assert_eq!(tocsin.push(&canary(job)).await, Ok(200));
        hook.wait_for_body(|body| body["groupLabels"]["job"] == job).await;
    }

    // Unless it is resent, the restored resolve also waits 2m30s for other senders.
    assert_eq!(tocsin.push_over_socket(&alerts("B", -1)).await, 200);
    assert_eq!(tocsin.push(&canary("before")).await, Ok(200));
    push(&tocsin, "A", 3600).await;
    hook.wait_for_body(has_resolve).await;
    assert!(hook.bodies().iter().all(|body| body["status"] == "firing"), "{:?}", hook.bodies());
}

fn has_resolve(notification: &serde_json::Value) -> bool {
    notification["alerts"]
        .as_array()
        .into_iter()
        .flatten()
        .any(|alert| alert["status"] == "resolved")
}
