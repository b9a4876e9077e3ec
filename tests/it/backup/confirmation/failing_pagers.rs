//! Only a failing pager's alerts reach the backup, with or without the notification log.
//!
//! The scenarios run side by side. Each has its own type of integration, and so its own counters.

use std::time::Duration;

use reqwest::Method;
use serde_json::json;

use super::lost_pages::reason;
use super::services::{
    Clustering, config, send, start_alertmanagers, start_forwarder, wait_for_failed_requests,
};
use super::{readiness, sorted_alerts, wait_for_backup, wait_for_read_after, wait_for_readiness};
use crate::harness::{BACKUP_TIMERS, Release, Reply, Service, Site, silence};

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
/// A `group_interval` with which only the deadline of a failing pager can pass during a test.
pub(super) const NEVER: &str = "12h";
const SOON: &str = "5s";
/// With [`SOON`].
const NORMAL_DEADLINE: Duration = Duration::from_secs(1 + 5 + 16);

async fn start(release: Release, clustering: Clustering) -> Site {
    let mut site = Site::new().await;
    let services = [
        (SWITCH, "2s"),
        (REVOKED, NEVER),
        (RECOVERS, NEVER),
        (FAILED_BEFORE, NEVER),
        (WORKS, SOON),
        (TICKETS, SOON),
        (FORBIDDEN, if clustering == Clustering::On { NEVER } else { SOON }),
    ];
    let mut config = config(&site.sink, &services);
    config["route"]["routes"][0]["repeat_interval"] = "2s".into();
    if clustering == Clustering::On {
        // Its only failure exposes FORBIDDEN if the round that sees it began after the acceptance.
        config["route"]["routes"][6]["group_wait"] = "8s".into();
    }
    if release == Release::Newest {
        // The test alert that the check suggests must avoid this route.
        let muted = json!({ "matchers": ["to=muted"], "receiver": "revoked", "mute_time_intervals": ["always"] });
        config["route"]["routes"].as_array_mut().expect("routes").insert(0, muted);
        config["time_intervals"] =
            json!([{ "name": "always", "time_intervals": [{ "months": ["1:12"] }] }]);
    }
    start_alertmanagers(&mut site, &config, release, clustering, "1s").await;
    site
}

/// The pager never delivers afterwards, so no success can excuse the failure.
async fn start_beside_old_failures(site: &mut Site) {
    site.set_reply(FAILED_BEFORE, Reply::Status(403));
    for api in site.apis() {
        send(&api, FAILED_BEFORE.alert("Old")).await;
    }
    wait_for_failed_requests(&site.apis(), FAILED_BEFORE, 1.0).await;
    start_forwarder(site, BACKUP_TIMERS, &FLAGS).await;
    send(&site.tocsin, FAILED_BEFORE.alert("AwaitsFlush")).await;
    wait_for_read_after(&site.tocsin, Duration::ZERO).await;
}

async fn a_revoked_key_pages_for_first_joining_and_unsilenced_alerts(site: &Site) {
    let api = site.apis().remove(0);
    let silence = silence(&api, "Unsilenced", false).await;
    site.set_reply(REVOKED, Reply::Status(400));
    send(&site.tocsin, REVOKED.alert("First")).await;
    send(&site.tocsin, REVOKED.alert("Unsilenced")).await;
    site.wait_for_page("First").await;
    let warning =
        ["revoked (pagerduty) is failing", "amtool alert add alertname=PagerTest to=revoked"];
    wait_for_readiness(&site.tocsin, &warning).await;
    site.tocsin.wait_for_log(&["level=WARN", "pager is failing", "revoked"]).await;
    assert_eq!(site.tocsin.metric("tocsin_pager_failing", &["revoked"]).await, Some(1.0));

    send(&site.tocsin, REVOKED.alert("Joins")).await;
    site.wait_for_page("Joins").await;
    assert_eq!(site.paged_at("Unsilenced"), None, "{}", site.name());
    let expiry = api.request(Method::DELETE, &format!("/api/v2/silence/{silence}"));
    assert_eq!(expiry.send().await.expect("a response").status(), 200);
    site.wait_for_page("Unsilenced").await;
}

async fn a_pager_recovers_during_the_retries(site: &Site) {
    site.set_reply(RECOVERS, Reply::Status(500));
    send(&site.tocsin, RECOVERS.alert("Retried")).await;
    site.wait_for_requests(RECOVERS, 2).await;
    wait_for_read_after(&site.tocsin, Duration::from_secs(1)).await;
    site.set_reply(RECOVERS, Reply::Ok);
    wait_for_read_after(&site.tocsin, Duration::from_secs(16)).await;
}

async fn another_receiver_of_the_type_fails(site: &Site) {
    site.set_reply(TICKETS, Reply::Status(401));
    send(&site.tocsin, TICKETS.alert("Ticket")).await;
    send(&site.tocsin, WORKS.alert("Shared")).await;
    site.wait_for_requests(WORKS, 1).await;
    send(&site.tocsin, WORKS.alert("SharedLater")).await;
    wait_for_read_after(&site.tocsin, NORMAL_DEADLINE).await;
    if site.is_clustered() {
        wait_for_readiness(&site.tocsin, &["Alertmanager's opsgenie notifications are failing"])
            .await;
    } else {
        wait_for_readiness(&site.tocsin, &["works (opsgenie) may be failing"]).await;
        site.wait_for_page("Shared").await;
        site.wait_for_page("SharedLater").await;
        let reason = reason(&site.sink, "SharedLater");
        assert!(reason.contains(" may "), "{reason}");
    }
}

async fn a_dead_mans_switch_hides_no_failure(site: &Site) {
    site.set_reply(FORBIDDEN, Reply::Status(403));
    send(&site.tocsin, SWITCH.alert("Watchdog")).await;
    send(&site.tocsin, FORBIDDEN.alert("Masked")).await;
    site.wait_for_page("Masked").await;
    site.wait_for_requests(SWITCH, 2).await;
}

async fn run(release: Release, clustering: Clustering) {
    let mut site = start(release, clustering).await;
    start_beside_old_failures(&mut site).await;
    tokio::join!(
        a_revoked_key_pages_for_first_joining_and_unsilenced_alerts(&site),
        a_pager_recovers_during_the_retries(&site),
        another_receiver_of_the_type_fails(&site),
        a_dead_mans_switch_hides_no_failure(&site),
    );
    let has_log = clustering == Clustering::On;
    let mut pages = vec!["+First", "+Joins", "+Masked", "+Shared", "+SharedLater", "+Unsilenced"];
    pages.retain(|page| !(has_log && page.starts_with("+Shared")));
    let paged = sorted_alerts(&site.sink, "/fallback");
    assert_eq!(paged, pages, "{}\n{}", site.name(), site.tocsin.log());
    for (pager, is_failing) in [(RECOVERS, false), (FAILED_BEFORE, false), (WORKS, !has_log)] {
        let failing = site.tocsin.metric("tocsin_pager_failing", &[pager.name]).await;
        assert_eq!(failing, Some(f64::from(is_failing)), "{}: {pager:?}", site.name());
    }
    let logs = Some(if has_log { 2.0 } else { 0.0 });
    assert_eq!(site.tocsin.metric("tocsin_confirmation_log_readable", &[]).await, logs);
    assert_eq!(site.tocsin.metric("tocsin_confirmation_log_expected", &[]).await, logs);
    let ready = readiness(&site.tocsin).await;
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
    let mut site = start(Release::Newest, Clustering::On).await;
    // On a busy machine, an unoptimized tocsin cannot flush this group every second.
    start_forwarder(&mut site, "group_wait: 0s, group_interval: 10s", &FLAGS).await;
    site.set_reply(REVOKED, Reply::Status(400));
    send(&site.tocsin, WORKS.alert("Source")).await;
    send(&site.tocsin, REVOKED.alert("Storm")).await;
    // The group's only flush must have this alert, and not just inhibited ones.
    site.wait_for_requests(REVOKED, 2).await;
    let mut alerts = Vec::new();
    for number in 0..1001 {
        let mut alert = REVOKED.alert("Storm");
        alert["labels"]["inhibited"] = "yes".into();
        alert["labels"]["number"] = number.to_string().into();
        alerts.push(alert);
    }
    assert_eq!(site.tocsin.push(&json!(alerts)).await, Ok(200));
    wait_for_readiness(&site.tocsin, &["1001 muted, 1 overdue, 0 unknown"]).await;
    wait_for_backup(&site.sink, &["+Storm"]).await;
}
