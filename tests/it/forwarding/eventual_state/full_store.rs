//! Resolved alerts do not keep firing alerts out of a full store.

use serde_json::{Value, json};

use super::{
    fires, mock_alertmanager, notifying, push, resolved, routes_yml, sent, wait_for_notifications,
};
use crate::harness::{BACKUP_TIMERS, Reply, Sink, TocsinBuilder, backup, eventually, free_addr};

const CAPACITY: usize = 1000;

fn all(change: fn(&str, &str) -> Value, round: usize) -> Vec<Value> {
    (0..CAPACITY).map(|number| change("shop", &format!("Alert{round}-{number}"))).collect()
}

fn fires_long(job: &str, name: &str) -> Value {
    fires(job, name, 3600.0)
}

/// One of two Alertmanagers is dead, and five times the store's capacity in resolves is pending for
/// it.
#[tokio::test]
#[ignore = "slow"]
async fn resolves_pending_for_a_dead_alertmanager_do_not_block_new_alerts() {
    let healthy = mock_alertmanager().await;
    let tocsin =
        TocsinBuilder::forwarding_to(&[healthy.address().to_string(), free_addr().to_string()])
            .flag(format!("--alerts.max={CAPACITY}"))
            .start()
            .await;
    let mut changes = 0;
    for round in 0..5 {
        for change in [fires_long, resolved] {
            push(&tocsin, &all(change, round)).await;
            changes += CAPACITY;
            eventually("the healthy Alertmanager has accepted the changes", || async {
                let sent = tocsin
                    .metric(
                        "prometheus_notifications_sent_total",
                        &[&healthy.address().to_string()],
                    )
                    .await?;
                (sent >= changes as f64).then_some(())
            })
            .await;
        }
    }
    push(&tocsin, &[fires("shop", "Critical", 3600.0)]).await;
    eventually("the critical alert at the healthy Alertmanager", || async {
        sent(&healthy).contains(&"Critical firing".to_owned()).then_some(())
    })
    .await;
    tocsin.assert_balance().await;
}

/// A receiver's token is revoked after it was paged, so its resolves stay pending.
#[tokio::test]
async fn resolves_pending_for_a_failing_receiver_do_not_block_new_alerts() {
    let hook = Sink::start().await;
    let tocsin = notifying(&routes_yml(&hook, "- {matchers: [job=shop], receiver: other}"))
        .flag(format!("--alerts.max={CAPACITY}"))
        .start()
        .await;
    push(&tocsin, &all(fires_long, 0)).await;
    eventually("the page", || async { (!hook.messages("/other").is_empty()).then_some(()) }).await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    hook.set_handler(
        |request| if request.path == "/other" { Reply::Status(401) } else { Reply::Ok },
    );
    push(&tocsin, &all(resolved, 0)).await;
    push(&tocsin, &[fires("critical", "Critical", 3600.0)]).await;
    assert_eq!(wait_for_notifications(&hook, 1).await, ["Critical firing"]);
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn events_that_wait_for_a_dead_alertmanager_do_not_lock_out_the_backup() {
    let hook = Sink::start().await;
    let backup = format!("global: {{resolve_timeout: 1s}}\n{}", backup(&hook, BACKUP_TIMERS));
    let tocsin = TocsinBuilder::forwarding_to(&[free_addr().to_string()])
        .file("fallback.yml", backup)
        .flag("--config.file=fallback.yml")
        .flag("--delivery.local=fallback")
        .flag("--delivery.fallback-after=1s")
        .flag("--alerts.max=3")
        .start()
        .await;
    push(&tocsin, &["a", "b", "c"].map(|name| json!({ "labels": { "alertname": name } }))).await;

    let critical = json!([fires_long("shop", "Critical")]);
    eventually("an event is evicted after its timeout", || async {
        (tocsin.push(&critical).await == Ok(200)).then_some(())
    })
    .await;
    hook.wait_for_body(|body| body["commonLabels"]["alertname"] == "Critical").await;
}

#[tokio::test]
async fn a_noisy_rule_does_not_lock_out_another() {
    let alertmanager = mock_alertmanager().await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
        .flag(format!("--alerts.max={CAPACITY}"))
        .start()
        .await;
    let noise = Vec::from_iter((0..=CAPACITY).map(|it| fires_long(&it.to_string(), "Slow")));
    assert_eq!(tocsin.push(&json!(noise)).await, Ok(503));

    push(&tocsin, &[fires_long("shop", "SiteDown")]).await;
    eventually("the other rule's alert at the Alertmanager", || async {
        sent(&alertmanager).contains(&"SiteDown firing".to_owned()).then_some(())
    })
    .await;
    tocsin.assert_balance().await;
}
