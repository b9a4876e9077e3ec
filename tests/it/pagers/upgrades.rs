//! An upgrade pages no one, and a restart forgets no evidence.

use serde_json::json;

use super::{ALERT_DEADLINE, NOTHING, Site, rules};
use crate::harness::{ago, eventually, free_addr};

/// Prometheus is down for longer than `--delivery.fallback-after`. Meanwhile another replica
/// resolves an alert, and both Alertmanagers get new addresses.
async fn upgrade(restarts_tocsin: bool) {
    let mut site = Site::start(1, &["--alerts.timeout-grace=15m"]).await;
    site.fire(&["Page", "Ended", "Source", "Target"]).await;
    site.wait_for_state("confirmed", 3).await;
    site.wait_for_state("muted", 1).await;
    site.prometheus.kill().await;
    if restarts_tocsin {
        site.restart_tocsin().await;
    }
    let labels = json!({ "alertname": "Ended", "severity": "page", "number": "0" });
    let resolve = json!([{ "labels": labels, "startsAt": ago(60), "endsAt": ago(0) }]);
    for index in 0..2 {
        assert_eq!(site.api(index).push(&resolve).await, Ok(200));
    }
    // A peer that was waiting for its turn may page once more, and resolve that too.
    site.wait_for_round_after(ALERT_DEADLINE / 2).await;
    let resolved = || Some(site.events("Ended")).filter(|events| events.len() % 2 == 0);
    let events = eventually("the resolve", || async { resolved() }).await;

    let mut new = Vec::new();
    for _ in 0..2 {
        new.push(site.alertmanager(&free_addr().to_string()).await);
    }
    site.kill_alertmanagers().await;
    site.alertmanagers = new;
    site.wait_for_round_after(ALERT_DEADLINE).await;
    site.prometheus.write_rules(&rules(&["Page", "Source", "Target"], 1));
    site.prometheus.start_again().await;
    site.list().await;
    site.wait_for_round_after(ALERT_DEADLINE).await;
    assert_eq!(site.pages(), NOTHING);
    assert_eq!(site.events("Ended"), events);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_upgrade_of_all_three_programs_pages_no_one() {
    upgrade(true).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn alertmanagers_that_move_while_prometheus_starts_page_no_one() {
    upgrade(false).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_new_firing_pages_although_tocsin_restarts_before_and_after_it() {
    let mut site = Site::start(0, &[]).await;
    site.fire(&["Page"]).await;
    site.wait_for_state("confirmed", 1).await;
    let silence = site.silence("Page").await;
    site.wait_for_round_after(ALERT_DEADLINE / 5).await;
    site.fire(&[]).await;
    site.wait_for_state("confirmed", 0).await;
    site.wait_for_round_after(ALERT_DEADLINE + ALERT_DEADLINE / 5).await;
    site.restart_tocsin().await;
    site.fire(&["Page"]).await;
    site.wait_for_state("muted", 1).await;
    site.restart_tocsin().await;
    let path = format!("/api/v2/silence/{silence}");
    let expired = site.api(0).request(reqwest::Method::DELETE, &path).send().await;
    assert_eq!(expired.expect("a response").status(), 200);
    eventually("a page", || async { site.pages().first().cloned() }).await;
    assert_eq!(site.events("Page"), ["trigger"]);
}
