//! Only a failing pager's alerts reach the backup, with or without the notification log.
//!
//! The scenarios run side by side. Each has its own type of integration, and so its own counters.

use std::time::Duration;

use reqwest::Method;
use serde_json::json;

use super::lost_pages::reason;
use super::site::{Clustering, Service, Site, config, send, wait_for_failed_requests};
use super::{Receivers, readiness, silence, wait_for_read_after, wait_for_readiness};
use crate::harness::{Release, Reply, Tocsin};

const REVOKED: Service = Service { name: "revoked", kind: "pagerduty" };
const RECOVERS: Service = Service { name: "recovers", kind: "victorops" };
const FAILED_BEFORE: Service = Service { name: "failed-before", kind: "discord" };
const WORKS: Service = Service { name: "works", kind: "opsgenie" };
const TICKETS: Service = Service { name: "tickets", kind: "opsgenie" };
const FORBIDDEN: Service = Service { name: "forbidden", kind: "webhook" };
const SWITCH: Service = Service { name: "switch", kind: "webhook" };

const FLAGS: [&str; 3] = [
    "--delivery.pagers=pagerduty,victorops,discord,works/opsgenie,forbidden/webhook",
    "--delivery.fallback-after=16s",
    "--delivery.confirm-interval=2s",
];
pub(super) const BACKUP_TIMERS: &str = "group_wait: 0s, group_interval: 1s";
/// A `group_interval` with which only the deadline of a failing pager can pass during a test.
pub(super) const NEVER: &str = "12h";
const SOON: &str = "5s";
/// With [`SOON`].
const NORMAL_DEADLINE: Duration = Duration::from_secs(1 + 5 + 16);

async fn start(release: Release, clustering: Clustering) -> Site {
    let receivers = Receivers::start().await;
    let services = [
        (SWITCH, "2s"),
        (REVOKED, NEVER),
        (RECOVERS, NEVER),
        (FAILED_BEFORE, NEVER),
        (WORKS, SOON),
        (TICKETS, SOON),
        (FORBIDDEN, if clustering == Clustering::On { NEVER } else { SOON }),
    ];
    let mut config = config(&receivers, &services);
    config["route"]["routes"][0]["repeat_interval"] = "2s".into();
    if clustering == Clustering::On {
        // Its only failure exposes FORBIDDEN if the round that sees it began after the acceptance.
        config["route"]["routes"][6]["group_wait"] = "8s".into();
    }
    Site::start(receivers, &config, release, clustering, "1s").await
}

/// The pager never delivers afterwards, so no success can excuse the failure.
async fn start_beside_old_failures(site: &Site) -> Tocsin {
    site.set_reply(FAILED_BEFORE, Reply::Status(403));
    for api in site.apis() {
        send(&api, FAILED_BEFORE.alert("Old")).await;
    }
    wait_for_failed_requests(&site.apis(), FAILED_BEFORE, 1.0).await;
    let tocsin = site.sidecar(BACKUP_TIMERS, &FLAGS).await;
    send(&tocsin, FAILED_BEFORE.alert("AwaitsFlush")).await;
    wait_for_read_after(&tocsin, Duration::ZERO).await;
    tocsin
}

async fn a_revoked_key_pages_for_first_joining_and_unsilenced_alerts(site: &Site, tocsin: &Tocsin) {
    let api = site.apis().remove(0);
    let silence = silence(&api, "Unsilenced", false).await;
    site.set_reply(REVOKED, Reply::Status(400));
    send(tocsin, REVOKED.alert("First")).await;
    send(tocsin, REVOKED.alert("Unsilenced")).await;
    site.wait_for_page("First").await;
    let warning =
        ["revoked (pagerduty) is failing", "amtool alert add alertname=PagerTest to=revoked"];
    wait_for_readiness(tocsin, &warning).await;
    tocsin.wait_for_log(&["level=WARN", "pager is failing", "revoked"]).await;
    assert_eq!(tocsin.metric("tocsin_pager_failing", &["revoked"]).await, Some(1.0));

    send(tocsin, REVOKED.alert("Joins")).await;
    site.wait_for_page("Joins").await;
    assert_eq!(site.paged_at("Unsilenced"), None, "{}", site.name);
    let expiry = api.request(Method::DELETE, &format!("/api/v2/silence/{silence}"));
    assert_eq!(expiry.send().await.expect("a response").status(), 200);
    site.wait_for_page("Unsilenced").await;
}

async fn a_pager_recovers_during_the_retries(site: &Site, tocsin: &Tocsin) {
    site.set_reply(RECOVERS, Reply::Status(500));
    send(tocsin, RECOVERS.alert("Retried")).await;
    site.wait_for_requests(RECOVERS, 2).await;
    wait_for_read_after(tocsin, Duration::from_secs(1)).await;
    site.set_reply(RECOVERS, Reply::Ok);
    wait_for_read_after(tocsin, Duration::from_secs(16)).await;
}

async fn another_receiver_of_the_type_fails(site: &Site, tocsin: &Tocsin) {
    site.set_reply(TICKETS, Reply::Status(401));
    send(tocsin, TICKETS.alert("Ticket")).await;
    send(tocsin, WORKS.alert("Shared")).await;
    site.wait_for_requests(WORKS, 1).await;
    send(tocsin, WORKS.alert("SharedLater")).await;
    wait_for_read_after(tocsin, NORMAL_DEADLINE).await;
    if site.clustering == Clustering::On {
        wait_for_readiness(tocsin, &["Alertmanager's opsgenie notifications are failing"]).await;
    } else {
        wait_for_readiness(tocsin, &["works (opsgenie) may be failing"]).await;
        site.wait_for_page("Shared").await;
        site.wait_for_page("SharedLater").await;
        let reason = reason(&site.receivers, "SharedLater");
        assert!(reason.contains(" may "), "{reason}");
    }
}

async fn a_dead_mans_switch_hides_no_failure(site: &Site, tocsin: &Tocsin) {
    site.set_reply(FORBIDDEN, Reply::Status(403));
    send(tocsin, SWITCH.alert("Watchdog")).await;
    send(tocsin, FORBIDDEN.alert("Masked")).await;
    site.wait_for_page("Masked").await;
    site.wait_for_requests(SWITCH, 2).await;
}

async fn run(release: Release, clustering: Clustering) {
    let site = start(release, clustering).await;
    let tocsin = start_beside_old_failures(&site).await;
    tokio::join!(
        a_revoked_key_pages_for_first_joining_and_unsilenced_alerts(&site, &tocsin),
        a_pager_recovers_during_the_retries(&site, &tocsin),
        another_receiver_of_the_type_fails(&site, &tocsin),
        a_dead_mans_switch_hides_no_failure(&site, &tocsin),
    );
    let has_log = clustering == Clustering::On;
    let mut pages = vec!["+First", "+Joins", "+Masked", "+Shared", "+SharedLater", "+Unsilenced"];
    pages.retain(|page| !(has_log && page.starts_with("+Shared")));
    assert_eq!(site.receivers.notified("/fallback"), pages, "{}\n{}", site.name, tocsin.log());
    for (pager, is_failing) in [(RECOVERS, false), (FAILED_BEFORE, false), (WORKS, !has_log)] {
        let failing = tocsin.metric("tocsin_pager_failing", &[pager.name]).await;
        assert_eq!(failing, Some(f64::from(is_failing)), "{}: {pager:?}", site.name);
    }
    let logs = Some(if has_log { 2.0 } else { 0.0 });
    assert_eq!(tocsin.metric("tocsin_confirmation_log_readable", &[]).await, logs);
    assert_eq!(tocsin.metric("tocsin_confirmation_log_expected", &[]).await, logs);
    let ready = readiness(&tocsin).await;
    let sharing = "can be late or needless for forbidden (webhook), works (opsgenie).";
    assert_eq!(ready.contains(sharing), !has_log, "{ready}");
    assert!(!ready.contains("unknown at"), "{ready}");
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn each_alertmanager_is_backed_up_with_and_without_clustering() {
    let both = |release| {
        Box::pin(async move {
            tokio::join!(run(release, Clustering::On), run(release, Clustering::Off))
        })
    };
    tokio::join!(both(Release::Oldest), both(Release::Middle), both(Release::Newest));
}

/// The name has too many alerts to list, so the copied inhibition rule decides.
#[tokio::test]
#[ignore = "needs real peers"]
async fn a_storm_of_inhibited_alerts_hides_no_page() {
    let site = start(Release::Newest, Clustering::On).await;
    // On a busy machine, an unoptimized tocsin cannot flush this group every second.
    let tocsin = site.sidecar("group_wait: 0s, group_interval: 10s", &FLAGS).await;
    site.set_reply(REVOKED, Reply::Status(400));
    send(&tocsin, WORKS.alert("Source")).await;
    send(&tocsin, REVOKED.alert("Storm")).await;
    // The group's only flush must have this alert, and not just inhibited ones.
    site.wait_for_requests(REVOKED, 2).await;
    let mut alerts = Vec::new();
    for number in 0..1001 {
        let mut alert = REVOKED.alert("Storm");
        alert["labels"]["inhibited"] = "yes".into();
        alert["labels"]["number"] = number.to_string().into();
        alerts.push(alert);
    }
    assert_eq!(tocsin.push(&json!(alerts)).await, Ok(200));
    wait_for_readiness(&tocsin, &["1001 muted, 1 overdue, 0 unknown"]).await;
    site.receivers.wait_for_fallback(&["+Storm"]).await;
}
