//! The fallback pages for what Alertmanager would page for, and for nothing else.

use super::{FALLBACK_AFTER, NOTHING, SILENT_AFTER, Site};
use crate::harness::{Reply, eventually};

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_revoked_key_pages_only_for_the_pagers_alerts() {
    let site = Site::start(0, &[]).await;
    site.sink.set_reply_at("/pager", Reply::Status(400));
    site.sink.set_reply_at("/chat", Reply::Status(404));
    site.fire(&["Page", "Warning"]).await;
    assert_eq!(site.settled_pages(1).await, ["Page/0"]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_outage_follows_the_routes_and_inhibition_rules_also_after_a_restart() {
    let mut site = Site::start(200, &[]).await;
    site.kill_alertmanagers().await;
    site.fire(&["Source", "Target", "Warning", "Watchdog"]).await;
    eventually("a page", || async { site.pages().first().cloned() }).await;
    site.restart_tocsin().await;
    site.fire(&["Page", "Source", "Target", "Warning", "Watchdog"]).await;
    assert_eq!(site.settled_pages(2).await, ["Page/0", "Source/0"]);

    site.fire(&["Page", "Target", "Warning", "Watchdog"]).await;
    eventually("the targets' pages", || async { (site.pages().len() >= 202).then_some(()) }).await;
    assert!(site.pages().iter().all(|page| !page.starts_with('W')));
    site.tocsin.assert_replayed().await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_short_outage_pages_only_for_the_new_alert() {
    let mut site = Site::start(50, &["--alerts.timeout-grace=15m"]).await;
    site.fire(&["Target"]).await;
    site.wait_for_state("confirmed", 50).await;
    site.kill_alertmanagers().await;
    site.fire(&["Target", "New"]).await;
    assert_eq!(site.settled_pages(1).await, ["New/0"]);
    for alertmanager in &mut site.alertmanagers {
        alertmanager.start_again().await;
    }
    site.wait_for_state("confirmed", 51).await;
    site.wait_for_round_after(FALLBACK_AFTER).await;
    assert_eq!(site.pages(), ["New/0"]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_dead_prometheus_pages_although_alertmanager_sends_that_to_chat() {
    let mut site = Site::start(0, &[]).await;
    site.prometheus.kill().await;
    site.wait_for_round_after(SILENT_AFTER / 2).await;
    assert_eq!(site.pages(), NOTHING);
    eventually("a page", || async { site.pages().first().cloned() }).await;
    assert_eq!(site.pages(), ["RuleEngineSilent/0"]);
}
