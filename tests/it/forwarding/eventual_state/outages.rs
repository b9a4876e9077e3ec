//! An Alertmanager fails, is down, restarts or moves. It receives what it has not accepted yet, and
//! no duplicates.

use std::time::Duration;

use serde_json::Value;

use super::{
    LONG_AGO, alert, fires, from_now, mock_alertmanager, mock_alertmanager_at, push, resolved, sent,
};
use crate::harness::{
    DEADLINE, Reply, Sink, Tocsin, TocsinBuilder, eventually, eventually_within, free_addr,
};

/// Unlike an event's, a rule engine's resolve does not wait 2m30s for other senders after a restart.
async fn push_from_rules(tocsin: &Tocsin, alerts: &[Value]) {
    let mut alerts = alerts.to_vec();
    for alert in &mut alerts {
        alert["generatorURL"] = "http://prometheus:9090/graph?g0.expr=up".into();
    }
    push(tocsin, &alerts).await;
}

/// The timeout is long, because a request that times out is sent again.
/// The mocks show no routes, so every firing that one has missed would be late.
const NEVER_LATE: &str = "--alertmanager.late-max-age=0s";

fn sidecar(alertmanager: &str) -> TocsinBuilder {
    TocsinBuilder::new(&entry(alertmanager, "1m")).flag("--no-config.auto-reload").flag(NEVER_LATE)
}

fn entry(alertmanager: &str, timeout: &str) -> String {
    format!(
        "alerting:\n  alertmanagers:\n    - timeout: {timeout}\n      static_configs:\n        - targets: ['{alertmanager}']\n"
    )
}

async fn wait_for_alert(alertmanager: &Sink, alert: &str) {
    eventually(&format!("{alert:?} at the Alertmanager"), || async {
        sent(alertmanager).iter().any(|sent| sent == alert).then_some(())
    })
    .await;
}

/// After a failed request or a changed `timeout`, delivered resolves are not resent. The
/// Alertmanager would notify their groups again.
#[tokio::test]
async fn a_failed_request_is_not_mistaken_for_a_restart() {
    // The Alertmanager's clock is an hour ahead, so its start time must not be compared with ours.
    let alertmanager = mock_alertmanager_at("127.0.0.1:0", 3600.0).await;
    let tocsin = sidecar(&alertmanager.address().to_string()).start().await;
    push(&tocsin, &[fires("shop", "Fires", 3600.0), fires("shop", "Over", 3600.0)]).await;
    // An event's resolve from before the first handshake would be held.
    wait_for_alert(&alertmanager, "Over firing").await;
    push(&tocsin, &[alert("shop", "Over", &from_now(0.0))]).await;
    wait_for_alert(&alertmanager, "Over resolved").await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    let before = sent(&alertmanager).len();

    alertmanager.set_handler(|_| Reply::Close);
    push(&tocsin, &[fires("shop", "New", 3600.0)]).await;
    eventually("a failed request", || async {
        let errors = tocsin.metric("prometheus_notifications_errors_total", &[]).await?;
        (errors >= 1.0).then_some(())
    })
    .await;
    alertmanager.set_handler(|_| Reply::Ok);
    wait_for_alert(&alertmanager, "New firing").await;
    push(&tocsin, &[fires("shop", "Newer", 3600.0)]).await;
    wait_for_alert(&alertmanager, "Newer firing").await;
    assert_eq!(
        sent(&alertmanager)[before..],
        ["New firing", "Newer firing"],
        "after a failed request"
    );

    tocsin.set_config(&entry(&alertmanager.address().to_string(), "2m"));
    assert_eq!(tocsin.reload().await, (200, String::new()));
    push(&tocsin, &[fires("shop", "Newest", 3600.0)]).await;
    wait_for_alert(&alertmanager, "Newest firing").await;
    push(&tocsin, &[fires("shop", "Last", 3600.0)]).await;
    wait_for_alert(&alertmanager, "Last firing").await;
    assert_eq!(
        sent(&alertmanager)[before + 2..],
        ["Newest firing", "Last firing"],
        "after a changed timeout"
    );
    tocsin.assert_balance().await;
}

/// A restarted Alertmanager has lost its alerts but not its notification log. Firing alerts must
/// precede the resolve, or the receiver would be told that all have resolved. The Alertmanager's
/// clock is an hour behind.
/// After a restart, a stored resolve waits for 2m30s, but a rule engine's resend does not.
async fn resend_resolves(tocsin: &Tocsin, alertmanager: &Sink, names: &[&str]) {
    for name in names {
        eventually("the resolve is forwarded", || async {
            push_from_rules(tocsin, &[resolved("shop", name)]).await;
            sent(alertmanager).contains(&format!("{name} resolved")).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn a_restarted_alertmanager_receives_firing_alerts_first() {
    let address = free_addr().to_string();
    let alertmanager = mock_alertmanager_at(&address, -3600.0).await;
    let tocsin = sidecar(&address).start().await;
    push_from_rules(&tocsin, &[fires("shop", "Fires", 3600.0), fires("shop", "Over", 3600.0)])
        .await;
    wait_for_alert(&alertmanager, "Over firing").await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    drop(alertmanager);
    push_from_rules(&tocsin, &[resolved("shop", "Over")]).await;
    let alertmanager = mock_alertmanager_at(&address, -3600.0).await;
    tocsin.wait_for_log(&["Alertmanager has restarted"]).await;
    resend_resolves(&tocsin, &alertmanager, &["Over"]).await;
    let requests = alertmanager.messages("/api/v2/alerts");
    assert_eq!(requests[0], "Fires firing", "{requests:?}");
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn the_log_has_a_restart_and_the_firing_that_it_hid() {
    let address = free_addr().to_string();
    let alertmanager = mock_alertmanager_at(&address, LONG_AGO).await;
    let tocsin = sidecar(&address).start().await;
    push_from_rules(&tocsin, &[fires("shop", "Long", 3600.0)]).await;
    wait_for_alert(&alertmanager, "Long firing").await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    assert!(!tocsin.log().contains("has restarted"));
    alertmanager.set_handler(|_| Reply::Close);
    push_from_rules(&tocsin, &[fires("shop", "Short", 3600.0)]).await;
    push_from_rules(&tocsin, &[resolved("shop", "Short")]).await;
    drop(alertmanager);
    push_from_rules(&tocsin, &[resolved("shop", "Long")]).await;
    let alertmanager = mock_alertmanager_at(&address, LONG_AGO).await;
    tocsin.wait_for_log(&["Alertmanager has restarted"]).await;
    resend_resolves(&tocsin, &alertmanager, &["Short", "Long"]).await;
    tocsin.wait_for_log(&["ended before", "alerts=Short", "num_alerts=1"]).await;
}

/// The pod moves and keeps its notification log. An alert resolves while no Alertmanager is
/// discovered.
#[tokio::test]
async fn a_resolve_follows_an_alertmanager_to_its_new_address() {
    let old = mock_alertmanager().await;
    let tocsin =
        TocsinBuilder::forwarding_to(&[old.address().to_string()]).flag(NEVER_LATE).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    wait_for_alert(&old, "Down firing").await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    tocsin.set_targets(&[]);
    tocsin.wait_for_metric("prometheus_notifications_alertmanagers_discovered", 0.0).await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    let new = mock_alertmanager().await;
    tocsin.set_targets(&[new.address().to_string()]);
    wait_for_alert(&new, "Down resolved").await;
    tocsin.assert_balance().await;
}

/// Alertmanager gives an alert without `endsAt` 5m from its arrival. Once one Alertmanager of an
/// entry has accepted the alert, another gets it only until that timeout.
#[tokio::test]
async fn an_alert_without_an_end_gets_one_at_a_late_replica() {
    let (first, late) = (mock_alertmanager().await, free_addr().to_string());
    let tocsin =
        TocsinBuilder::forwarding_to(&[first.address().to_string(), late.clone()]).start().await;
    let mut open = fires("shop", "Open", 0.0);
    open.as_object_mut().expect("an alert").remove("endsAt");
    push(&tocsin, &[open]).await;
    wait_for_alert(&first, "Open firing").await;
    eventually("the first Alertmanager has accepted the alert", || async {
        let sent = tocsin
            .metric("prometheus_notifications_sent_total", &[&first.address().to_string()])
            .await?;
        (sent >= 1.0).then_some(())
    })
    .await;
    let late = mock_alertmanager_at(&late, 0.0).await;
    wait_for_alert(&late, "Open firing").await;
    let has_end = |alertmanager: &Sink| {
        let bodies = alertmanager.bodies();
        let alert = bodies.iter().find_map(|body| body.get(0)).expect("an alert");
        alert["endsAt"] != "0001-01-01T00:00:00.000Z"
    };
    assert_eq!([&first, &late].map(has_end), [false, true]);
}

/// An alert that is not resent also expires at the Alertmanager, which has the same `endsAt`. So
/// tocsin sends no resolve, and does not send the expired alert after an outage.
#[tokio::test]
async fn an_expired_alert_is_never_sent() {
    let alertmanager = mock_alertmanager().await;
    let tocsin = sidecar(&alertmanager.address().to_string()).start().await;
    push(&tocsin, &[fires("shop", "Acknowledged", 2.0)]).await;
    wait_for_alert(&alertmanager, "Acknowledged firing").await;
    alertmanager.set_handler(|_| Reply::Close);
    push(&tocsin, &[fires("shop", "Missed", 1.0)]).await;
    tokio::time::sleep(Duration::from_millis(2100)).await;
    alertmanager.set_handler(|_| Reply::Ok);
    for name in ["New", "Newer"] {
        push(&tocsin, &[fires("shop", name, 3600.0)]).await;
        wait_for_alert(&alertmanager, &format!("{name} firing")).await;
    }
    assert_eq!(sent(&alertmanager), ["Acknowledged firing", "New firing", "Newer firing"]);
    // The missed change expires at the next sweep, which is at a whole minute.
    eventually_within(Duration::from_mins(1) + DEADLINE, "no change is pending", || async {
        (tocsin.metric("tocsin_changes_pending", &[]).await? == 0.0).then_some(())
    })
    .await;
    tocsin.wait_for_log(&["Alerts ended before", "alerts=Missed"]).await;
    tocsin.assert_balance().await;
}

/// During an outage, one push has an `endsAt` and the next has none. The explicit one is kept, as
/// in Alertmanager.
#[tokio::test]
async fn an_explicit_end_survives_an_outage() {
    let address = free_addr().to_string();
    let tocsin = sidecar(&address).start().await;
    let end = from_now(3600.0);
    push(&tocsin, &[alert("shop", "Down", &end)]).await;
    let mut open = alert("shop", "Down", &end);
    open.as_object_mut().expect("an alert").remove("endsAt");
    push(&tocsin, &[open]).await;
    let alertmanager = mock_alertmanager_at(&address, 0.0).await;
    wait_for_alert(&alertmanager, "Down firing").await;
    let accepted = alertmanager.deliveries();
    assert_eq!(accepted[0].alerts()[0]["endsAt"], end.as_str(), "{accepted:?}");
}

/// The entry's `timeout` changes during an outage. The pending alerts still arrive.
#[tokio::test]
async fn changing_an_entry_drops_no_pending_alerts() {
    let address = free_addr().to_string();
    let tocsin = sidecar(&address).start().await;
    let alerts: Vec<_> =
        (0..50).map(|number| fires("shop", &format!("Down{number}"), 3600.0)).collect();
    push(&tocsin, &alerts).await;
    for timeout in ["2m", "3m"] {
        tocsin.set_config(&entry(&address, timeout));
        assert_eq!(tocsin.reload().await, (200, String::new()));
        let alertmanagers = tocsin.json("/api/v1/alertmanagers").await;
        assert_eq!(alertmanagers["data"]["activeAlertmanagers"].as_array().map(Vec::len), Some(1));
    }
    let alertmanager = mock_alertmanager_at(&address, 0.0).await;
    eventually("all alerts", || async { (sent(&alertmanager).len() >= 50).then_some(()) }).await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    let expired = tocsin.metric("tocsin_changes_total", &["outcome=\"expired\""]).await;
    assert_eq!(expired.unwrap_or_default(), 0.0);
    let dropped = tocsin.metric("prometheus_notifications_dropped_total", &[]).await;
    assert_eq!(dropped.unwrap_or_default(), 0.0);
    assert_eq!(sent(&alertmanager).len(), 50, "each once");
    tocsin.assert_balance().await;
}

/// The alert fires and resolves while no Alertmanager responds.
#[tokio::test]
async fn an_incident_that_was_never_notified_is_counted() {
    let address = free_addr().to_string();
    let tocsin = sidecar(&address).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    let alertmanager = mock_alertmanager_at(&address, LONG_AGO).await;
    push(&tocsin, &[fires("shop", "Mark", 3600.0)]).await;
    wait_for_alert(&alertmanager, "Mark firing").await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    let unnoticed = tocsin.metric("tocsin_changes_total", &["\"unnoticed\""]).await;
    assert_eq!(unnoticed, Some(1.0));
    tocsin.wait_for_log(&["Alerts ended before", "alerts=Down"]).await;
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_storm_of_unnoticed_alerts_shares_its_log_lines() {
    let began = tokio::time::Instant::now();
    let mut tocsin = sidecar(&free_addr().to_string()).start().await;
    for number in 0..30 {
        let name = format!("Down{number}");
        push(&tocsin, &[fires("shop", &name, 3600.0)]).await;
        push(&tocsin, &[resolved("shop", &name)]).await;
        push(&tocsin, &[fires("shop", &name, 3600.0)]).await;
    }
    assert_eq!(tocsin.stop().await, Some(0));
    let log = tocsin.log();
    let line = regex::Regex::new(r"Alerts ended before.* num_alerts=(\d+)").unwrap();
    let counts: Vec<u64> = line.captures_iter(&log).map(|it| it[1].parse().unwrap()).collect();
    assert_eq!(counts.iter().sum::<u64>(), 30, "{log}");
    assert!(counts.len() as u64 <= 2 + began.elapsed().as_secs() / 10, "{log}");
}
