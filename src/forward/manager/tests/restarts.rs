//! What is resent after an Alertmanager restarts or its config entry changes.

use super::*;
use crate::engine::{Cluster, DeliveryInput};

/// A restarted Alertmanager has lost its alerts but not its notification log. A resolve that
/// arrives before the firing alerts would close the incident.
#[tokio::test(start_paused = true)]
async fn a_restarted_alertmanager_gets_firing_alerts_first() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.push(rig.firing(numbered(0..3)));
    rig.settle().await;
    let known = rig.network.names("am").len();
    rig.network.restart("am");
    rig.push(rig.resolved(numbered(0..1)));
    rig.settle().await;
    assert_eq!(rig.network.names("am").split_off(known), numbered(1..3));
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(rig.network.names("am").split_off(known), [numbered(1..3), numbered(0..1)].concat());
    assert_eq!(rig.network.batches("am"), [3, 2, 1], "not in one request");
}

#[tokio::test(start_paused = true)]
async fn a_closed_connection_is_not_a_restart() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.push(rig.firing(numbered(0..3)));
    rig.settle().await;
    let known = rig.network.names("am").len();
    for _ in 0..3 {
        rig.network.disconnect("am");
        rig.push(rig.resolved(numbered(0..1)));
        rig.settle().await;
    }
    assert_eq!(rig.network.names("am").split_off(known), vec![numbered(0..1); 3].concat());
    assert_eq!(
        rig.network.status_requests.lock().expect("lock is not poisoned").len(),
        4,
        "one status request per connection"
    );
}

/// Alertmanager restarts the `resolve_timeout` of such an alert each time it receives it.
#[tokio::test(start_paused = true)]
async fn a_repeated_alert_without_ends_at_is_retried_with_an_end_once_accepted_elsewhere() {
    let rig = Rig::with(&["one", "two"], |_| {}).await;
    rig.network.set("two", Behavior::Down);
    let endless = |name: &str| {
        let alert = rig.firing([name.to_owned()]).remove(0);
        vec![Alert { ends_at: alert.ends_at + Duration::from_secs(60), timeout: true, ..alert }]
    };
    rig.push([endless("a"), endless("a")].concat());
    tokio::time::sleep(Duration::from_secs(60)).await;
    rig.network.set("two", Behavior::Up);
    rig.push(rig.firing(["b".to_owned()]));
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(["one", "two"].map(|it| rig.network.names(it)), [["a", "b"]; 2]);
    assert_eq!(["one", "two"].map(|it| rig.network.has_ends(it)[0]), [false, true]);
}

/// A new timeout or password causes no resend, and pending alerts stay pending.
#[tokio::test(start_paused = true)]
async fn a_changed_entry_keeps_its_delivery_state() {
    let rig = Rig::with(&["am", "dead"], |_| {}).await;
    rig.network.set("dead", Behavior::Down);
    rig.push(rig.firing(numbered(0..3)));
    rig.settle().await;
    let changed = SetConfig { discovery: ConfigHash::from_bytes([1; 16]), ..set(2) };
    rig.apply(vec![changed]);
    rig.settle().await;
    assert_eq!(rig.manager.alertmanagers().active.len(), 2, "without waiting for discovery");
    rig.push(rig.resolved(numbered(0..1)));
    rig.settle().await;
    assert_eq!(rig.network.names("am"), [numbered(0..3), numbered(0..1)].concat());
    rig.network.set("dead", Behavior::Up);
    tokio::time::sleep(Duration::from_secs(10)).await;
    let mut names = rig.network.names("dead");
    names.sort();
    assert_eq!(names, numbered(0..3));
    let (_, balance) = rig.stop().await;
    assert_eq!(balance.count(ChangeOutcome::Expired(crate::model::Expiry::DestinationGone)), 0);
    assert_eq!(balance.pending, 0);
}

/// An alert resolves while the pod is being rescheduled. The new pod must get the resolve.
#[tokio::test(start_paused = true)]
async fn pending_alerts_go_to_the_next_alertmanager_of_the_entry() {
    let rig = Rig::with(&["old"], |_| {}).await;
    rig.push(rig.firing(numbered(0..2)));
    rig.settle().await;
    rig.discover(&[(1, &[])]).await;
    rig.settle().await;
    rig.push(rig.resolved(numbered(0..1)));
    rig.settle().await;
    rig.discover(&[(1, &["new"])]).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(rig.network.names("new"), [numbered(1..2), numbered(0..1)].concat());
    let (_, balance) = rig.stop().await;
    assert_eq!((balance.pending, balance.count(ChangeOutcome::Delivered)), (0, 3));
}

/// Two alerts resolve during an outage. Another sender then reports one of them as firing again.
#[tokio::test(start_paused = true)]
async fn an_old_resolve_does_not_follow_a_newer_firing() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Behavior::Down);
    let (now, all) = ((rig.clock)(), numbered(0..2));
    for (before, alerts) in [(60, rig.firing(all.clone())), (50, rig.resolved(all.clone()))] {
        let alerts = alerts
            .into_iter()
            .map(|alert| Alert { ends_at: alert.ends_at - Duration::from_secs(50), ..alert });
        let event = Input::Alerts { alerts: alerts.collect(), path: None };
        let at = now - Duration::from_secs(before);
        let handled = rig.store.engine.lock().expect("lock is not poisoned").handle(at, event);
        rig.manager.send(&handled.accepted);
    }
    rig.network
        .firing
        .lock()
        .expect("lock is not poisoned")
        .insert(all[0].clone(), now - Duration::from_secs(10));
    rig.network.set("am", Behavior::Up);
    rig.push(rig.firing(["new".to_owned()]));
    tokio::time::sleep(Duration::from_secs(10)).await;
    let names = rig.network.names("am");
    assert!(names.contains(&all[1]) && !names.contains(&all[0]), "{names:?}");
    rig.stop().await;
}

/// `a` and `b` fire. The Alertmanager stops, `b` resolves, and both programs restart. Returns how
/// many alerts the Alertmanager had received until then.
pub(super) async fn both_restart_with_a_pending_resolve() -> (Rig, usize) {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.push(rig.firing(["a", "b"].map(String::from)));
    rig.settle().await;
    rig.network.set("am", Behavior::Down);
    rig.push_over_socket(rig.resolved(["b".to_owned()]));
    rig.settle().await;
    let started = DeliveryInput::Started { cluster: Cluster::default(), stopped_at: (rig.clock)() };
    rig.store.handle(Input::Delivery(started)).await;
    rig.network.restart("am");
    rig.network.set("am", Behavior::Up);
    let received = rig.network.names("am").len();
    (rig, received)
}

/// The second time `a` is resent after its `endsAt`, as by a Prometheus that restarted too.
#[tokio::test(start_paused = true)]
async fn resolves_wait_until_the_restored_firing_alerts_are_resent() {
    for seconds in [60, 400] {
        let (rig, received) = both_restart_with_a_pending_resolve().await;
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        rig.push([rig.resolved(["b".to_owned()]), rig.firing(["new".to_owned()])].concat());
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(rig.network.names("am").split_off(received), ["new"], "only resolves wait");
        rig.push([rig.resolved(["b".to_owned()]), rig.firing(["a".to_owned()])].concat());
        tokio::time::sleep(Duration::from_millis(299)).await;
        assert_eq!(rig.network.names("am").split_off(received), ["new", "a"]);
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert_eq!(rig.network.names("am").split_off(received), ["new", "a", "b"]);
    }
}

#[tokio::test(start_paused = true)]
async fn resolves_follow_when_the_restored_firing_alert_is_rejected_or_resolves() {
    for is_rejected in [true, false] {
        let (rig, received) = both_restart_with_a_pending_resolve().await;
        // The other senders have resent by then.
        tokio::time::sleep(Duration::from_mins(3)).await;
        if is_rejected {
            rig.network.set("am", Behavior::Rejects("a"));
            rig.push(rig.firing(["a".to_owned()]));
        } else {
            rig.push(rig.resolved(["a".to_owned()]));
        }
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert_eq!(rig.network.names("am").get(received).map(String::as_str), Some("b"));
    }
}

#[tokio::test(start_paused = true)]
async fn resolves_follow_when_the_restored_firing_alerts_time_out() {
    let (rig, received) = both_restart_with_a_pending_resolve().await;
    tokio::time::sleep(Duration::from_secs(889)).await;
    assert_eq!(rig.network.names("am").len(), received);
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(rig.network.names("am").split_off(received), ["b"]);
}

#[tokio::test(start_paused = true)]
async fn checking_the_hold_on_resolves_keeps_the_order_of_a_full_queue() {
    let rig = Rig::with(&["am"], |options| options.queue_capacity = 10).await;
    rig.network.restart("am");
    rig.network.set("am", Behavior::Slow(Duration::from_secs(2)));
    rig.push(rig.firing(["first".to_owned()]));
    rig.settle().await;
    rig.push(rig.firing(numbered(0..15)));
    tokio::time::sleep(Duration::from_secs(10)).await;
    let expected = [vec!["first".to_owned()], numbered(0..15)];
    assert_eq!(rig.network.names("am"), expected.concat());
}

#[tokio::test(start_paused = true)]
async fn a_refill_is_stored_as_interrupted_until_the_resolves_are_released() {
    let (rig, _) = both_restart_with_a_pending_resolve().await;
    let started_at = Timestamp::from_unix(rig.network.started.lock().unwrap()["am"], 0);
    let destination =
        rig.store.engine.lock().unwrap().ledger().balances().next().unwrap().0.clone();
    let stored = || rig.store.known.borrow().refill(&destination, started_at);
    tokio::time::sleep(Duration::from_mins(3)).await;
    assert_eq!(stored(), Refill::Interrupted);

    rig.push(rig.firing(["a".to_owned()]));
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(stored(), Refill::Nothing);
}
