//! Cluster membership: joining, leaving, failure detection and recovery.

use std::time::Duration;

use tocsin::gossip::Status;
use tokio::time::Instant;

use super::alertmanager::{Alertmanager, eventually};
use super::node::{Node, options};
use super::{measured, run, scenarios};
use crate::harness::{DEADLINE, Package};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs real peers"]
async fn gossip_with_alertmanagers_membership() {
    run(scenarios![
        we_join_an_alertmanager,
        an_alertmanager_joins_us_and_settles,
        leaving_is_noticed_immediately_on_both_sides,
        a_killed_peer_is_noticed_and_comes_back,
        a_stopped_alertmanager_is_suspected_and_refutes
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn long_five_quiet_minutes() {
    run(scenarios![five_quiet_minutes]).await;
}

async fn wait_for_peers(alertmanager: &Alertmanager, count: usize) {
    eventually(&format!("{} peers", count), || async {
        (alertmanager.members().await.len() == count).then_some(())
    })
    .await;
}

async fn wait_for_metric(alertmanager: &Alertmanager, name: &str, expected: f64) {
    eventually(&format!("{name} {expected}"), || async {
        (alertmanager.metric(name).await == expected).then_some(())
    })
    .await;
}

async fn we_join_an_alertmanager(package: Package) {
    let theirs = Alertmanager::start(&package, &[], &[], None).await;
    let ours = Node::start(options("0-ours", &[theirs.gossip])).await;
    ours.wait_for_peers(2).await;
    wait_for_peers(&theirs, 2).await;
    let members = theirs.members().await;
    assert_eq!(members.get("0-ours"), Some(&ours.addr().to_string()), "{}", package.version);
    let view = ours.peer.view();
    assert_eq!(view.members[1], (theirs.own_name().await, theirs.gossip));
    assert_eq!((ours.peer.position(), view.members.len()), (0, 2));
    wait_for_metric(&theirs, "alertmanager_cluster_members", 2.0).await;
    wait_for_metric(&theirs, "alertmanager_cluster_peers_joined_total", 2.0).await;
    wait_for_metric(&theirs, "alertmanager_cluster_failed_peers", 0.0).await;
    wait_for_metric(&theirs, "alertmanager_peer_position", 1.0).await;
}

async fn an_alertmanager_joins_us_and_settles(package: Package) {
    let ours = Node::start(options("~ours", &[])).await;
    let theirs = Alertmanager::start(&package, &[], &[ours.addr()], None).await;
    let settle = Duration::from_secs(60);
    let (settled, ()) = tokio::join!(ours.peer.settle(settle), async {
        ours.wait_for_peers(2).await;
        wait_for_peers(&theirs, 2).await;
        eventually("Alertmanager settles", || async {
            let status = theirs.get("/api/v2/status").await?;
            (status["cluster"]["status"] == "ready").then_some(())
        })
        .await;
    });
    assert!(settled.is_ok());
    assert_eq!(ours.peer.view().status, Status::Ready);
    assert_eq!(ours.peer.position(), 1);
    // No peer is suspected, and our acks arrive within the probe timeout.
    wait_for_metric(&theirs, "alertmanager_cluster_health_score", 0.0).await;
    let acked = "alertmanager_cluster_pings_seconds_count{peer=\"~ours\"}";
    eventually("acks", || async { (theirs.metric(acked).await >= 4.0).then_some(()) }).await;
}

async fn leaving_is_noticed_immediately_on_both_sides(package: Package) {
    let theirs = Alertmanager::start(&package, &[], &[], None).await;
    let ours = Node::start(options("ours", &[theirs.gossip])).await;
    let other = Node::start(options("other", &[theirs.gossip])).await;
    ours.wait_for_peers(3).await;
    other.wait_for_peers(3).await;
    wait_for_peers(&theirs, 3).await;
    let leaving = ours.peer.leave(Duration::from_hours(1));
    tokio::time::timeout(DEADLINE, leaving).await.expect("leaving does not wait for its timeout");
    wait_for_metric(&theirs, "alertmanager_cluster_peers_left_total", 1.0).await;
    wait_for_metric(&theirs, "alertmanager_cluster_failed_peers", 1.0).await;
    other.wait_for_peers(2).await;
    theirs.signal("TERM");
    other.wait_for_peers(1).await;
    assert_eq!(other.peer.snapshot().failed_peers, 2);
}

/// A killed peer of either kind is declared dead after the suspicion timeout (Alertmanager takes 5s
/// to 7s), and rejoins after a restart.
async fn a_killed_peer_is_noticed_and_comes_back(package: Package) {
    let mut theirs = Alertmanager::start(&package, &[], &[], None).await;
    let ours = Node::start(options("ours", &[theirs.gossip])).await;
    ours.wait_for_peers(2).await;
    wait_for_peers(&theirs, 2).await;
    theirs.kill();
    let killed = Instant::now();
    ours.wait_for_peers(1).await;
    measured("tocsin declares a killed Alertmanager dead", &package, killed.elapsed());
    assert!(killed.elapsed() > Duration::from_secs(4), "{:?}", killed.elapsed());
    theirs.start_again().await;
    ours.wait_for_peers(2).await;
    wait_for_peers(&theirs, 2).await;

    let addr = ours.kill().await;
    let killed = Instant::now();
    wait_for_peers(&theirs, 1).await;
    measured("Alertmanager declares a killed tocsin dead", &package, killed.elapsed());
    assert!(killed.elapsed() > Duration::from_secs(4), "{:?}", killed.elapsed());
    let mut again = options("ours", &[theirs.gossip]);
    again.listen = addr;
    let ours = Node::start(again).await;
    ours.wait_for_peers(2).await;
    wait_for_peers(&theirs, 2).await;
    wait_for_metric(&theirs, "alertmanager_cluster_failed_peers", 0.0).await;
}

/// A suspended Alertmanager is suspected, declared dead, and rejoins when it resumes.
async fn a_stopped_alertmanager_is_suspected_and_refutes(package: Package) {
    let theirs = Alertmanager::start(&package, &[], &[], None).await;
    let ours = Node::start(options("ours", &[theirs.gossip])).await;
    let helper = Node::start(options("helper", &[theirs.gossip])).await;
    ours.wait_for_peers(3).await;
    helper.wait_for_peers(3).await;
    theirs.signal("STOP");
    let stopped = Instant::now();
    ours.wait_for_peers(2).await;
    measured("tocsin declares a suspended Alertmanager dead", &package, stopped.elapsed());
    // One probe, 1s for its acks, and 4s of suspicion.
    assert!(stopped.elapsed() > Duration::from_secs(4), "{:?}", stopped.elapsed());
    helper.wait_for_peers(2).await;
    theirs.signal("CONT");
    let continued = Instant::now();
    ours.wait_for_peers(3).await;
    helper.wait_for_peers(3).await;
    measured("the resumed Alertmanager rejoins", &package, continued.elapsed());
    wait_for_peers(&theirs, 3).await;
}

/// No peer is suspected, probes are regular, and their acks are fast.
async fn five_quiet_minutes(package: Package) {
    let theirs = Alertmanager::start(&package, &[], &[], None).await;
    let ours = Node::start(options("ours", &[theirs.gossip])).await;
    ours.wait_for_peers(2).await;
    let start = Instant::now();
    while start.elapsed() < Duration::from_mins(5) {
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(ours.peer.view().members.len(), 2);
        assert_eq!(theirs.members().await.len(), 2);
    }
    let pings = theirs.metric("alertmanager_cluster_pings_seconds_count{peer=\"ours\"}").await;
    assert!((140.0..=310.0).contains(&pings), "{pings}");
    let quick =
        theirs.metric("alertmanager_cluster_pings_seconds_bucket{peer=\"ours\",le=\"0.05\"}").await;
    assert!(quick >= pings * 0.99, "{quick} of {pings}");
    assert!(!theirs.log().contains("Refuting"), "{}", package.version);
}
