//! Which alerts are confirmed, muted or overdue, and what the backup makes of that.

use std::time::Duration;

use super::{
    ALERT_DEADLINE, Receivers, fire, readiness, resolve, wait_for_read_after, wait_for_readiness,
};
use crate::harness::{Api, Release, TocsinBuilder, cluster_flags, eventually, free_addr, silence};

const ALERTS: [&str; 7] =
    ["Delivered", "Broken", "HalfBroken", "Discarded", "Silenced", "Inhibited", "OffHours"];

async fn only_undelivered_alerts_are_paged(
    receivers: &Receivers,
    target: &Api,
    has_muted_by: bool,
) {
    silence(target, "Silenced", false).await;
    let tocsin = receivers.backup(&[target.address()]).start().await;
    fire(&tocsin, &ALERTS).await;
    receivers.wait_for_backup(&["+Broken", "+HalfBroken"]).await;

    let (muted, unknown) = if has_muted_by { (4, 0) } else { (3, 1) };
    let counts = |confirmed, overdue| {
        format!(
            "{confirmed} confirmed, 0 waiting, {muted} muted, {overdue} overdue, {unknown} unknown"
        )
    };
    wait_for_readiness(&tocsin, &[&counts(1, 2)]).await;
    let ready = readiness(&tocsin).await;
    assert!(ready.contains("alerts: 2 overdue") && !ready.contains("none missed"), "{ready}");
    assert_eq!(ready.contains("upgrade it to 0.28"), !has_muted_by, "{ready}");
    assert!(tocsin.printed(&["queues"]).await.contains(&counts(1, 2)));
    tocsin.wait_for_log(&["level=WARN", "is missed or needs the backup"]).await;

    receivers.repair();
    wait_for_readiness(&tocsin, &[&counts(2, 1)]).await;
    assert_eq!(receivers.notified("/broken"), ["+Broken"]);
    let overdue = tocsin.metric("tocsin_confirmation_alerts", &["overdue"]).await;
    assert_eq!(overdue, Some(1.0));
    assert_eq!(tocsin.metric("tocsin_confirmation_log_readable", &[]).await, Some(1.0));
    let confirmed = tocsin.metric("tocsin_confirmed_notifications_total", &[]).await;
    assert!(confirmed >= Some(1.0), "{confirmed:?}");
    assert_eq!(tocsin.metric("tocsin_confirmation_latency_seconds_count", &[]).await, confirmed);

    resolve(&tocsin, &["Broken"]).await;
    receivers.wait_for_backup(&["+Broken", "+HalfBroken", "-Broken"]).await;
}

async fn with_alertmanager(release: Release) {
    let receivers = Receivers::start().await;
    let alertmanager = receivers.alertmanager(release, &[]).await;
    let api = Api::new(alertmanager.port());
    only_undelivered_alerts_are_paged(&receivers, &api, release.package().is_since(28)).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_backup_pages_what_the_oldest_alertmanager_does_not_deliver() {
    with_alertmanager(Release::Oldest).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_backup_pages_what_the_middle_alertmanager_does_not_deliver() {
    with_alertmanager(Release::Middle).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_backup_pages_what_the_newest_alertmanager_does_not_deliver() {
    with_alertmanager(Release::Newest).await;
}

#[tokio::test]
async fn the_backup_pages_what_another_tocsin_does_not_deliver() {
    let receivers = Receivers::start().await;
    let builder = TocsinBuilder::new(&receivers.alertmanager_yml());
    let target = cluster_flags(&[]).into_iter().fold(builder, TocsinBuilder::flag).start().await;
    only_undelivered_alerts_are_paged(&receivers, &target, true).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn only_the_selected_integrations_can_be_overdue_and_none_without_the_flag() {
    let receivers = Receivers::start().await;
    let alertmanager = receivers.alertmanager(Release::Newest, &[]).await;
    let backup = receivers.backup(&[alertmanager.address()]);
    let mut tocsin = backup.flag("--delivery.pagers=.*/webhook").start().await;
    fire(&tocsin, &["HalfBroken", "Broken"]).await;
    receivers.wait_for_backup(&["+Broken"]).await;
    wait_for_read_after(&tocsin, Duration::from_secs(2)).await;
    wait_for_readiness(&tocsin, &["1 confirmed, 0 waiting, 0 muted, 1 overdue"]).await;
    wait_for_readiness(&tocsin, &["1 alert needs the backup"]).await;
    wait_for_readiness(&tocsin, &["a page is overdue for 1 of the firing alerts"]).await;
    assert_eq!(receivers.notified("/fallback"), ["+Broken"]);

    tocsin.stop().await;
    tocsin.set_flags(&["--config.file=alertmanager.yml"]);
    tocsin.start().await;
    fire(&tocsin, &["HalfBroken", "Broken"]).await;
    wait_for_readiness(&tocsin, &["fallback: idle"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_selection_that_matches_no_integration_is_reported() {
    let receivers = Receivers::start().await;
    let alertmanager = receivers.alertmanager(Release::Newest, &[]).await;
    let tocsin = receivers.backup(&[alertmanager.address()]);
    let tocsin = tocsin.flag("--delivery.pagers=victorops").start().await;
    fire(&tocsin, &["Broken"]).await;
    tocsin.wait_for_log(&["--delivery.pagers matches no integration"]).await;
    wait_for_readiness(&tocsin, &["--delivery.pagers matches no integration"]).await;
    wait_for_readiness(&tocsin, &["0 waiting", "1 excluded"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn other_peers_confirm_while_one_is_dead_or_restarting() {
    let receivers = Receivers::start().await;
    let ports = [free_addr(), free_addr(), free_addr()];
    let mut peers = Vec::new();
    for port in ports {
        let mut flags = ports.map(|peer| format!("--cluster.peer={peer}")).to_vec();
        flags.push(format!("--cluster.listen-address={port}"));
        flags.push("--cluster.peer-timeout=500ms".to_owned());
        peers.push(receivers.alertmanager(Release::Newest, &flags).await);
    }
    let addresses: Vec<String> = peers.iter().map(|peer| peer.address()).collect();
    let tocsin = receivers.backup(&addresses).start().await;
    fire(&tocsin, &["Before"]).await;
    wait_for_readiness(&tocsin, &["1 confirmed, 0 waiting"]).await;

    peers[0].kill().await;
    fire(&tocsin, &["During", "Broken"]).await;
    receivers.wait_for_backup(&["+Broken"]).await;
    wait_for_readiness(&tocsin, &["2 confirmed, 0 waiting, 0 muted, 1 overdue"]).await;

    for peer in &mut peers {
        peer.stop().await;
        peer.start_again().await;
        fire(&tocsin, &["Before", "During", "Broken", "Rolling"]).await;
        let has_all = || async { (peer.alerts().await.len() == 4).then_some(()) };
        eventually("the restarted peer has the alerts", has_all).await;
    }
    wait_for_read_after(&tocsin, ALERT_DEADLINE).await;
    wait_for_readiness(&tocsin, &["3 confirmed, 0 waiting, 0 muted, 1 overdue"]).await;
    assert_eq!(receivers.notified("/fallback"), ["+Broken"]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_killed_sidecar_does_not_page_twice_and_resolves_its_incident() {
    let receivers = Receivers::start().await;
    let alertmanager = receivers.alertmanager(Release::Newest, &[]).await;
    let mut tocsin = receivers.backup(&[alertmanager.address()]).start().await;
    fire(&tocsin, &["Broken"]).await;
    // A crash may repeat a request in flight. The response to a later push shows that its result
    // is on disk.
    eventually("the fallback has notified", || async {
        let queues = tocsin.json("/api/v1/queues").await;
        (queues["data"]["receivers"][0]["notified"] == 1).then_some(())
    })
    .await;
    fire(&tocsin, &["Broken", "Delivered"]).await;

    tocsin.kill().await;
    tocsin.start().await;
    fire(&tocsin, &["Broken", "Delivered"]).await;
    wait_for_read_after(&tocsin, ALERT_DEADLINE + Duration::from_secs(2)).await;
    wait_for_readiness(&tocsin, &["1 confirmed, 0 waiting, 0 muted, 1 overdue"]).await;
    resolve(&tocsin, &["Broken"]).await;
    receivers.wait_for_backup(&["+Broken", "-Broken"]).await;
}
