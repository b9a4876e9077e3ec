//! Which changes of an Alertmanager's `uptime` count as a restart, and how long resolves then wait.

use super::*;
use crate::engine::{Cluster, DeliveryInput};

/// A load balancer alternates between two Alertmanagers at one address.
#[tokio::test(start_paused = true)]
async fn an_earlier_uptime_is_not_a_restart_behind_a_load_balancer() {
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
    let started = DeliveryInput::Started { cluster: Cluster::default(), stopped_at: (rig.clock)() };
    rig.store.handle(Input::Delivery(started)).await;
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
    // One that ended after the firing's `endsAt` would pass for an expired resend.
    let resolve = rig.resolved(["b".to_owned()]);
    tokio::time::sleep(Duration::from_secs(600)).await;
    rig.network.restart("am");
    rig.push(resolve);
    tokio::time::sleep(Duration::from_secs(289)).await;
    assert_eq!(rig.network.names("am"), ["a", "b"]);
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(rig.network.names("am").split_off(2), ["b"]);
}

#[tokio::test(start_paused = true)]
async fn probes_do_not_repeat_a_status_that_another_task_reads() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.manager.set_probe_interval(Some(Duration::from_secs(10)));
    rig.settle().await;
    let requests = || rig.network.status_requests.lock().unwrap().len();
    let before = requests();
    let to = Destination { set: [1; 16], url: "http://am:9093/api/v2/alerts".into() };
    let api = Api::V2 { started_at: Timestamp::from_unix(0, 0) };
    for _ in 0..5 {
        tokio::time::sleep(Duration::from_mins(1)).await;
        rig.manager.note_status(to.clone(), StatusResponse { api, ..StatusResponse::default() });
    }
    assert_eq!(requests(), before);
    tokio::time::sleep(Duration::from_secs(90)).await;
    assert_eq!(requests(), before + 1);
}

#[tokio::test(start_paused = true)]
async fn an_older_process_in_another_tasks_status_shows_a_load_balancer() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.settle().await;
    let to = Destination { set: [1; 16], url: "http://am:9093/api/v2/alerts".into() };
    for second in [-60, 0] {
        let api = Api::V2 { started_at: Timestamp::from_unix(second, 0) };
        rig.manager.note_status(to.clone(), StatusResponse { api, ..StatusResponse::default() });
    }
    let warnings = rig.manager.queues().await.remove(0).warnings.concat();
    assert!(warnings.contains("balances over several Alertmanagers"), "{warnings}");
}

#[tokio::test(start_paused = true)]
async fn another_tasks_failed_status_request_does_not_hide_a_restart_from_a_resolve() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.push(rig.firing(["a", "b"].map(String::from)));
    tokio::time::sleep(Duration::from_secs(15)).await;
    rig.network.started.lock().unwrap().insert("am".to_owned(), 1);
    let to = Destination { set: [1; 16], url: "http://am:9093/api/v2/alerts".into() };
    rig.manager.note_status(to, StatusResponse::default());
    rig.push(rig.resolved(["b".to_owned()]));
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(rig.network.names("am").split_off(2), ["a", "b"]);
}
