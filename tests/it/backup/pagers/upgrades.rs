//! An upgrade pages no one, and a restart forgets no evidence.

use serde_json::json;

use super::{
    ALERT_DEADLINE, NOTHING, add_two_alertmanagers, events, list, pages, rules, start,
    wait_for_round, wait_for_state,
};
use crate::harness::{ago, eventually, silence};

/// Prometheus is down for longer than `--delivery.fallback-after`. Meanwhile another replica
/// resolves an alert, and both Alertmanagers get new addresses.
async fn upgrade(restarts_tocsin: bool) {
    let mut site = start(&["--alerts.timeout-grace=15m"]).await;
    site.prometheus.set_rules(&rules(&["Page", "Ended", "Source", "Target"], 1)).await;
    wait_for_state(&site, "confirmed", 3).await;
    wait_for_state(&site, "muted", 1).await;
    site.prometheus.kill().await;
    if restarts_tocsin {
        site.tocsin.crash_and_restart().await;
    }
    let labels = json!({ "alertname": "Ended", "severity": "page", "number": "0" });
    let resolve = json!([{ "labels": labels, "startsAt": ago(60), "endsAt": ago(0) }]);
    for api in site.apis() {
        assert_eq!(api.push(&resolve).await, Ok(200));
    }
    // A peer that was waiting for its turn may page once more, and resolve that too.
    wait_for_round(&site, ALERT_DEADLINE / 2).await;
    let resolved = || Some(events(&site, "Ended")).filter(|events| events.len() % 2 == 0);
    let before = eventually("the resolve", || async { resolved() }).await;

    add_two_alertmanagers(&mut site).await;
    for mut old in site.alertmanagers.drain(..2) {
        old.kill().await;
    }
    wait_for_round(&site, ALERT_DEADLINE).await;
    site.prometheus.write_rules(&rules(&["Page", "Source", "Target"], 1));
    site.prometheus.start_again().await;
    list(&site).await;
    wait_for_round(&site, ALERT_DEADLINE).await;
    assert_eq!(pages(&site), NOTHING);
    assert_eq!(events(&site, "Ended"), before);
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
    let mut site = start(&[]).await;
    site.prometheus.set_rules(&rules(&["Page"], 0)).await;
    wait_for_state(&site, "confirmed", 1).await;
    let silence = silence(&site.apis()[0], "Page", false).await;
    wait_for_round(&site, ALERT_DEADLINE / 5).await;
    site.prometheus.set_rules(&rules(&[], 0)).await;
    wait_for_state(&site, "confirmed", 0).await;
    wait_for_round(&site, ALERT_DEADLINE + ALERT_DEADLINE / 5).await;
    site.tocsin.crash_and_restart().await;
    site.prometheus.set_rules(&rules(&["Page"], 0)).await;
    wait_for_state(&site, "muted", 1).await;
    site.tocsin.crash_and_restart().await;
    let path = format!("/api/v2/silence/{silence}");
    let expired = site.alertmanagers[0].api().request(reqwest::Method::DELETE, &path).send().await;
    assert_eq!(expired.expect("a response").status(), 200);
    eventually("a page", || async { pages(&site).first().cloned() }).await;
    assert_eq!(events(&site, "Page"), ["trigger"]);
}
