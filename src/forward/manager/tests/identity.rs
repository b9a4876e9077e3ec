//! A target whose status cannot be read, or that another replica takes over.

use tokio::time::sleep;

use super::*;
use crate::model::RESEND_TIME;

const SECOND: Duration = Duration::from_secs(1);

/// `a` and `b` fire at an Alertmanager whose status has since stopped responding.
async fn without_status(adjust: impl FnOnce(&mut Options)) -> Rig {
    let rig = Rig::with(&["am"], adjust).await;
    rig.push(rig.firing(["a", "b"].map(String::from)));
    sleep(10 * SECOND).await;
    rig.network.set("am", Behavior::NoStatus);
    rig
}

#[tokio::test(start_paused = true)]
async fn a_resolve_waits_for_the_status_that_reveals_a_restart() {
    let rig = without_status(|_| {}).await;
    rig.network.restart("am");
    rig.push([rig.resolved(["b".to_owned()]), rig.firing(["c".to_owned()])].concat());
    sleep(15 * SECOND).await;
    assert_eq!(rig.network.names("am").split_off(2), ["c"]);
    let view = rig.manager.queues().await.remove(0);
    assert_eq!((view.holds_resolves, view.failing), (true, false));

    rig.network.set("am", Behavior::Up);
    sleep(6 * SECOND).await;
    assert_eq!(rig.network.names("am").split_off(3), ["a", "c"]);
    sleep(RESEND_TIME).await;
    assert_eq!(rig.network.names("am").split_off(5), ["b"]);
}

#[tokio::test(start_paused = true)]
async fn a_status_that_never_returns_holds_resolves_once() {
    let rig = without_status(|_| {}).await;
    rig.push(rig.resolved(["b".to_owned()]));
    sleep(25 * SECOND).await;
    assert_eq!(rig.network.names("am").len(), 2);
    sleep(15 * SECOND).await;
    assert_eq!(rig.network.names("am").split_off(2), ["b"]);

    rig.push(rig.resolved(["a".to_owned()]));
    sleep(4 * SECOND).await;
    assert_eq!(rig.network.names("am").split_off(2), ["b", "a"]);
}

#[tokio::test(start_paused = true)]
async fn more_held_resolves_than_the_queue_holds_delay_no_firing_alert() {
    let rig = without_status(|it| (it.queue_capacity, it.max_batch_size) = (4, 2)).await;
    rig.push(rig.resolved(numbered(0..10)));
    sleep(5 * SECOND).await;
    rig.push(rig.firing(["c".to_owned()]));
    sleep(5 * SECOND).await;
    assert_eq!(rig.network.names("am").split_off(2), ["c"]);

    sleep(40 * SECOND).await;
    assert_eq!(rig.network.names("am").split_off(3), numbered(0..10));
}

#[tokio::test(start_paused = true)]
async fn a_storm_waits_only_once_for_a_status_that_hangs() {
    let rig = without_status(|options| options.max_batch_size = 2).await;
    rig.network.disconnect("am");
    rig.push(rig.firing(numbered(0..20)));
    sleep(4 * SECOND).await;
    assert_eq!(rig.network.names("am").split_off(2), numbered(0..20));
}

#[tokio::test(start_paused = true)]
async fn a_resolve_finds_a_restart_behind_a_proxy_at_once() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.push(rig.firing(["a", "b"].map(String::from)));
    rig.settle().await;
    rig.network.started.lock().unwrap().insert("am".to_owned(), 1);
    rig.push(rig.resolved(["b".to_owned()]));
    sleep(2 * SECOND).await;
    assert_eq!(rig.network.names("am").split_off(2), ["a", "b"]);
}

/// However long the replica has run, other senders reach it only since the failover.
#[tokio::test(start_paused = true)]
async fn a_failover_refills_the_replica_and_repeats_a_resolve_only_after_other_senders() {
    for started_at in [-3600, 3600] {
        let rig = Rig::with(&["am"], |_| {}).await;
        let now = (rig.clock)();
        let event = |name: &str, ends_at| Alert {
            generator_url: Arc::from(""),
            ..alert(name, now, ends_at)
        };
        rig.push(["fails", "recovers"].map(|name| event(name, now + 3600 * SECOND)).into());
        sleep(10 * SECOND).await;
        rig.push(vec![event("recovers", (rig.clock)())]);
        sleep(10 * SECOND).await;

        rig.network.started.lock().unwrap().insert("am".to_owned(), started_at);
        rig.network.disconnect("am");
        sleep(150 * SECOND).await;
        assert_eq!(rig.network.names("am").split_off(3), ["fails"]);
        sleep(30 * SECOND).await;
        assert_eq!(rig.network.names("am").split_off(3), ["fails", "recovers"]);
    }
}
