//! How a real Alertmanager's counters move. The engine, and its model of Alertmanager, rely on this.

use std::time::Duration;

use super::services::{Clustering, config, send, start_alertmanagers};
use crate::harness::{Api, Release, Reply, Service, Site, ago, eventually, silence};

/// Without `send_resolved`.
const WORKS: Service = Service { name: "works", kind: "webhook" };
const REJECTS: Service = Service { name: "rejects", kind: "pagerduty" };
const FAILS: Service = Service { name: "fails", kind: "victorops" };
const RECOVERS: Service = Service { name: "recovers", kind: "opsgenie" };
const HANGS: Service = Service { name: "hangs", kind: "discord" };

/// Waits for wanted values of notifications, requests, failed requests and failed notifications.
async fn wait_for(api: &Api, service: Service, is_wanted: impl Fn([u32; 4]) -> bool) {
    let names = ["s_total", "_requests_total", "_requests_failed_total", "s_failed_total"];
    eventually(&format!("the counters of {service:?}"), || async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let text = api.get("/metrics").await?;
        let values: [u32; 4] = names.map(|name| {
            let series =
                format!("alertmanager_notification{name}{{integration=\"{}\"", service.kind);
            let samples = text.lines().filter(|line| line.starts_with(&series));
            samples.filter_map(|line| line.rsplit(' ').next()?.parse::<u32>().ok()).sum()
        });
        println!("{service:?}: {values:?}");
        is_wanted(values).then_some(())
    })
    .await;
}

async fn run(release: Release) {
    let mut site = Site::new().await;
    let services =
        [(WORKS, "1s"), (REJECTS, "12h"), (RECOVERS, "12h"), (FAILS, "10s"), (HANGS, "10s")];
    let config = config(&site.sink, &services);
    start_alertmanagers(&mut site, &config, release, Clustering::Off, "").await;
    let api = site.apis().remove(0);
    site.set_reply(REJECTS, Reply::Status(403));
    site.set_reply(FAILS, Reply::Status(500));
    site.set_reply(RECOVERS, Reply::Status(500));
    site.set_reply(HANGS, Reply::Never);
    let mut delivered = WORKS.alert("A");
    for (service, _) in services {
        send(&api, service.alert("A")).await;
    }
    wait_for(&api, REJECTS, |all| all == [1, 1, 1, 1]).await;
    wait_for(&api, RECOVERS, |all| all[1] > 1 && all == [1, all[1], all[1], 0]).await;
    site.set_reply(RECOVERS, Reply::Ok);
    wait_for(&api, RECOVERS, |all| all == [1, all[2] + 1, all[2], 0]).await;
    silence(&api, "Silenced", false).await;
    send(&api, WORKS.alert("Silenced")).await;

    // A flush counts as failed when it times out. The next one begins at once.
    wait_for(&api, HANGS, |all| all[3] > 0 && all == [all[3] + 1, all[3], all[3], all[3]]).await;
    wait_for(&api, FAILS, |[flushes, requests, failed, given_up]| {
        given_up > 0 && flushes == given_up + 1 && requests > flushes && failed == requests
    })
    .await;

    // Meanwhile, each flush was deduplicated or silenced.
    wait_for(&api, WORKS, |all| all == [1, 1, 0, 0]).await;
    delivered["endsAt"] = ago(0).into();
    send(&api, delivered).await;
    wait_for(&api, WORKS, |all| all == [2, 1, 0, 0]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn every_alertmanager_counts_requests_and_failures_alike() {
    tokio::join!(run(Release::Oldest), run(Release::Middle), run(Release::Newest));
}
