//! Which changes of an Alertmanager's `uptime` count as a restart, and how long resolves then wait.

use super::*;
use crate::engine::{Cluster, DeliveryEvent};

/// A load balancer alternates between two Alertmanagers at one address.
#[tokio::test(start_paused = true)]
async fn an_earlier_uptime_is_not_a_restart() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.push(rig.firing(numbered(0..2)));
    rig.settle().await;
    for (started_at, expected) in [(10, numbered(0..2)), (0, numbered(1..2)), (10, numbered(1..2))]
    {
        let known = rig.network.names("am").len();
        rig.network
            .started
            .lock()
            .expect("lock is not poisoned")
            .insert("am".to_owned(), started_at);
        rig.network.disconnect("am");
        rig.push(rig.firing(numbered(1..2)));
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(rig.network.names("am").split_off(known), expected, "started at {started_at}");
    }
}

async fn restart_tocsin(rig: &Rig) {
    tokio::time::sleep(Duration::from_secs(1)).await;
    let started = DeliveryEvent::Started { cluster: Cluster::default(), stopped_at: (rig.clock)() };
    rig.store.handle(Event::Delivery(started)).await;
}

#[tokio::test(start_paused = true)]
async fn a_resent_resolve_waits_for_the_restored_firing_alerts() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.push([rig.firing(["a".to_owned()]), rig.resolved(["b".to_owned()])].concat());
    restart_tocsin(&rig).await;
    assert_eq!(rig.network.names("am"), ["a", "b"]);
    rig.network.restart("am");
    rig.push(rig.resolved(["b".to_owned()]));
    tokio::time::sleep(Duration::from_secs(10)).await;
    rig.push(rig.firing(["a".to_owned()]));
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(rig.network.names("am").split_off(2), ["a", "b"]);
}

/// A restored alert times out 15 minutes after tocsin's startup, however late the Alertmanager
/// restarts.
#[tokio::test(start_paused = true)]
async fn resolves_wait_no_longer_than_the_restored_alerts_fire() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.push(rig.firing(["a", "b"].map(String::from)));
    restart_tocsin(&rig).await;
    tokio::time::sleep(Duration::from_secs(600)).await;
    rig.network.restart("am");
    rig.push(rig.resolved(["b".to_owned()]));
    tokio::time::sleep(Duration::from_secs(299)).await;
    assert_eq!(rig.network.names("am").len(), 2);
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(rig.network.names("am").split_off(2), ["b"]);
}
