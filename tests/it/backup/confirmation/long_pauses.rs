//! tocsin or the Alertmanagers are suspended for seconds at a time, as on an overloaded machine.

use std::cell::RefCell;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::services::{Clustering, config, start_alertmanagers, start_forwarder};
use super::{sorted_alerts, wait_for_read_after};
use crate::harness::{Alertmanager, Api, Release, Reply, Service, Site, ago, shell, silence};

const REVOKED: Service = Service { name: "revoked", kind: "pagerduty" };
const CHAT: Service = Service { name: "chat", kind: "webhook" };
const ROUNDS: usize = 16;

/// Resends the alerts as Prometheus does. Never returns.
async fn resend(to: &Api, firing: &RefCell<Vec<Value>>) {
    loop {
        let mut alerts = firing.borrow().clone();
        for alert in &mut alerts {
            alert["endsAt"] = ago(-60).into();
        }
        drop(timeout(Duration::from_secs(2), to.push(&json!(alerts))).await);
        sleep(Duration::from_secs(1)).await;
    }
}

/// Some pauses exceed `--delivery.fallback-after`, a request's timeout and the limit of a clock gap.
async fn pause_repeatedly(site: &Site, firing: &RefCell<Vec<Value>>, seed: u64) {
    let mut rng = fastrand::Rng::with_seed(seed);
    let alertmanagers = Vec::from_iter(site.alertmanagers.iter().map(Alertmanager::id));
    for round in 0..ROUNDS {
        let mut alerts =
            ["Inhibited", "Silenced", "Page"].map(|name| REVOKED.alert(&format!("{name}{round}")));
        alerts[0]["labels"]["inhibited"] = "yes".into();
        firing.borrow_mut().extend(alerts);
        sleep(Duration::from_millis(rng.u64(0..6000))).await;
        let paused = match rng.u8(0..4) {
            0 => vec![site.tocsin.id()],
            1 => vec![alertmanagers[0]],
            2 => alertmanagers.clone(),
            _ => [&alertmanagers[..], &[site.tocsin.id()]].concat(),
        };
        let paused = Vec::from_iter(paused.iter().map(u32::to_string)).join(" ");
        shell(&format!("kill -STOP {paused}")).await;
        sleep(Duration::from_millis(rng.u64(1000..15_000))).await;
        shell(&format!("kill -CONT {paused}")).await;
    }
    for round in 0..ROUNDS {
        site.wait_for_page(&format!("Page{round}")).await;
    }
    wait_for_read_after(&site.tocsin, Duration::from_secs(15)).await;
}

async fn run(clustering: Clustering, seed: u64) {
    let mut site = Site::new().await;
    let config = config(&site.sink, &[(REVOKED, "5s"), (CHAT, "5s")]);
    start_alertmanagers(&mut site, &config, Release::Newest, clustering, "1s").await;
    site.set_reply(REVOKED, Reply::Status(400));
    let apis = site.apis();
    silence(&apis[0], "Silenced.*", true).await;
    let flags = [
        "--delivery.pagers=pagerduty",
        "--delivery.fallback-after=8s",
        "--delivery.confirm-interval=2s",
    ];
    start_forwarder(&mut site, "group_wait: 0s, group_interval: 1s", &flags).await;
    let firing = RefCell::new(vec![CHAT.alert("Source")]);
    tokio::select! {
        () = resend(&site.tocsin, &firing) => {}
        () = resend(&apis[0], &firing) => {}
        () = resend(&apis[apis.len() - 1], &firing), if apis.len() > 1 => {}
        () = pause_repeatedly(&site, &firing, seed) => {}
    }
    let mut wrong = sorted_alerts(&site.sink, "/fallback");
    wrong.retain(|alert| !alert.starts_with("+Page"));
    assert!(wrong.is_empty(), "{}, seed {seed}: {wrong:?}\n{}", site.name(), site.tocsin.log());
}

#[tokio::test]
#[ignore = "long"]
async fn no_page_is_lost_and_no_muted_alert_is_paged() {
    use Clustering::{Off, On};
    tokio::join!(run(On, 1), run(On, 2), run(Off, 3), run(Off, 4));
}
