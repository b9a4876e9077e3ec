//! How soon the backup is paged for each kind of failure, with every timer at its default.

use std::time::Duration;

use reqwest::Method;
use tokio::time::{Instant, sleep};

use super::services::{Clustering, config, send, start_alertmanagers, start_forwarder};
use crate::harness::{Release, Reply, Service, Site, eventually_within, free_addr, silence};

const PAGER: Service = Service { name: "oncall", kind: "pagerduty" };
/// The limit once the pager is known to fail.
const FAILING: Duration = Duration::from_secs(90);
/// The limit if Alertmanager gets 2m to finish its notification.
const RETRIED: Duration = Duration::from_secs(210);

async fn time_to_page(site: &Site, name: &str, since: Instant) -> Duration {
    let what = format!("{}: a page for {name}", site.name());
    let paged_at = eventually_within(Duration::from_mins(12), &what, || async {
        sleep(Duration::from_secs(1)).await;
        site.paged_at(name)
    });
    paged_at.await - since
}

/// Without a `reply`, the pager refuses connections. Returns true if every page was on time.
async fn run(reply: Option<Reply>, limit: Duration, clustering: Clustering) -> bool {
    let mut site = Site::new().await;
    let mut config = config(&site.sink, &[(PAGER, "5m")]);
    config["route"]["group_wait"] = "30s".into();
    if reply.is_none() {
        config["receivers"][1] = PAGER.receiver(free_addr());
    }
    start_alertmanagers(&mut site, &config, Release::Newest, clustering, "15s").await;
    site.set_reply(PAGER, reply.clone().unwrap_or(Reply::Ok));
    let api = site.apis().remove(0);
    let silence = silence(&api, "Unsilenced", false).await;
    start_forwarder(&mut site, "group_interval: 1m", &["--delivery.pagers=pagerduty"]).await;

    // An alert may fire at any time between two reads.
    sleep(Duration::from_secs(fastrand::u64(0..60))).await;
    send(&site.tocsin, PAGER.alert("First")).await;
    send(&site.tocsin, PAGER.alert("Unsilenced")).await;
    let first = time_to_page(&site, "First", Instant::now()).await;

    sleep(Duration::from_secs(fastrand::u64(0..60))).await;
    let since = Instant::now();
    send(&site.tocsin, PAGER.alert("Joins")).await;
    assert_eq!(site.paged_at("Unsilenced"), None);
    let expiry = api.request(Method::DELETE, &format!("/api/v2/silence/{silence}"));
    assert_eq!(expiry.send().await.expect("a response").status(), 200);
    let joins = time_to_page(&site, "Joins", since).await;
    let unsilenced = time_to_page(&site, "Unsilenced", since).await;
    println!(
        "{reply:?}, {}: first {first:.0?}, joining {joins:.0?}, unsilenced {unsilenced:.0?}",
        site.name()
    );
    first <= limit && joins.max(unsilenced) <= FAILING
}

#[tokio::test]
#[ignore = "long"]
async fn the_backup_is_paged_within_the_documented_times() {
    let both = |reply: Option<Reply>, with_log, without_log| {
        Box::pin(async move {
            let clustered = run(reply.clone(), with_log, Clustering::On);
            tokio::join!(clustered, run(reply, without_log, Clustering::Off)) == (true, true)
        })
    };
    let on_time = tokio::join!(
        both(Some(Reply::Status(400)), FAILING, FAILING),
        both(Some(Reply::Status(500)), RETRIED, RETRIED),
        both(None, RETRIED, RETRIED),
        both(Some(Reply::Never), RETRIED, Duration::from_secs(390)),
    );
    assert_eq!(on_time, (true, true, true, true));
}
