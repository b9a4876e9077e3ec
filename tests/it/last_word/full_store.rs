//! What is over does not take the place of what fires.

use serde_json::Value;

use super::{Reply, Server, fires, heard, notifying, push, resolved, routes_yml, sent};
use crate::harness::{TocsinBuilder, eventually, free_addr};

const PLACES: usize = 1000;

fn all(change: fn(&str, &str) -> Value, round: usize) -> Vec<Value> {
    (0..PLACES).map(|number| change("shop", &format!("Alert{round}-{number}"))).collect()
}

fn fires_long(job: &str, name: &str) -> Value {
    fires(job, name, 3600.0)
}

/// One of two Alertmanagers is dead, and owed the resolves of five times as many alerts as there are places.
#[tokio::test]
async fn what_a_dead_alertmanager_is_owed_refuses_nothing_new() {
    let healthy = Server::start().await;
    let tocsin = TocsinBuilder::forwarding_to(&[healthy.address(), free_addr().to_string()])
        .flag(format!("--alerts.max={PLACES}"))
        .start()
        .await;
    let mut changes = 0;
    for round in 0..5 {
        for change in [fires_long, resolved] {
            push(&tocsin, &all(change, round)).await;
            changes += PLACES;
            eventually("the healthy one has acknowledged it", || async {
                let sent = tocsin
                    .metric("prometheus_notifications_sent_total", &[&healthy.address()])
                    .await?;
                (sent >= changes as f64).then_some(())
            })
            .await;
        }
    }
    push(&tocsin, &[fires("shop", "Critical", 3600.0)]).await;
    eventually("the critical alert at the healthy one", || async {
        sent(&healthy).contains(&"Critical firing".to_owned()).then_some(())
    })
    .await;
    tocsin.assert_balance().await;
}

/// The token of a receiver is revoked after it was paged: the resolves that it is owed refuse nothing for others.
#[tokio::test]
async fn what_a_refusing_receiver_is_owed_refuses_nothing_new() {
    let hook = Server::start().await;
    let tocsin = notifying(&routes_yml(&hook, "- {matchers: [job=shop], receiver: other}"))
        .flag(format!("--alerts.max={PLACES}"))
        .start()
        .await;
    push(&tocsin, &all(fires_long, 0)).await;
    eventually("the page", || async { (!hook.messages("/other").is_empty()).then_some(()) }).await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    hook.answer(|request| if request.path == "/other" { Reply::Status(401, 0) } else { Reply::Ok });
    push(&tocsin, &all(resolved, 0)).await;
    push(&tocsin, &[fires("critical", "Critical", 3600.0)]).await;
    assert_eq!(heard(&hook, 1).await, ["Critical firing"]);
    tocsin.assert_balance().await;
}
