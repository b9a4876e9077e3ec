//! Network conditions: packet loss, partitions, cluster labels, and names that change address.

use std::time::Duration;

use tocsin::gossip::Peer;
use tokio::time::Instant;

use super::alertmanager::{Alertmanager, eventually, within};
use super::node::{Node, mesh_silence, options, silence};
use super::proxy::GossipProxy;
use super::{measured, run, scenarios};
use crate::harness::{Package, free_addr};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs real peers"]
async fn gossip_with_alertmanagers_over_a_bad_network() {
    run(scenarios![
        without_udp_probes_over_tcp_keep_a_node_alive,
        a_partition_heals,
        labels_keep_clusters_apart,
        a_stable_name_comes_back,
        we_are_stopped_and_come_back
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn long_a_stable_name_moves() {
    run(scenarios![a_stable_name_moves]).await;
}

async fn wait_for_peers(alertmanager: &Alertmanager, count: usize) {
    eventually(&format!("Alertmanager sees {count} peers"), || async {
        (alertmanager.members().await.len() == count).then_some(())
    })
    .await;
}

/// UDP to tocsin is blocked, but TCP probes keep it in the cluster.
async fn without_udp_probes_over_tcp_keep_a_node_alive(package: Package) {
    let theirs = Alertmanager::start(&package, &[], &[], None).await;
    let mut ours = options("ours", &[theirs.gossip]);
    ours.listen = free_addr();
    let proxy = GossipProxy::start(free_addr(), ours.listen).await;
    proxy.pass_udp(false);
    ours.advertise = Some(proxy.addr);
    let ours = Node::start(ours).await;
    ours.wait_for_peers(2).await;
    wait_for_peers(&theirs, 2).await;
    eventually("Alertmanager notices that UDP is blocked", || async {
        theirs.log().contains("Was able to connect to ours").then_some(())
    })
    .await;
    // Longer than the suspicion timeout.
    let start = Instant::now();
    while start.elapsed() < Duration::from_secs(8) {
        assert_eq!(theirs.members().await.len(), 2);
        assert_eq!(ours.peer.view().members.len(), 2);
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Both sides create a silence during the partition, and have both silences after it heals.
async fn a_partition_heals(package: Package) {
    let (their_address, our_address) = (free_addr(), free_addr());
    let advertise = format!("--cluster.advertise-address={their_address}");
    let theirs = Alertmanager::start(&package, &[&advertise], &[], None).await;
    let to_them = GossipProxy::start(their_address, theirs.gossip).await;
    let mut ours = options("ours", &[their_address]);
    ours.listen = free_addr();
    ours.advertise = Some(our_address);
    let to_us = GossipProxy::start(our_address, ours.listen).await;
    let ours = Node::start(ours).await;
    ours.wait_for_peers(2).await;
    wait_for_peers(&theirs, 2).await;
    for proxy in [&to_them, &to_us] {
        proxy.pass_udp(false);
        proxy.pass_tcp(false);
    }
    ours.wait_for_peers(1).await;
    wait_for_peers(&theirs, 1).await;
    let made_there = theirs.silence("made there").await;
    let made_here = "33333333-3333-4333-8333-333333333333";
    ours.silences.broadcast(mesh_silence(silence(made_here, "made here"))).expect("a silence");
    for proxy in [&to_them, &to_us] {
        proxy.pass_udp(true);
        proxy.pass_tcp(true);
    }
    let healed = Instant::now();
    eventually("Alertmanager's silence at tocsin", || ours.silence(&made_there)).await;
    eventually("tocsin's silence at Alertmanager", || theirs.get_silence(made_here)).await;
    measured("a partition heals until both have all silences", &package, healed.elapsed());
    ours.wait_for_peers(2).await;
    wait_for_peers(&theirs, 2).await;
}

/// Only peers with the same cluster label form a cluster.
async fn labels_keep_clusters_apart(package: Package) {
    if !package.is_since(26) {
        return;
    }
    let theirs = Alertmanager::start(&package, &["--cluster.label=blue"], &[], None).await;
    let mut stranger = options("stranger", &[theirs.gossip]);
    stranger.cluster.membership.label = "green".into();
    let stranger = Node::start(stranger).await;
    let unlabelled = Node::start(options("unlabelled", &[theirs.gossip])).await;
    let mut ours = options("ours", &[theirs.gossip]);
    ours.cluster.membership.label = "blue".into();
    let ours = Node::start(ours).await;
    ours.wait_for_peers(2).await;
    let id = theirs.silence("behind a label").await;
    eventually("the silence", || ours.silence(&id)).await;
    let tried = || async {
        let failed = |peer: &Peer| peer.snapshot().cluster.reconnections_failed;
        (failed(&stranger.peer) > 0 && failed(&unlabelled.peer) > 0).then_some(())
    };
    eventually("the others have retried", tried).await;
    assert_eq!(theirs.members().await.len(), 2);
    assert_eq!((stranger.peer.view().members.len(), unlabelled.peer.view().members.len()), (1, 1));
}

/// A peer with a fixed name can rejoin at once on the same address. On another address it is a
/// conflict while the first is alive.
async fn a_stable_name_comes_back(package: Package) {
    let theirs = Alertmanager::start(&package, &[], &[], None).await;
    let first = Node::start(options("stable", &[theirs.gossip])).await;
    first.wait_for_peers(2).await;
    let addr = first.kill().await;
    let mut again = options("stable", &[theirs.gossip]);
    again.listen = addr;
    let again = Node::start(again).await;
    again.wait_for_peers(2).await;
    let elsewhere = Node::start(options("stable", &[theirs.gossip])).await;
    let conflicts =
        || async { (elsewhere.peer.snapshot().membership.name_conflicts > 0).then_some(()) };
    eventually("the conflict is noticed", conflicts).await;
    assert_eq!(
        theirs.members().await.get("stable"),
        Some(&addr.to_string()),
        "{}",
        package.version
    );
}

/// A fixed name on a new address is a conflict until the old address is forgotten.
async fn a_stable_name_moves(package: Package) {
    let theirs = Alertmanager::start(&package, &[], &[], None).await;
    let first = Node::start(options("stable", &[theirs.gossip])).await;
    first.wait_for_peers(2).await;
    first.kill().await;
    let moved = Instant::now();
    let elsewhere = Node::start(options("stable", &[theirs.gossip])).await;
    let addr = elsewhere.addr().to_string();
    let is_back = || async { (theirs.members().await.get("stable") == Some(&addr)).then_some(()) };
    within(180, "the name has moved", is_back).await;
    measured("a stable name moves", &package, moved.elapsed());
    assert!(moved.elapsed() > Duration::from_secs(30), "{:?}", moved.elapsed());
}

/// After a suspension of 3s, tocsin refutes the suspicion. After one of 9s, it is declared dead and
/// rejoins.
async fn we_are_stopped_and_come_back(package: Package) {
    let theirs = Alertmanager::start(&package, &[], &[], None).await;
    let ours = options("stopped", &[theirs.gossip]);
    let (stop, stops) = std::sync::mpsc::channel::<Duration>();
    let process = std::thread::spawn(move || run_suspendable_node(ours, &stops));
    wait_for_peers(&theirs, 2).await;
    stop.send(Duration::from_secs(3)).expect("a running process");
    let start = Instant::now();
    while start.elapsed() < Duration::from_secs(8) {
        assert_eq!(theirs.members().await.len(), 2, "a suspected peer stays in the cluster");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    stop.send(Duration::from_secs(9)).expect("a running process");
    let stopped = Instant::now();
    wait_for_peers(&theirs, 1).await;
    measured("Alertmanager declares a suspended tocsin dead", &package, stopped.elapsed());
    wait_for_peers(&theirs, 2).await;
    measured(
        "tocsin rejoins, counted from the start of a 9s suspension",
        &package,
        stopped.elapsed(),
    );
    assert!(theirs.log().contains("Marking stopped as failed"));
    drop(stop);
    process.join().expect("the thread ends");
}

/// Runs a node on its own thread, which blocks on request to imitate SIGSTOP.
fn run_suspendable_node(
    options: tocsin::gossip::PeerOptions,
    stops: &std::sync::mpsc::Receiver<Duration>,
) {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let node = Node::start(options).await;
        loop {
            match stops.try_recv() {
                Ok(time) => std::thread::sleep(time),
                Err(std::sync::mpsc::TryRecvError::Empty) => {
                    tokio::time::sleep(Duration::from_millis(10)).await
                }
                Err(std::sync::mpsc::TryRecvError::Disconnected) => break,
            }
        }
        drop(node);
    });
}
