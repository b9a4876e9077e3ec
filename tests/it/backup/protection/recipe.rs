//! From an existing Prometheus to a backup page.

use super::{rules, start_site, start_tocsin};
use crate::harness::{Reply, notified, prove, wait_for_check, wait_for_pages};

async fn follow_the_recipe(version: &str) {
    let mut site = start_site(version, "").await;
    start_tocsin(&mut site, &[]).await;
    let cause =
        format!("✗ Prometheus     {} is not among its Alertmanagers", site.tocsin.address());
    let fix = format!("[{{targets: ['{}']}}], timeout: 2s}}", site.tocsin.address());
    wait_for_check(&site.tocsin, 1, &[&cause, &fix, "✓ Alertmanagers  1 of 1"]).await;
    let readiness = site.tocsin.get("/-/ready?verbose").await.expect("a 200");
    assert!(readiness.contains("check: NOT PROTECTED  Prometheus: "), "{readiness}");
    assert_eq!(site.tocsin.metric("tocsin_protected", &["expected=\"true\""]).await, Some(0.0));

    site.list_all();
    let unproven = "? Backup         pager (webhook) has never delivered";
    wait_for_check(&site.tocsin, 1, &["✓ Prometheus     ready", "1 of 2 rules page", unproven])
        .await;
    prove(&site.tocsin).await;
    let drill = ["+TocsinTestNotification", "-TocsinTestNotification"];
    assert_eq!(notified(&site.sink, "/fallback"), drill);
    assert_eq!(site.tocsin.metric("tocsin_protected", &[]).await, Some(1.0));

    // The evidence outlives a restart during which nothing fires.
    site.tocsin.stop().await;
    site.prometheus.set_rules(&rules(false).replace("vector(1)", "vector(1) > 1")).await;
    site.tocsin.start().await;
    wait_for_check(&site.tocsin, 0, &["✓ Prometheus     ready", "✓ Confirmation", "✓ Backup"])
        .await;

    site.sink.set_reply_at("/alertmanager", Reply::Status(403));
    site.prometheus.set_rules(&rules(true)).await;
    wait_for_pages(&site.sink, "/fallback", &["+DiskFull"]).await;
    wait_for_check(
        &site.tocsin,
        0,
        &[
            "PROTECTED\n! DiskFull: ",
            "Alertmanager had not notified pager (webhook)",
            "so tocsin paged pager.",
        ],
    )
    .await;
    let names = site.alertmanagers[0].alerts().await;
    assert!(names.iter().all(|alert| alert["labels"]["alertname"] != "TocsinTestNotification"));
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_recipe_protects_prometheus_3() {
    follow_the_recipe("3.").await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_recipe_protects_prometheus_2() {
    follow_the_recipe("2.").await;
}
