//! An alert that an Alertmanager or its proxy rejects does not block other alerts.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use serde_json::Value;

use super::{fires, mock_alertmanager, push, sent};
use crate::harness::{Reply, TocsinBuilder, eventually, scaled};

/// Every request that contains the alert `Refused` gets `reply`.
async fn assert_only_the_bad_alert_is_dropped(reply: Reply) {
    let alertmanager = mock_alertmanager().await;
    let what = format!("the others arrive although one alert gets {reply:?}");
    alertmanager.set_handler(move |request| {
        let is_rejected =
            request.alerts().iter().any(|alert| alert["labels"]["alertname"] == "Refused");
        if is_rejected { reply.clone() } else { Reply::Ok }
    });
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
    push(&tocsin, &[fires("shop", "Refused", 3600.0)]).await;
    let others = scaled(6000);
    let name = |number: usize| format!("Other{number}");
    for first in (0..others).step_by(100) {
        let batch: Vec<Value> = (first..others.min(first + 100))
            .map(|number| fires("shop", &name(number), 3600.0))
            .collect();
        push(&tocsin, &batch).await;
    }
    eventually(&what, || async {
        let sent: BTreeSet<String> = sent(&alertmanager).into_iter().collect();
        (sent.len() == others).then_some(())
    })
    .await;
    // The bad alert is dropped and listed as rejected.
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    let queues = tocsin.get("/api/v1/queues").await.expect("a response");
    assert!(queues.contains("Refused"), "{queues}");
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_403_for_one_alert_drops_only_that_alert() {
    assert_only_the_bad_alert_is_dropped(Reply::Status(403)).await;
}

#[tokio::test]
async fn a_405_for_one_alert_drops_only_that_alert() {
    assert_only_the_bad_alert_is_dropped(Reply::Status(405)).await;
}

#[tokio::test]
async fn a_431_for_one_alert_drops_only_that_alert() {
    assert_only_the_bad_alert_is_dropped(Reply::Status(431)).await;
}

#[tokio::test]
async fn a_500_for_one_alert_drops_only_that_alert() {
    assert_only_the_bad_alert_is_dropped(Reply::Status(500)).await;
}

#[tokio::test]
async fn a_501_for_one_alert_drops_only_that_alert() {
    assert_only_the_bad_alert_is_dropped(Reply::Status(501)).await;
}

#[tokio::test]
async fn a_closed_connection_for_one_alert_drops_only_that_alert() {
    assert_only_the_bad_alert_is_dropped(Reply::Close).await;
}

/// The rejected alert is still shown after a restart, with the reason.
#[tokio::test]
async fn a_rejected_alert_is_remembered_across_a_restart() {
    let alertmanager = mock_alertmanager().await;
    alertmanager.set_handler(|request| {
        let is_rejected =
            request.alerts().iter().any(|alert| alert["labels"]["alertname"] == "Refused");
        if is_rejected { Reply::Status(400) } else { Reply::Ok }
    });
    let mut tocsin =
        TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
    push(&tocsin, &[fires("shop", "Refused", 3600.0), fires("shop", "Other", 3600.0)]).await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    push(&tocsin, &[fires("shop", "Another", 3600.0)]).await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    tocsin.kill().await;
    tocsin.start().await;
    eventually("the rejected alert is shown", || async {
        let queues = tocsin.get("/api/v1/queues").await?;
        (queues.contains("Refused") && queues.contains("400")).then_some(())
    })
    .await;
}

/// Random failures say nothing about an alert, so none may be dropped.
#[tokio::test]
async fn an_alertmanager_that_fails_at_random_receives_everything() {
    let alertmanager = mock_alertmanager().await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
        .flag("--alertmanager.notification-batch-size=10")
        .start()
        .await;
    let random = Mutex::new(fastrand::Rng::with_seed(7));
    alertmanager.set_handler(move |_| {
        let fails = random.lock().expect("an unpoisoned lock").bool();
        if fails { Reply::Status(500) } else { Reply::Ok }
    });
    let alerts: Vec<Value> =
        (0..60).map(|number| fires("shop", &format!("Alert{number}"), 3600.0)).collect();
    push(&tocsin, &alerts).await;
    eventually("all alerts", || async {
        let sent: BTreeSet<String> = sent(&alertmanager).into_iter().collect();
        (sent.len() == alerts.len()).then_some(())
    })
    .await;
    tocsin.assert_balance().await;
}

/// Every request fails for a while, as with a revoked token.
#[tokio::test]
async fn alerts_arrive_after_an_alertmanager_rejected_every_request() {
    let alertmanager = mock_alertmanager().await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
    let attempts = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&attempts);
    alertmanager.set_handler(move |_| {
        count.fetch_add(1, Ordering::Relaxed);
        Reply::Status(401)
    });
    for number in 0..4 {
        push(&tocsin, &[fires("shop", &format!("Alert{number}"), 3600.0)]).await;
    }
    eventually("some attempts", || async { (attempts.load(Ordering::Relaxed) >= 5).then_some(()) })
        .await;
    alertmanager.set_handler(|_| Reply::Ok);
    eventually("all alerts", || async { (sent(&alertmanager).len() == 4).then_some(()) }).await;
    tocsin.assert_balance().await;
}
