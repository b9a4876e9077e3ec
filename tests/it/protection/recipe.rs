//! From an existing Prometheus to a fallback page.

use super::{Site, notified, prove, rules, wait_for_check, wait_for_pages};
use crate::harness::Reply;

async fn follow_the_recipe(version: &str) {
    let site = Site::start(version, "").await;
    let mut tocsin = site.tocsin(&[]);
    tocsin.start().await;
    let cause = format!("✗ Prometheus     {} is not among its Alertmanagers", tocsin.address());
    let fix = format!("targets: ['{}']", tocsin.address());
    wait_for_check(&tocsin, 1, &[&cause, &fix, "✓ Alertmanagers  1 of 1"]).await;
    let readiness = tocsin.get("/-/ready?verbose").await.expect("a 200");
    assert!(readiness.contains("check: NOT PROTECTED  Prometheus: "), "{readiness}");
    assert_eq!(tocsin.metric("tocsin_protected", &["expected=\"true\""]).await, Some(0.0));

    site.list(&[site.alertmanager.address(), tocsin.address()]);
    let unproven = "? Receivers      pager (webhook) has never delivered";
    wait_for_check(&tocsin, 1, &["✓ Prometheus", "1 of 2 rules page", unproven]).await;
    prove(&tocsin).await;
    let drill = ["+TocsinTestNotification", "-TocsinTestNotification"];
    assert_eq!(notified(&site.sink, "/fallback"), drill);
    assert_eq!(tocsin.metric("tocsin_protected", &[]).await, Some(1.0));

    // The evidence outlives a restart during which nothing fires.
    tocsin.stop().await;
    site.prometheus.set_rules(&rules(false).replace("vector(1)", "vector(1) > 1")).await;
    tocsin.start().await;
    wait_for_check(&tocsin, 0, &["✓ Prometheus", "✓ Confirmation", "✓ Receivers"]).await;

    site.sink.set_reply_at("/alertmanager", Reply::Status(403));
    site.prometheus.set_rules(&rules(true)).await;
    wait_for_pages(&site.sink, "/fallback", &["+DiskFull"]).await;
    wait_for_check(
        &tocsin,
        0,
        &["PROTECTED  ", "Alertmanager had not notified pager (webhook)", "so tocsin paged pager."],
    )
    .await;
    let names = site.alertmanager.alerts().await;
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
