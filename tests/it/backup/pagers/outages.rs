//! The backup pages for what Alertmanager would page for, and for nothing else.

use super::{
    NOTHING, SILENT_AFTER, pages, rules, settled_pages, start, wait_for_round, wait_for_state,
};
use crate::harness::{FALLBACK_AFTER, Reply, eventually};

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_revoked_key_pages_only_for_the_pagers_alerts() {
    let site = start(&[]).await;
    site.sink.set_reply_at("/pager", Reply::Status(400));
    site.sink.set_reply_at("/chat", Reply::Status(404));
    site.prometheus.set_rules(&rules(&["Page", "Warning"], 0)).await;
    assert_eq!(settled_pages(&site, 1).await, ["Page/0"]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_outage_follows_the_routes_and_inhibition_rules_also_after_a_restart() {
    let mut site = start(&[]).await;
    site.kill_alertmanagers().await;
    site.prometheus.set_rules(&rules(&["Source", "Target", "Warning", "Watchdog"], 200)).await;
    eventually("a page", || async { pages(&site).first().cloned() }).await;
    site.tocsin.crash_and_restart().await;
    site.prometheus
        .set_rules(&rules(&["Page", "Source", "Target", "Warning", "Watchdog"], 200))
        .await;
    assert_eq!(settled_pages(&site, 2).await, ["Page/0", "Source/0"]);

    site.prometheus.set_rules(&rules(&["Page", "Target", "Warning", "Watchdog"], 200)).await;
    eventually("the targets' pages", || async { (pages(&site).len() >= 202).then_some(()) }).await;
    assert!(pages(&site).iter().all(|page| !page.starts_with('W')));
    site.tocsin.assert_replayed().await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_short_outage_pages_only_for_the_new_alert() {
    let mut site = start(&["--alerts.timeout-grace=15m"]).await;
    site.prometheus.set_rules(&rules(&["Target"], 50)).await;
    wait_for_state(&site, "confirmed", 50).await;
    site.kill_alertmanagers().await;
    site.prometheus.set_rules(&rules(&["Target", "New"], 50)).await;
    assert_eq!(settled_pages(&site, 1).await, ["New/0"]);
    for alertmanager in &mut site.alertmanagers {
        alertmanager.start_again().await;
    }
    wait_for_state(&site, "confirmed", 51).await;
    wait_for_round(&site, FALLBACK_AFTER).await;
    assert_eq!(pages(&site), ["New/0"]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_dead_prometheus_pages_although_alertmanager_sends_that_to_chat() {
    let mut site = start(&[]).await;
    site.prometheus.kill().await;
    wait_for_round(&site, SILENT_AFTER / 2).await;
    assert_eq!(pages(&site), NOTHING);
    eventually("a page", || async { pages(&site).first().cloned() }).await;
    assert_eq!(pages(&site), ["RuleEngineSilent/0"]);
}
