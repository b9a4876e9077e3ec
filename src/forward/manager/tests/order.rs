//! What goes first while an Alertmanager cannot keep up, and what the gate holds.

use tokio::time::sleep;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// The Alertmanager has 40 alerts, and then `behaves` so while they are resent.
async fn with_waiting_resends(capacity: usize, behaves: Behavior) -> Rig {
    let rig = Rig::with(&["am"], |it| (it.queue_capacity, it.max_batch_size) = (capacity, 4)).await;
    rig.push(rig.firing(numbered(0..40)));
    sleep(5 * SECOND).await;
    rig.network.set("am", behaves);
    rig.push(rig.firing(numbered(0..40)));
    rig.settle().await;
    rig
}

fn position(rig: &Rig, name: &str) -> usize {
    rig.network.names("am").iter().rposition(|it| it == name).unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_new_firing_is_in_the_next_request_at_any_backlog() {
    for behavior in [Behavior::Slow(2 * SECOND), Behavior::Late(None)] {
        for capacity in [8, 100] {
            let rig = with_waiting_resends(capacity, behavior.clone()).await;
            rig.push(rig.firing(["new".to_owned()]));
            sleep(40 * SECOND).await;
            let names = rig.network.names("am");
            let mut batches = rig.network.batches("am").into_iter().filter(|size| *size > 0);
            let next = 44..44 + batches.nth(11).unwrap();
            assert!(names[next].contains(&"new".to_owned()), "{behavior:?}, {capacity}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_resolve_follows_an_earlier_firing_and_precedes_the_resends() {
    for capacity in [8, 100] {
        let rig = with_waiting_resends(capacity, Behavior::Slow(2 * SECOND)).await;
        rig.push(rig.firing(numbered(50..60)));
        rig.push(rig.resolved(numbered(5..6)));
        sleep(60 * SECOND).await;
        // The last firings share the fourth request with the resolve.
        assert!(position(&rig, "alert0059") < position(&rig, "alert0005"), "{capacity}");
        assert_eq!(position(&rig, "alert0005"), 55, "{capacity}");
    }
}

/// The resolve has the place of its own firing, which is ahead of the others.
#[tokio::test(start_paused = true)]
async fn the_gate_holds_a_resolve_that_would_overtake_a_firing() {
    let rig = with_waiting_resends(100, Behavior::Slow(2 * SECOND)).await;
    rig.push(rig.firing(numbered(50..60)));
    rig.push(rig.resolved(numbered(50..51)));
    sleep(60 * SECOND).await;
    assert!(position(&rig, "alert0059") < position(&rig, "alert0050"));
}

#[tokio::test(start_paused = true)]
async fn a_storm_that_times_out_does_not_keep_its_own_rest_out_of_the_queue() {
    let rig = Rig::with(&["am"], |it| (it.queue_capacity, it.max_batch_size) = (8, 4)).await;
    rig.network.set("am", Behavior::Late(None));
    rig.push(rig.firing(numbered(0..20)));
    sleep(100 * SECOND).await;

    // Only the last of these requests has room for retries.
    let expected = [0..16, 0..4, 16..20].into_iter().flat_map(numbered);
    assert_eq!(rig.network.names("am")[..24], Vec::from_iter(expected));
}

#[tokio::test(start_paused = true)]
async fn a_refill_is_one_request() {
    let rig = with_waiting_resends(100, Behavior::Up).await;
    rig.network.restart("am");
    rig.push(rig.firing(numbered(0..1)));
    sleep(SECOND).await;
    assert_eq!(rig.network.batches("am").last(), Some(&40));
}

#[tokio::test(start_paused = true)]
async fn a_recoverys_resolves_share_their_listings_and_let_a_new_alert_pass() {
    let rig = with_waiting_resends(8, Behavior::Down).await;
    rig.push(rig.resolved(numbered(0..40)));
    sleep(10 * SECOND).await;
    rig.network.set("am", Behavior::Slow(SECOND));
    sleep(6 * SECOND).await;

    let sent = rig.network.names("am").len();
    rig.push(rig.firing(["new".to_owned()]));
    sleep(20 * SECOND).await;
    assert!(position(&rig, "new") <= sent + 4);
    assert_eq!(rig.network.names("am").len(), 81);
    // The first has only the names of its own batch.
    assert_eq!(*rig.network.listings.lock().unwrap(), 2);
}

#[tokio::test(start_paused = true)]
async fn an_outage_does_not_shorten_the_hold_after_a_restart() {
    let (rig, received) = restarts::both_restart_with_a_pending_resolve().await;
    sleep(10 * SECOND).await;
    rig.network.set("am", Behavior::Status(502));
    rig.push(rig.firing(["new".to_owned()]));
    sleep(10 * SECOND).await;
    rig.network.set("am", Behavior::Up);
    sleep(120 * SECOND).await;
    assert_eq!(rig.network.names("am").split_off(received), ["new"]);
}

#[tokio::test(start_paused = true)]
async fn a_target_that_rejects_probes_and_one_alert_still_gets_resolves() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Behavior::RejectsProbes);
    rig.push(rig.firing(["invalid".to_owned()]));
    sleep(5 * SECOND).await;
    rig.push(rig.resolved(["ended".to_owned()]));
    sleep(60 * SECOND).await;
    assert_eq!(rig.network.names("am"), ["ended"]);
}
