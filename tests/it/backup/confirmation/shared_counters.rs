//! One Alertmanager with clustering off, where the pager and chat share Slack's counters.

use std::time::Duration;

use serde_json::Value;

use super::failing_pagers::NEVER;
use super::lost_pages::reason;
use super::services::{
    Clustering, config, send, start_alertmanagers, start_forwarder, wait_for_failed_requests,
};
use super::{sorted_alerts, wait_for_read_after};
use crate::harness::{BACKUP_TIMERS, Release, Reply, Service, Site};

pub(super) const ONCALL: Service = Service { name: "oncall", kind: "slack" };
pub(super) const CHAT: Service = Service { name: "chat", kind: "slack" };

const FLAGS: [&str; 3] = [
    "--delivery.pagers=oncall/slack",
    "--delivery.fallback-after=8s",
    "--delivery.confirm-interval=1s",
];

async fn start(group_interval: &str) -> Site {
    let mut site = Site::new().await;
    let config = config(&site.sink, &[(ONCALL, group_interval), (CHAT, NEVER)]);
    start_alertmanagers(&mut site, &config, Release::Newest, Clustering::Off, "").await;
    start_forwarder(&mut site, BACKUP_TIMERS, &FLAGS).await;
    site
}

async fn every_request_is_rejected() {
    let site = start(NEVER).await;
    site.sink.set_reply(Reply::Status(403));
    site.sink.set_reply_at("/fallback", Reply::Ok);
    // A reload excuses no failure that follows it.
    assert_eq!(site.apis()[0].reload().await.0, 200);
    send(&site.tocsin, CHAT.alert("Warning")).await;
    for name in ["First", "Later"] {
        send(&site.tocsin, ONCALL.alert(name)).await;
        site.wait_for_page(name).await;
        let reason = reason(&site.sink, name);
        assert!(reason.contains(" may "), "{reason}");
    }
    assert_eq!(sorted_alerts(&site.sink, "/fallback"), ["+First", "+Later"]);
}

async fn one_request_is_rate_limited() {
    let site = start("2s").await;
    let alerts: Value = (0..10).map(|number| ONCALL.alert(&format!("Alert{number}"))).collect();
    assert_eq!(site.tocsin.push(&alerts).await, Ok(200));
    site.wait_for_requests(ONCALL, 1).await;
    wait_for_read_after(&site.tocsin, Duration::from_secs(1)).await;
    site.set_reply(CHAT, Reply::Status(429));
    send(&site.tocsin, CHAT.alert("Warning")).await;
    wait_for_failed_requests(&site.apis(), CHAT, 1.0).await;
    // Failures count until two `group_interval`s after the deadline.
    wait_for_read_after(&site.tocsin, Duration::from_secs(11 + 2 * 2)).await;
    assert_eq!(site.requests(CHAT), 1);
    assert_eq!(sorted_alerts(&site.sink, "/fallback"), [""; 0], "{}", site.tocsin.log());
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_broken_service_pages_early_and_one_429_pages_no_one() {
    tokio::join!(every_request_is_rejected(), one_request_is_rate_limited());
}
