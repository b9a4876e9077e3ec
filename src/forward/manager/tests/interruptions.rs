//! A second failure or a change comes while alerts are on their way. No sender resends them.

use super::*;

const SECOND: Duration = Duration::from_secs(1);

async fn wait(seconds: u32) {
    tokio::time::sleep(SECOND * seconds).await;
}

/// Outwaits the fetches that follow discovery, which would bring a forgotten alert back.
async fn idle() -> Rig {
    let rig = Rig::with(&["am"], |_| {}).await;
    wait(5).await;
    rig
}

/// Repairs the Alertmanager, and returns the sorted names of all alerts that it has accepted.
async fn after_repair(rig: &Rig) -> Vec<String> {
    rig.network.set("am", Behavior::Up);
    wait(30).await;
    let mut names = rig.network.names("am");
    names.sort();
    names
}

#[tokio::test(start_paused = true)]
async fn the_alerts_of_a_request_that_panics_are_sent_again() {
    let rig = idle().await;
    rig.network.set("am", Behavior::Panics(SECOND));
    rig.push(rig.firing(numbered(0..2)));
    wait(2).await;
    assert_eq!(after_repair(&rig).await, numbered(0..2));
}

#[tokio::test(start_paused = true)]
async fn alerts_that_overflow_the_inbox_are_fetched_from_the_store() {
    let rig = idle().await;
    let event = Input::Alerts { alerts: rig.firing(numbered(0..1)), path: None };
    let id = rig.store.engine.lock().unwrap().handle((rig.clock)(), event).accepted[0].id;
    rig.manager.resend(vec![id; MAX_INBOX_ALERTS + 1]);
    wait(1).await;
    assert_eq!(rig.network.names("am"), numbered(0..1));
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_is_being_bisected_outlasts_a_second_failure() {
    for count in [1, 8] {
        for second in [Behavior::Down, Behavior::Status(429)] {
            let rig = idle().await;
            rig.network.set("am", Behavior::Status(500));
            rig.push(rig.firing(numbered(0..count)));
            rig.settle().await;
            rig.network.set("am", second.clone());
            wait(10).await;
            assert_eq!(after_repair(&rig).await, numbered(0..count), "{second:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn neither_a_rate_limit_nor_a_508_from_a_proxy_drops_an_alert() {
    for behavior in
        [Behavior::FailsOn("alert0000", 429), Behavior::Defers("alert0000"), Behavior::Status(508)]
    {
        let rig = idle().await;
        rig.network.set("am", behavior.clone());
        rig.push(rig.firing(numbered(0..2)));
        wait(60).await;
        assert_eq!(after_repair(&rig).await, numbered(0..2), "{behavior:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_fails_a_few_times_while_others_pass_is_retried() {
    let rig = idle().await;
    rig.network.set("am", Behavior::FailsOn("alert0000", 500));
    rig.push(rig.firing(numbered(0..2)));
    wait(2).await;
    assert_eq!(after_repair(&rig).await, numbered(0..2));
}

/// Alertmanager would read it as a resolve.
#[tokio::test(start_paused = true)]
async fn an_alert_that_times_out_during_the_handshake_is_left_out_of_its_batch() {
    let rig = idle().await;
    rig.network.disconnect("am");
    rig.network.set("am", Behavior::SlowStatus(SECOND * 2));
    let now = (rig.clock)();
    rig.push(vec![alert("short", now, now + SECOND), alert("long", now, now + SECOND * 240)]);
    wait(5).await;
    assert_eq!(rig.network.names("am"), ["long"]);
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_is_queued_behind_a_looping_one_is_delivered() {
    let rig = idle().await;
    rig.network.set("am", Behavior::Tocsin("them"));
    rig.push_through("them", rig.firing(numbered(0..1)));
    rig.push(rig.firing(numbered(1..2)));
    wait(1).await;
    assert_eq!(rig.network.names("am"), numbered(1..2));
}

#[tokio::test(start_paused = true)]
async fn a_failed_resolve_follows_the_firing_alerts_after_a_restart_behind_a_proxy() {
    let rig = idle().await;
    rig.push(rig.firing(numbered(0..2)));
    wait(1).await;
    rig.network.set("am", Behavior::Status(502));
    rig.push(rig.resolved(numbered(0..1)));
    rig.settle().await;

    rig.network.started.lock().unwrap().insert("am".to_owned(), 1);
    rig.network.set("am", Behavior::Up);
    tokio::time::sleep(Duration::from_mins(3)).await;
    assert_eq!(rig.network.names("am").split_off(2), ["alert0001", "alert0000"]);
}

#[tokio::test(start_paused = true)]
async fn only_a_resolve_is_superseded_by_another_senders_push_and_only_by_a_later_one() {
    let rig = idle().await;
    let pushed_at = (rig.clock)();
    rig.network.set("am", Behavior::Down);
    rig.push([rig.firing(numbered(0..1)), rig.resolved(numbered(1..3))].concat());
    wait(10).await;

    let listed_at = [pushed_at + SECOND, pushed_at - SECOND, pushed_at + SECOND];
    rig.network.firing.lock().unwrap().extend(numbered(0..3).into_iter().zip(listed_at));
    assert_eq!(after_repair(&rig).await, numbered(0..2));
}

#[tokio::test(start_paused = true)]
async fn a_reload_during_a_slow_resolve_does_not_let_it_end_the_next_firing() {
    let rig = idle().await;
    rig.network.set("am", Behavior::Slow(SECOND * 5));
    rig.push(rig.resolved(numbered(0..1)));
    wait(1).await;

    rig.network.set("am", Behavior::Up);
    rig.apply(vec![SetConfig { discovery: set(1).discovery, ..set(2) }]);
    let firing = rig.firing(numbered(0..1));
    rig.push(firing.clone());
    wait(10).await;
    let last = rig.network.alerts("am").pop().unwrap();
    assert_eq!(last["endsAt"], (firing[0].ends_at + GRACE).to_rfc3339_millis());
}

#[tokio::test(start_paused = true)]
async fn a_replica_gets_an_event_when_the_only_one_that_has_it_stops_or_restarts() {
    for restarts in [false, true] {
        let rig = idle().await;
        let now = (rig.clock)();
        let event = alert("once", now, now + SECOND * 300);
        rig.push(vec![Alert { timeout: true, generator_url: Arc::from(""), ..event }]);
        wait(15).await;
        rig.discover(&[(1, &["am", "new"])]).await;
        wait(5).await;
        assert_eq!(rig.network.has_ends("new"), [true], "a copy");

        if restarts {
            rig.network.restart("am");
            rig.network.set("am", Behavior::FailsOn("once", 500));
        } else {
            rig.network.set("am", Behavior::Down);
        }
        // An unreachable one may still page, so the event waits until just before its timeout.
        wait(if restarts { 60 } else { 276 }).await;
        assert_eq!(rig.network.has_ends("new"), [true, false], "restarts: {restarts}");
    }
}

/// An old alert flushes its group at once, so those in a later request would miss that page.
#[tokio::test(start_paused = true)]
async fn refused_connections_do_not_split_a_batch() {
    let rig = idle().await;
    rig.network.disconnect("am");
    rig.network.set("am", Behavior::Down);
    rig.push(rig.firing(numbered(0..8)));
    wait(3).await;
    after_repair(&rig).await;
    assert_eq!(rig.network.batches("am"), [8]);
}

#[tokio::test(start_paused = true)]
async fn a_held_resolve_is_sent_although_pushes_keep_the_queue_busy() {
    let rig = idle().await;
    rig.push(rig.firing(numbered(0..1)));
    wait(1).await;
    rig.network.restart("am");
    rig.network.set("am", Behavior::Slow(SECOND * 2));
    rig.push(rig.resolved(["ended".to_owned()]));
    for _ in 0..20 {
        wait(1).await;
        rig.push(rig.firing(numbered(0..1)));
    }
    assert!(rig.network.names("am").contains(&"ended".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_resolve_from_the_last_backoff_before_a_restart_does_not_end_a_newer_firing() {
    let rig = idle().await;
    rig.network.set("am", Behavior::RetryAfter(SECOND * 20));
    rig.push(rig.firing(numbered(0..1)));
    wait(1).await;
    rig.push(rig.resolved(["again".to_owned()]));
    wait(1).await;
    rig.network.restart("am");
    rig.network.firing.lock().unwrap().insert("again".to_owned(), (rig.clock)());
    assert_eq!(after_repair(&rig).await, numbered(0..1));
}

#[tokio::test(start_paused = true)]
async fn a_resolve_from_the_last_backoff_of_an_outage_does_not_end_a_newer_firing() {
    for outage in [Behavior::Down, Behavior::Status(429)] {
        let rig = idle().await;
        rig.network.set("am", outage.clone());
        rig.push(rig.firing(numbered(0..1)));
        rig.settle().await;
        rig.push(rig.resolved(["again", "ended"].map(str::to_owned)));
        rig.settle().await;

        rig.network.firing.lock().unwrap().insert("again".to_owned(), (rig.clock)());
        assert_eq!(after_repair(&rig).await, ["alert0000", "ended"], "{outage:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_times_out_while_a_late_resolve_is_checked_is_left_out() {
    let rig = idle().await;
    rig.network.set("am", Behavior::Down);
    let now = (rig.clock)();
    rig.push(vec![alert("ended", now, now), alert("short", now, now + SECOND * 8)]);
    wait(2).await;
    rig.network.set("am", Behavior::SlowStatus(SECOND * 8));
    wait(30).await;
    assert_eq!(rig.network.names("am"), ["ended"]);
}

#[tokio::test(start_paused = true)]
async fn failures_during_an_outage_do_not_count_against_an_alert() {
    for outage in [40, 60, 80] {
        let rig = idle().await;
        rig.network.set("am", Behavior::Status(500));
        rig.push(rig.firing(numbered(0..1)));
        wait(outage).await;

        rig.network.set("am", Behavior::FailsOn("alert0000", 500));
        rig.push(rig.firing(numbered(1..2)));
        wait(30).await;
        assert_eq!(after_repair(&rig).await, numbered(0..2), "after {outage}s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_resolve_does_not_end_a_firing_that_another_sender_has_kept_alive() {
    let rig = idle().await;
    let resolves = rig.resolved(["alive", "ended"].map(str::to_owned));
    *rig.network.firing_since.lock().unwrap() = Some(resolves[0].starts_at);
    rig.network.set("am", Behavior::Down);
    rig.push(resolves);
    wait(10).await;

    rig.network.firing.lock().unwrap().insert("alive".to_owned(), (rig.clock)());
    assert_eq!(after_repair(&rig).await, ["ended"]);
}

/// Otherwise a long outage would end with a request for each alert.
#[tokio::test(start_paused = true)]
async fn a_bisected_batch_is_whole_again_after_eight_failures() {
    let rig = idle().await;
    rig.network.set("am", Behavior::Status(500));
    rig.push(rig.firing(numbered(0..16)));
    for _ in 0..60 {
        if rig.network.attempts("am") < 8 {
            wait(1).await;
        }
    }
    after_repair(&rig).await;
    assert_eq!(rig.network.batches("am"), [16]);
}
