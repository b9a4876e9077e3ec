//! Requests that fail for tocsin, and that the Alertmanager applies all the same.

use tokio::time::sleep;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// A script's alert, which has resolved if it `lasts` no time.
fn job(rig: &Rig, lasts: Duration) -> Vec<Alert> {
    let now = (rig.clock)();
    vec![Alert { generator_url: Arc::from(""), ..alert("job", now, now + lasts) }]
}

/// Whether each applied state of the job fires.
fn states_of_job(rig: &Rig) -> Vec<bool> {
    let alerts = rig.network.alerts("am");
    let ends = alerts.iter().filter_map(|it| Timestamp::parse(it["endsAt"].as_str()?).ok());
    ends.map(|end| end > (rig.clock)()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_new_alert_is_sent_while_every_request_times_out() {
    for proxy_timeout in [None, Some(5 * SECOND)] {
        let rig = Rig::with(&["am"], |options| options.max_batch_size = 4).await;
        rig.network.set("am", Behavior::Late(proxy_timeout));
        rig.push(rig.firing(numbered(0..16)));
        sleep(90 * SECOND).await;
        assert_eq!(BTreeSet::from_iter(rig.network.names("am")).len(), 16);

        // It waits for the request in flight, and for no retry.
        rig.push(rig.firing(["new".to_owned()]));
        sleep(28 * SECOND).await;
        assert!(rig.network.names("am").contains(&"new".to_owned()), "{proxy_timeout:?}");
        let view = rig.manager.queues().await.remove(0);
        assert_eq!((view.length + view.in_flight, view.failing), (17, true));

        rig.network.set("am", Behavior::Up);
        sleep(20 * SECOND).await;
        let (_, balance) = rig.stop().await;
        assert_eq!(balance.count(ChangeOutcome::Delivered), 17);
    }
}

#[tokio::test(start_paused = true)]
async fn new_alerts_overtake_resends_while_every_request_times_out() {
    let rig = Rig::with(&["am"], |options| options.max_batch_size = 4).await;
    rig.push(rig.firing(numbered(0..16)));
    sleep(SECOND).await;
    rig.network.set("am", Behavior::Late(None));
    rig.push(rig.firing(numbered(0..16)));
    rig.push(rig.firing(numbered(16..22)));
    sleep(120 * SECOND).await;

    // Once requests time out, one has all that waits. It lists its alerts by their last change.
    let expected = [16..20, 0..16, 20..22].into_iter().flat_map(numbered);
    let batches = rig.network.batches("am").into_iter().filter(|size| *size > 0);
    assert_eq!(Vec::from_iter(batches)[4..6], [4, 18]);
    assert_eq!(rig.network.names("am")[16..38], Vec::from_iter(expected));
}

#[tokio::test(start_paused = true)]
async fn resends_keep_up_while_only_requests_with_alerts_time_out() {
    let rig = Rig::with(&["am"], |options| options.max_batch_size = 4).await;
    rig.network.set("am", Behavior::LateWithAlerts);
    for period in 0..5 {
        for _resend in 0..2 {
            rig.push(rig.firing(numbered(0..100)));
            sleep(60 * SECOND).await;
        }
        assert_eq!(BTreeSet::from_iter(rig.network.names("am")).len(), 100, "period {period}");
        rig.network.accepted.lock().unwrap().clear();
    }

    rig.network.set("am", Behavior::Up);
    sleep(60 * SECOND).await;
    let (_, balance) = rig.stop().await;
    assert_eq!(balance.count(ChangeOutcome::Delivered), 100);
}

#[tokio::test(start_paused = true)]
async fn only_another_senders_firing_supersedes_a_late_resolve() {
    for (is_own, expected) in [(true, Some(false)), (false, Some(true))] {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.network.set("am", Behavior::Late(None));
        let failure = job(&rig, 3600 * SECOND);
        let listed_end = failure[0].ends_at + GRACE + if is_own { Duration::ZERO } else { SECOND };
        rig.push(failure);
        sleep(5 * SECOND).await;
        rig.push(job(&rig, Duration::ZERO));
        sleep(40 * SECOND).await;

        rig.network.firing.lock().unwrap().insert("job".to_owned(), (rig.clock)());
        *rig.network.firing_until.lock().unwrap() = Some(listed_end);
        rig.network.set("am", Behavior::Up);
        sleep(60 * SECOND).await;
        assert_eq!(states_of_job(&rig).pop(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn an_event_is_repeated_once_if_a_failed_request_may_still_undo_it() {
    for (failure, repeats) in [
        (Behavior::Hangs, 1),
        (Behavior::Status(502), 1),
        (Behavior::Status(504), 1),
        (Behavior::FailsOn("job", 0), 1),
        (Behavior::Status(500), 1),
        (Behavior::Status(503), 1),
        (Behavior::Status(429), 0),
        (Behavior::Down, 0),
    ] {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.push(job(&rig, 3600 * SECOND));
        rig.settle().await;
        rig.network.set("am", failure.clone());
        rig.push(job(&rig, Duration::ZERO));
        sleep(11 * SECOND).await;

        rig.push(job(&rig, 3600 * SECOND));
        rig.network.set("am", Behavior::Up);
        sleep(15 * SECOND).await;
        assert_eq!(states_of_job(&rig), [true, true], "{failure:?}");
        sleep(300 * SECOND).await;
        assert_eq!(states_of_job(&rig), vec![true; 2 + repeats], "{failure:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_event_is_repeated_if_an_earlier_firing_has_expired_on_its_way() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Behavior::Hangs);
    rig.push(job(&rig, 60 * SECOND));
    sleep(90 * SECOND).await;

    rig.push(job(&rig, 3600 * SECOND));
    rig.network.set("am", Behavior::Up);
    sleep(300 * SECOND).await;
    assert_eq!(states_of_job(&rig), [true, true]);
}

#[tokio::test(start_paused = true)]
async fn an_event_that_has_not_changed_is_not_repeated() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Behavior::Statuses(vec![502]));
    rig.push(job(&rig, 3600 * SECOND));
    sleep(300 * SECOND).await;
    assert_eq!(states_of_job(&rig), [true]);
}
