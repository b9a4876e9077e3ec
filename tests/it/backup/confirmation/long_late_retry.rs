//! A delivery that Alertmanager's log shows only briefly. The simulated Alertmanager cannot play
//! this, because it stops retrying an alert that is silenced.

use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use crate::harness::{
    Alertmanager, Release, Reply, Sink, TocsinBuilder, ago, backup, cluster_flags, eventually,
    silence, wait_for_round_after,
};

#[tokio::test]
#[ignore = "long"]
async fn a_silenced_alert_is_paged_by_a_retry_just_before_the_next_flush() {
    let pager = Sink::start().await;
    pager.set_reply(Reply::Status(500));
    let config = backup(&pager, "group_wait: 1s, group_interval: 70s").replace("[alertname]", "[]");
    let alertmanager =
        Alertmanager::start_with(Release::Newest, &config, &cluster_flags(&[])).await;
    let builder = TocsinBuilder::forwarding_to(&[alertmanager.address()])
        .flag("--delivery.pagers=webhook")
        .flag("--delivery.confirm-interval=30s");
    let tocsin = builder.start().await;
    wait_for_round_after(&tocsin, Duration::ZERO, |_| true).await;

    let alert = |name: &str, end| json!({ "labels": { "alertname": name }, "startsAt": ago(0), "endsAt": ago(end) });
    assert_eq!(
        tocsin.push(&json!([alert("Silenced", -3600), alert("Ends", -3600)])).await,
        Ok(200)
    );
    sleep(Duration::from_secs(15)).await;
    silence(&alertmanager.api(), "Silenced", false).await;
    assert_eq!(tocsin.push(&json!([alert("Ends", 0)])).await, Ok(200));
    pager.set_reply(Reply::Held);
    sleep(Duration::from_secs(40)).await;
    pager.set_reply(Reply::Ok);

    // This notification replaces the retry's entry in the log.
    pager.wait_for_body(|body| body["status"] == "resolved").await;
    eventually("the outcome Paged", || async {
        tocsin.printed(&["explain", "Silenced"]).await.starts_with("PAGED").then_some(())
    })
    .await;
}
