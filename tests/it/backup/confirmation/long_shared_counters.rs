//! Alertmanager's counters show failures, but the pager gets every alert, so the backup gets none.
//!
//! Every timer is a fifth of its default.

use std::time::Duration;

use serde_json::Value;
use tokio::time::sleep;

use super::services::{
    Clustering, config, send, start_alertmanagers, start_forwarder, start_forwarder_for,
    wait_for_failed_requests,
};
use super::shared_counters::{CHAT, ONCALL};
use super::{sorted_alerts, wait_for_read_after, wait_for_readiness};
use crate::harness::{
    ANY_PORT, BACKUP_TIMERS, Proxy, ProxyMode, Release, Reply, Service, Sink, Site, wait_for_check,
    wait_for_round_after,
};

const FLAGS: [&str; 3] = [
    "--delivery.pagers=oncall/slack,pagerduty,opsgenie,victorops,discord,webhook",
    "--delivery.fallback-after=24s",
    "--delivery.confirm-interval=12s",
];
/// Without it, tocsin cannot read the logs of [`start_cluster`].
const LABEL: &str = "--cluster.label=site";
const GROUP_INTERVAL: Duration = Duration::from_secs(60);
/// Failures count until two `group_interval`s after the deadline.
const LAST_PAGE: Duration = Duration::from_secs(6 + 60 + 24 + 2 * 60);

fn config_with_chat(sink: &Sink, pagers: &[Service]) -> Value {
    let services = Vec::from_iter(pagers.iter().chain([&CHAT]).map(|service| (*service, "60s")));
    let mut config = config(sink, &services);
    config["route"]["group_wait"] = "6s".into();
    config
}

/// The replicas notify in this order, because their names begin with their start time.
async fn start_cluster(site: &mut Site, configs: &[Value]) {
    for config in configs {
        let flags = ["--cluster.peer-timeout=3s", LABEL];
        site.add_alertmanager(Release::Newest, &config.to_string(), &flags).await;
    }
}

fn assert_no_page(site: &Site) {
    let paged = sorted_alerts(&site.sink, "/fallback");
    assert_eq!(paged, [""; 0], "{}\n{}", site.name(), site.tocsin.log());
}

async fn the_first_replicas_fail(has_log: bool) {
    // Each pager has its own counters, its fault, and the number of replicas that meet that fault.
    let cases = [
        (ONCALL, Reply::Status(403), 2),
        (Service { name: "rejects-one", kind: "pagerduty" }, Reply::Status(403), 1),
        (Service { name: "fails-two", kind: "opsgenie" }, Reply::Status(503), 2),
        (Service { name: "fails-one", kind: "victorops" }, Reply::Status(503), 1),
        (Service { name: "hangs-two", kind: "discord" }, Reply::Never, 2),
        (Service { name: "hangs-one", kind: "webhook" }, Reply::Never, 1),
    ];
    let pagers = cases.each_ref().map(|(pager, ..)| *pager);
    let (mut site, faulty) = (Site::new().await, Sink::start().await);
    let mut configs = vec![config_with_chat(&site.sink, &pagers); 3];
    for (index, (pager, reply, replicas)) in cases.iter().enumerate() {
        faulty.set_reply_at(&pager.path(), reply.clone());
        for config in &mut configs[..*replicas] {
            config["receivers"][index + 1] = pager.receiver(faulty.address());
        }
    }
    start_cluster(&mut site, &configs).await;
    let flags = Vec::from_iter(FLAGS.into_iter().chain(has_log.then_some(LABEL)));
    let addresses = site.addresses();
    start_forwarder_for(&mut site, &addresses, BACKUP_TIMERS, &flags).await;
    // A replica that has just started need not have failed too.
    wait_for_read_after(&site.tocsin, Duration::from_secs(24)).await;
    let logs = site.tocsin.metric("tocsin_confirmation_log_readable", &[]).await;
    assert_eq!(logs, Some(if has_log { 3.0 } else { 0.0 }));

    for (sent, name) in ["First", "Joins", "JoinsLater"].into_iter().enumerate() {
        for pager in pagers {
            send(&site.tocsin, pager.alert(name)).await;
        }
        sleep(GROUP_INTERVAL / 3).await;
        for pager in pagers {
            site.wait_for_requests(pager, sent + 1).await;
        }
    }
    wait_for_read_after(&site.tocsin, LAST_PAGE).await;
    for (pager, _, replicas) in cases {
        wait_for_failed_requests(&site.apis()[..replicas], pager, 1.0).await;
    }
    assert_no_page(&site);
}

#[tokio::test]
#[ignore = "long"]
async fn a_later_replica_delivers_what_the_first_ones_cannot() {
    tokio::join!(the_first_replicas_fail(true), the_first_replicas_fail(false));
}

async fn reload_during_a_request(release: Release) {
    let mut site = Site::new().await;
    let config = config_with_chat(&site.sink, &[ONCALL]);
    start_alertmanagers(&mut site, &config, release, Clustering::Off, "").await;
    start_forwarder(&mut site, BACKUP_TIMERS, &FLAGS).await;
    site.set_reply(ONCALL, Reply::Never);
    send(&site.tocsin, ONCALL.alert("Interrupted")).await;
    site.wait_for_requests(ONCALL, 1).await;
    // A read then sees the failure before the success.
    site.set_reply(ONCALL, Reply::Slow(Duration::from_secs(3)));
    assert_eq!(site.apis()[0].reload().await.0, 200);
    wait_for_failed_requests(&site.apis(), ONCALL, 1.0).await;
    wait_for_read_after(&site.tocsin, LAST_PAGE).await;
    assert_eq!(site.requests(ONCALL), 2, "{}", site.name());
    assert_no_page(&site);
}

#[tokio::test]
#[ignore = "long"]
async fn a_reload_interrupts_the_request_for_a_first_alert() {
    let run = reload_during_a_request;
    tokio::join!(run(Release::Oldest), run(Release::Middle), run(Release::Newest));
}

#[tokio::test]
#[ignore = "long"]
async fn one_address_balances_over_two_replicas() {
    let mut site = Site::new().await;
    let configs = vec![config_with_chat(&site.sink, &[ONCALL]); 2];
    start_cluster(&mut site, &configs).await;
    // From now on, each switch to the first replica looks like a failure.
    let first = &site.apis()[..1];
    site.set_reply(CHAT, Reply::Status(403));
    send(&first[0], CHAT.alert("Old")).await;
    wait_for_failed_requests(first, CHAT, 1.0).await;
    site.set_reply(CHAT, Reply::Ok);

    let (replicas, mut random) = (site.addresses(), fastrand::Rng::with_seed(1));
    let choose = move || random.choice(&replicas).expect("a replica").clone();
    let balancer = Proxy::start_at(ANY_PORT, choose).await;
    balancer.set_mode(ProxyMode::PassOneRequest);
    start_forwarder_for(&mut site, &[balancer.address()], BACKUP_TIMERS, &FLAGS).await;
    for name in ["First", "Joins", "JoinsLater"] {
        send(&site.tocsin, ONCALL.alert(name)).await;
        sleep(GROUP_INTERVAL / 2).await;
    }
    wait_for_round_after(&site.tocsin, LAST_PAGE, |_| true).await;
    site.wait_for_requests(ONCALL, 2).await;
    assert_no_page(&site);
    wait_for_readiness(&site.tocsin, &["confirmation: unknown at", "load balancer"]).await;
    let check = wait_for_check(&site.tocsin, 1, &["✗ Confirmation"]).await;
    let (_, cause) = check.split_once("✗ Confirmation").expect("the link");
    assert!(cause.contains("load balancer"), "{check}");
}
