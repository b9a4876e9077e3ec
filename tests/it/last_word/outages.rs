//! An Alertmanager is frozen, away, restarted or moved: it hears what it has not acknowledged, and nothing again.

use std::time::Duration;

use super::{Reply, Server, alert, fires, from_now, push, resolved, sent};
use crate::harness::{DEADLINE, TocsinBuilder, eventually, eventually_within, free_addr};

/// The timeout is long, because a request that times out is sent again.
fn sidecar(alertmanager: &str) -> TocsinBuilder {
    TocsinBuilder::new(&entry(alertmanager, "1m")).flag("--no-config.auto-reload")
}

fn entry(alertmanager: &str, timeout: &str) -> String {
    format!(
        "alerting:\n  alertmanagers:\n    - timeout: {timeout}\n      static_configs:\n        - targets: ['{alertmanager}']\n"
    )
}

async fn arrives(alertmanager: &Server, alert: &str) {
    eventually(&format!("{alert:?} at the Alertmanager"), || async {
        sent(alertmanager).iter().any(|sent| sent == alert).then_some(())
    })
    .await;
}

/// A request times out, or the time-out of the entry changes: what was resolved and acknowledged is not sent again, or
/// the Alertmanager notifies its groups anew.
#[tokio::test]
async fn a_request_that_failed_is_no_restart() {
    // By its clock it has started after all that we did: that says nothing.
    let alertmanager = Server::start_at("127.0.0.1:0", 3600.0).await;
    let tocsin = sidecar(&alertmanager.address()).start().await;
    push(&tocsin, &[fires("shop", "Fires", 3600.0), fires("shop", "Over", 3600.0)]).await;
    push(&tocsin, &[resolved("shop", "Over")]).await;
    arrives(&alertmanager, "Over resolved").await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    let before = sent(&alertmanager).len();

    // Frozen: it takes nothing.
    alertmanager.answer(|_| Reply::Close);
    push(&tocsin, &[fires("shop", "New", 3600.0)]).await;
    eventually("a failed request", || async {
        let errors = tocsin.metric("prometheus_notifications_errors_total", &[]).await?;
        (errors >= 1.0).then_some(())
    })
    .await;
    alertmanager.answer(|_| Reply::Ok);
    arrives(&alertmanager, "New firing").await;
    push(&tocsin, &[fires("shop", "Newer", 3600.0)]).await;
    arrives(&alertmanager, "Newer firing").await;
    assert_eq!(
        sent(&alertmanager)[before..],
        ["New firing", "Newer firing"],
        "after a failed request"
    );

    tocsin.set_config(&entry(&alertmanager.address(), "2m"));
    assert_eq!(tocsin.reload().await, (200, String::new()));
    push(&tocsin, &[fires("shop", "Newest", 3600.0)]).await;
    arrives(&alertmanager, "Newest firing").await;
    push(&tocsin, &[fires("shop", "Last", 3600.0)]).await;
    arrives(&alertmanager, "Last firing").await;
    assert_eq!(
        sent(&alertmanager)[before + 2..],
        ["Newest firing", "Last firing"],
        "after a changed time-out"
    );
    tocsin.assert_balance().await;
}

/// It has started anew and forgotten its alerts, but not whom it paged: what fires comes first, and the resolve after
/// it, or the receiver would hear "all resolved". Its clock is an hour behind ours.
#[tokio::test]
async fn an_alertmanager_that_started_anew_hears_first_what_fires() {
    let address = free_addr().to_string();
    let alertmanager = Server::start_at(&address, -3600.0).await;
    let tocsin = sidecar(&address).start().await;
    push(&tocsin, &[fires("shop", "Fires", 3600.0), fires("shop", "Over", 3600.0)]).await;
    arrives(&alertmanager, "Over firing").await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    drop(alertmanager);
    push(&tocsin, &[resolved("shop", "Over")]).await;
    let alertmanager = Server::start_at(&address, -3600.0).await;
    arrives(&alertmanager, "Over resolved").await;
    let requests = alertmanager.messages("/api/v2/alerts");
    assert_eq!(requests[0], "Fires firing", "{requests:?}");
    tocsin.assert_balance().await;
}

/// Its pod is moved: while none is discovered an alert is resolved, and the new one has the old log.
#[tokio::test]
async fn a_resolve_follows_an_alertmanager_to_its_new_address() {
    let old = Server::start().await;
    let tocsin = TocsinBuilder::forwarding_to(&[old.address()]).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    arrives(&old, "Down firing").await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    tocsin.set_targets(&[]);
    tocsin.wait_for_metric("prometheus_notifications_alertmanagers_discovered", 0.0).await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    let new = Server::start().await;
    tocsin.set_targets(&[new.address()]);
    arrives(&new, "Down resolved").await;
    tocsin.assert_balance().await;
}

/// An Alertmanager gives an alert without `endsAt` five minutes from its receipt: one that comes later must not take
/// it for new, when another of its entry has had it.
#[tokio::test]
async fn an_alert_without_an_end_is_not_sent_late() {
    let (first, late) = (Server::start().await, free_addr().to_string());
    let tocsin = TocsinBuilder::forwarding_to(&[first.address(), late.clone()]).start().await;
    let mut open = fires("shop", "Open", 0.0);
    open.as_object_mut().expect("an alert").remove("endsAt");
    push(&tocsin, &[open]).await;
    arrives(&first, "Open firing").await;
    eventually("the first has acknowledged it", || async {
        let sent =
            tocsin.metric("prometheus_notifications_sent_total", &[&first.address()]).await?;
        (sent >= 1.0).then_some(())
    })
    .await;
    let late = Server::start_at(&late, 0.0).await;
    push(&tocsin, &[fires("shop", "New", 3600.0)]).await;
    arrives(&late, "New firing").await;
    push(&tocsin, &[fires("shop", "Newer", 3600.0)]).await;
    arrives(&late, "Newer firing").await;
    assert_eq!(sent(&late), ["New firing", "Newer firing"]);
}

/// An alert that nobody has repeated is over at the Alertmanager too, which has the same `endsAt`: it is not sent that, nor
/// that the alert fires, if it was away meanwhile.
#[tokio::test]
async fn a_time_out_is_never_sent() {
    let alertmanager = Server::start().await;
    let tocsin = sidecar(&alertmanager.address()).start().await;
    push(&tocsin, &[fires("shop", "Acknowledged", 2.0)]).await;
    arrives(&alertmanager, "Acknowledged firing").await;
    alertmanager.answer(|_| Reply::Close);
    push(&tocsin, &[fires("shop", "Missed", 1.0)]).await;
    tokio::time::sleep(Duration::from_millis(2100)).await;
    alertmanager.answer(|_| Reply::Ok);
    for name in ["New", "Newer"] {
        push(&tocsin, &[fires("shop", name, 3600.0)]).await;
        arrives(&alertmanager, &format!("{name} firing")).await;
    }
    assert_eq!(sent(&alertmanager), ["Acknowledged firing", "New firing", "Newer firing"]);
    // The missed change expires at the next sweep, which is at a whole minute.
    eventually_within(Duration::from_mins(1) + DEADLINE, "no change is pending", || async {
        (tocsin.metric("tocsin_changes_pending", &[]).await? == 0.0).then_some(())
    })
    .await;
    tocsin.assert_balance().await;
}

/// One sender gives the end and another none, while the Alertmanager is away: the given end holds, as it does there.
#[tokio::test]
async fn a_given_end_outlives_an_outage() {
    let address = free_addr().to_string();
    let tocsin = sidecar(&address).start().await;
    let end = from_now(3600.0);
    push(&tocsin, &[alert("shop", "Down", &end)]).await;
    let mut open = alert("shop", "Down", &end);
    open.as_object_mut().expect("an alert").remove("endsAt");
    push(&tocsin, &[open]).await;
    let alertmanager = Server::start_at(&address, 0.0).await;
    arrives(&alertmanager, "Down firing").await;
    let taken = alertmanager.taken();
    assert_eq!(taken[0].alerts()[0]["endsAt"], end.as_str(), "{taken:?}");
}

/// Its entry's time-out changes while it is away: what waits for it is not given up, and arrives.
#[tokio::test]
async fn a_changed_entry_gives_nothing_up() {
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
    let alertmanager = Server::start_at(&address, 0.0).await;
    eventually("all alerts", || async { (sent(&alertmanager).len() >= 50).then_some(()) }).await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    let expired = tocsin.metric("tocsin_changes_total", &["outcome=\"expired\""]).await;
    assert_eq!(expired.unwrap_or_default(), 0.0);
    let dropped = tocsin.metric("prometheus_notifications_dropped_total", &[]).await;
    assert_eq!(dropped.unwrap_or_default(), 0.0);
    assert_eq!(sent(&alertmanager).len(), 50, "each once");
    tocsin.assert_balance().await;
}

/// An alert that fires and is resolved while no Alertmanager answers is notified to nobody, and counted as such.
#[tokio::test]
async fn an_incident_that_nobody_was_notified_of_is_counted() {
    let address = free_addr().to_string();
    let tocsin = sidecar(&address).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    let alertmanager = Server::start_at(&address, 0.0).await;
    push(&tocsin, &[fires("shop", "Mark", 3600.0)]).await;
    arrives(&alertmanager, "Mark firing").await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    let unnoticed = tocsin.metric("tocsin_changes_total", &["\"unnoticed\""]).await;
    assert_eq!(unnoticed, Some(1.0));
    tocsin.assert_balance().await;
}
