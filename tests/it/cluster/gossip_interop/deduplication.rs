//! Deduplication in a mixed cluster: one peer notifies, and the others find its log entry.

use std::time::Duration;

use tocsin::gossip::StateKey;
use tokio::time::Instant;

use super::alertmanager::{Alertmanager, eventually};
use super::node::{Node, mesh_entry, options};
use super::sink::Sink;
use super::{FLAGS, GROUP_WAIT, PEER_TIMEOUT, measured, run, scenarios};
use crate::harness::Package;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs real peers"]
async fn gossip_with_alertmanagers_pages_once() {
    run(scenarios![
        ours_first_then_the_alertmanager_stays_silent,
        the_alertmanager_first_then_ours_stays_silent,
        the_second_notifies_when_the_first_is_killed,
        the_third_notifies_when_the_first_two_are_killed
    ])
    .await;
}

/// The hash of `{alertname=..., instance="h1"}` that notification logs hold.
fn hash(alertname: &str) -> u64 {
    let labels = [b"alertname\xff", alertname.as_bytes(), b"\xffinstance\xffh1\xff"].concat();
    xxhash_rust::xxh64::xxh64(&labels, 0)
}

/// Imitates Alertmanager's pipeline for a new alert: waits for `group_wait` and for the preceding
/// peers, checks the notification log, notifies, and logs that. Returns true if it notified.
async fn deliver(ours: &Node, sink: &Sink, alertname: &str) -> bool {
    tokio::time::sleep(GROUP_WAIT).await;
    tokio::time::sleep(PEER_TIMEOUT * ours.peer.position() as u32).await;
    let id = format!("{{}}:{{alertname={alertname:?}}}:hook/webhook/0");
    if let Some(entry) = ours.entry(StateKey::Log, &id).await {
        let firing = entry.log_entry().and_then(|mesh| mesh.entry).expect("an entry").firing_alerts;
        assert_eq!(firing, [hash(alertname)]);
        return false;
    }
    sink.notify(alertname).await;
    ours.log.broadcast(mesh_entry(alertname, hash(alertname))).expect("a log entry");
    true
}

async fn pair(package: &Package, name: &str) -> (Node, Alertmanager, Sink) {
    let sink = Sink::start().await;
    let ours = Node::start(options(name, &[])).await;
    let theirs = Alertmanager::start(package, &FLAGS, &[ours.addr()], Some(sink.addr)).await;
    ours.wait_for_peers(2).await;
    eventually("two peers", || async { (theirs.members().await.len() == 2).then_some(()) }).await;
    (ours, theirs, sink)
}

/// Waits until every peer has had its turn, and returns the senders of the notifications.
async fn received(sink: &Sink, alertname: &str, fired: Instant) -> Vec<String> {
    tokio::time::sleep_until(fired + GROUP_WAIT + PEER_TIMEOUT * 2 + Duration::from_secs(1)).await;
    sink.pages(alertname).into_iter().map(|(_, by)| by).collect()
}

async fn ours_first_then_the_alertmanager_stays_silent(package: Package) {
    let (ours, theirs, sink) = pair(&package, "0-ours").await;
    let fired = Instant::now();
    theirs.alert("Ours").await;
    assert!(deliver(&ours, &sink, "Ours").await);
    assert_eq!(received(&sink, "Ours", fired).await, ["tocsin"], "{}", package.version);
}

async fn the_alertmanager_first_then_ours_stays_silent(package: Package) {
    let (ours, theirs, sink) = pair(&package, "~ours").await;
    let fired = Instant::now();
    theirs.alert("Theirs").await;
    assert!(!deliver(&ours, &sink, "Theirs").await);
    let received = received(&sink, "Theirs", fired).await;
    assert!(received.len() == 1 && received[0] != "tocsin", "{received:?}");
}

/// The first peer is killed before it notifies, so the second notifies after its peer timeout.
async fn the_second_notifies_when_the_first_is_killed(package: Package) {
    let (ours, mut theirs, sink) = pair(&package, "~ours").await;
    theirs.alert("First").await;
    theirs.kill();
    assert!(deliver(&ours, &sink, "First").await);

    let (ours, theirs, sink) = pair(&package, "0-ours").await;
    let fired = Instant::now();
    theirs.alert("Second").await;
    drop(ours);
    let page = || async { sink.pages("Second").pop() };
    let (at, _) = eventually("the second notifies", page).await;
    measured("the first is killed and the second notifies", &package, at - fired);
    assert!(at - fired >= PEER_TIMEOUT, "{:?}", at - fired);
}

async fn the_third_notifies_when_the_first_two_are_killed(package: Package) {
    // tocsin is the third peer.
    let (ours, mut first, sink) = pair(&package, "~ours").await;
    let mut second = Alertmanager::start(&package, &FLAGS, &[ours.addr()], Some(sink.addr)).await;
    ours.wait_for_peers(3).await;
    let fired = Instant::now();
    first.kill();
    second.kill();
    assert!(deliver(&ours, &sink, "Ours").await);
    assert!(fired.elapsed() >= PEER_TIMEOUT * 2, "{:?}", fired.elapsed());

    // An Alertmanager is the third peer: names are ULIDs, so the newer one sorts last.
    let (ours, mut second, sink) = pair(&package, "0-ours").await;
    let third = Alertmanager::start(&package, &FLAGS, &[ours.addr()], Some(sink.addr)).await;
    ours.wait_for_peers(3).await;
    eventually("three peers", || async { (third.members().await.len() == 3).then_some(()) }).await;
    let fired = Instant::now();
    third.alert("Theirs").await;
    drop(ours);
    second.kill();
    let page = || async { sink.pages("Theirs").pop() };
    let (at, _) = eventually("the third notifies", page).await;
    measured("the first two are killed and the third notifies", &package, at - fired);
    assert!(at - fired >= PEER_TIMEOUT * 2, "{:?}", at - fired);
    assert_eq!(sink.pages("Theirs").len(), 1);
}
