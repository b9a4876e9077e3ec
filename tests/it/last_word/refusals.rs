//! One alert that an Alertmanager, or a proxy before it, does not let through costs only itself.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use serde_json::Value;

use super::{Reply, Server, fires, push, sent};
use crate::harness::{TocsinBuilder, eventually, scaled};

/// One among many is answered so, whatever comes with it.
async fn one_refused_alert_costs_itself(reply: Reply) {
    let alertmanager = Server::start().await;
    alertmanager.answer(move |request| {
        let is_refused =
            request.alerts().iter().any(|alert| alert["labels"]["alertname"] == "Refused");
        if is_refused { reply } else { Reply::Ok }
    });
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    push(&tocsin, &[fires("shop", "Refused", 3600.0)]).await;
    let others = scaled(6000);
    let name = |number: usize| format!("Other{number}");
    for first in (0..others).step_by(100) {
        let batch: Vec<Value> = (first..others.min(first + 100))
            .map(|number| fires("shop", &name(number), 3600.0))
            .collect();
        push(&tocsin, &batch).await;
    }
    eventually(&format!("the others arrive although one is answered by {reply:?}"), || async {
        let sent: BTreeSet<String> = sent(&alertmanager).into_iter().collect();
        (sent.len() == others).then_some(())
    })
    .await;
    // It is given up by name, and that is its outcome.
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    let queues = tocsin.get("/api/v1/queues").await.expect("an answer");
    assert!(queues.contains("Refused"), "{queues}");
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn one_alert_answered_403_costs_itself() {
    one_refused_alert_costs_itself(Reply::Status(403, 0)).await;
}

#[tokio::test]
async fn one_alert_answered_405_costs_itself() {
    one_refused_alert_costs_itself(Reply::Status(405, 0)).await;
}

#[tokio::test]
async fn one_alert_answered_431_costs_itself() {
    one_refused_alert_costs_itself(Reply::Status(431, 0)).await;
}

#[tokio::test]
async fn one_alert_answered_500_costs_itself() {
    one_refused_alert_costs_itself(Reply::Status(500, 0)).await;
}

#[tokio::test]
async fn one_alert_answered_501_costs_itself() {
    one_refused_alert_costs_itself(Reply::Status(501, 0)).await;
}

#[tokio::test]
async fn one_alert_that_closes_the_connection_costs_itself() {
    one_refused_alert_costs_itself(Reply::Close).await;
}

/// The rejected alert is still shown after a restart, with the reason.
#[tokio::test]
async fn a_rejected_alert_is_remembered_over_a_restart() {
    let alertmanager = Server::start().await;
    alertmanager.answer(|request| {
        let is_refused =
            request.alerts().iter().any(|alert| alert["labels"]["alertname"] == "Refused");
        if is_refused { Reply::Status(400, 0) } else { Reply::Ok }
    });
    let mut tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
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

/// An Alertmanager in trouble refuses at random: that says nothing about an alert, and none is given up.
#[tokio::test]
async fn an_alertmanager_that_refuses_at_random_gets_everything() {
    let alertmanager = Server::start().await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()])
        .flag("--alertmanager.notification-batch-size=10")
        .start()
        .await;
    let random = Mutex::new(fastrand::Rng::with_seed(7));
    alertmanager.answer(move |_| {
        let refuses = random.lock().expect("no poison").bool();
        if refuses { Reply::Status(500, 0) } else { Reply::Ok }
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

/// It refuses everything for a while, as with a revoked token: what waited arrives afterwards.
#[tokio::test]
async fn an_alertmanager_that_refuses_everything_rejects_nothing() {
    let alertmanager = Server::start().await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    let asked = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&asked);
    alertmanager.answer(move |_| {
        count.fetch_add(1, Ordering::Relaxed);
        Reply::Status(401, 0)
    });
    for number in 0..4 {
        push(&tocsin, &[fires("shop", &format!("Alert{number}"), 3600.0)]).await;
    }
    eventually("some attempts", || async { (asked.load(Ordering::Relaxed) >= 5).then_some(()) })
        .await;
    alertmanager.answer(|_| Reply::Ok);
    eventually("all alerts", || async { (sent(&alertmanager).len() == 4).then_some(()) }).await;
    tocsin.assert_balance().await;
}
