//! Which alerts the backup notifies, with mock Alertmanagers.

use super::setup::wait_for_readiness;
use super::{AFTER, BACKUP, Pager, alertmanager_yml, fire, let_groups_flush, resolve, sidecar};
use crate::harness::{Reply, Sink, free_addr};

/// Nothing is resent, so only the probes can show that the Alertmanager is down.
#[tokio::test]
async fn alerts_that_a_dead_alertmanager_had_accepted_are_notified() {
    let (pager, alertmanager) = (Pager::start().await, Sink::start().await);
    let tocsin = sidecar(&alertmanager.address().to_string(), &alertmanager_yml(&pager), AFTER)
        .start()
        .await;
    fire(&tocsin, &["A", "B"]).await;
    alertmanager.wait_for(2).await;
    let_groups_flush(&tocsin).await;
    assert_eq!(pager.notifications().len(), 0);
    drop(alertmanager);
    assert_eq!(pager.wait_for(BACKUP, 1).await, ["+A +B"]);
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn alerts_for_a_hung_alertmanager_are_notified() {
    let (pager, alertmanager) = (Pager::start().await, Sink::start().await);
    alertmanager.set_reply(Reply::Never);
    let tocsin =
        sidecar(&alertmanager.address().to_string(), &alertmanager_yml(&pager), "1s").start().await;
    fire(&tocsin, &["A"]).await;
    assert_eq!(pager.wait_for(BACKUP, 1).await, ["+A"]);
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_rejected_alert_is_notified_without_the_rest_of_its_group() {
    let (pager, alertmanager) = (Pager::start().await, Sink::start().await);
    alertmanager.set_reply(Reply::Reject("Rejected".to_owned()));
    let tocsin = sidecar(&alertmanager.address().to_string(), &alertmanager_yml(&pager), AFTER)
        .start()
        .await;
    fire(&tocsin, &["Rejected", "Accepted"]).await;
    pager.wait_for_open(&[(BACKUP, "Rejected")]).await;
    resolve(&tocsin, &["Rejected"]).await;
    pager.wait_for_open(&[]).await;
    assert_eq!(pager.history(BACKUP), ["+Rejected", "-Rejected"]);
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn nothing_more_is_notified_once_the_alertmanager_is_back() {
    let (pager, address) = (Pager::start().await, free_addr());
    let tocsin = sidecar(&address.to_string(), &alertmanager_yml(&pager), AFTER).start().await;
    fire(&tocsin, &["A"]).await;
    pager.wait_for_open(&[(BACKUP, "A")]).await;
    resolve(&tocsin, &["A"]).await;
    pager.wait_for_open(&[]).await;

    let alertmanager = Sink::start_at(address).await;
    wait_for_readiness(&tocsin, "fallback: idle").await;
    fire(&tocsin, &["B"]).await;
    alertmanager.wait_for_body(|body| body[0]["labels"]["alertname"] == "B").await;
    let_groups_flush(&tocsin).await;
    assert_eq!(pager.history(BACKUP), ["+A", "-A"]);
    tocsin.assert_balance().await;
}
