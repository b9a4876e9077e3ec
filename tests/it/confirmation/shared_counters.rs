//! One Alertmanager with clustering off, where the pager and chat share Slack's counters.

use std::time::Duration;

use serde_json::Value;

use super::failing_pagers::{BACKUP_TIMERS, NEVER};
use super::lost_pages::reason;
use super::site::{Clustering, Service, Site, config, send, wait_for_failed_requests};
use super::{Receivers, wait_for_read_after};
use crate::harness::{Release, Reply, Tocsin};

pub(super) const ONCALL: Service = Service { name: "oncall", kind: "slack" };
pub(super) const CHAT: Service = Service { name: "chat", kind: "slack" };

const FLAGS: [&str; 3] = [
    "--delivery.pagers=oncall/slack",
    "--delivery.fallback-after=8s",
    "--delivery.confirm-interval=1s",
];

async fn start(group_interval: &str) -> (Site, Tocsin) {
    let receivers = Receivers::start().await;
    let config = config(&receivers, &[(ONCALL, group_interval), (CHAT, NEVER)]);
    let site = Site::start(receivers, &config, Release::Newest, Clustering::Off, "").await;
    let tocsin = site.sidecar(BACKUP_TIMERS, &FLAGS).await;
    (site, tocsin)
}

async fn every_request_is_rejected() {
    let (site, tocsin) = start(NEVER).await;
    site.receivers.0.set_reply(Reply::Status(403));
    site.receivers.0.set_reply_at("/fallback", Reply::Ok);
    // A reload excuses no failure that follows it.
    assert_eq!(site.apis()[0].reload().await.0, 200);
    send(&tocsin, CHAT.alert("Warning")).await;
    for name in ["First", "Later"] {
        send(&tocsin, ONCALL.alert(name)).await;
        site.wait_for_page(name).await;
        let reason = reason(&site.receivers, name);
        assert!(reason.contains(" may "), "{reason}");
    }
    assert_eq!(site.receivers.notified("/fallback"), ["+First", "+Later"]);
}

async fn one_request_is_rate_limited() {
    let (site, tocsin) = start("2s").await;
    let alerts: Value = (0..10).map(|number| ONCALL.alert(&format!("Alert{number}"))).collect();
    assert_eq!(tocsin.push(&alerts).await, Ok(200));
    site.wait_for_requests(ONCALL, 1).await;
    wait_for_read_after(&tocsin, Duration::from_secs(1)).await;
    site.set_reply(CHAT, Reply::Status(429));
    send(&tocsin, CHAT.alert("Warning")).await;
    wait_for_failed_requests(&site.apis(), CHAT, 1.0).await;
    // Failures count until two `group_interval`s after the deadline.
    wait_for_read_after(&tocsin, Duration::from_secs(11 + 2 * 2)).await;
    assert_eq!(site.requests(CHAT), 1);
    assert_eq!(site.receivers.notified("/fallback"), [""; 0], "{}", tocsin.log());
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_broken_service_pages_early_and_one_429_pages_no_one() {
    tokio::join!(every_request_is_rejected(), one_request_is_rate_limited());
}
