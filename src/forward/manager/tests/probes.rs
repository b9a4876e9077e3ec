//! Probes, and what the store learns about each request.

use super::*;

const INTERVAL: Duration = Duration::from_secs(10);

async fn probing() -> Rig {
    let rig = Rig::with(&["one"], |_| {}).await;
    rig.manager.set_probe_interval(Some(INTERVAL));
    rig.settle().await;
    rig
}

/// Whether each request of the next `seconds` was accepted.
async fn attempts(rig: &Rig, seconds: u64) -> Vec<bool> {
    rig.store.attempted.lock().unwrap().clear();
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    rig.store.attempted.lock().unwrap().clone()
}

#[tokio::test(start_paused = true)]
async fn an_idle_alertmanager_is_probed_more_often_for_the_backup() {
    let rig = probing().await;
    assert_eq!(attempts(&rig, 35).await, [true; 3]);
    assert_eq!(rig.metric("prometheus_notifications_sent_total", "one"), Some(0.0));
    rig.manager.set_probe_interval(None);
    assert_eq!(attempts(&rig, 60).await, [true; 2]);
    rig.network.set("one", Behavior::Down);
    attempts(&rig, 30).await;
    assert_eq!(rig.metric("tocsin_alertmanager_failing", "one"), Some(1.0));
}

#[tokio::test(start_paused = true)]
async fn accepted_alerts_replace_probes() {
    let rig = probing().await;
    for number in 0..5 {
        rig.push(rig.firing(numbered(number..number + 1)));
        assert_eq!(attempts(&rig, 9).await, [true]);
    }
}

#[tokio::test(start_paused = true)]
async fn failed_probes_back_off_and_detect_recovery() {
    for behavior in
        [Behavior::Down, Behavior::Status(502), Behavior::Status(400), Behavior::LoginPage]
    {
        let rig = probing().await;
        rig.network.set("one", behavior.clone());
        let failed = attempts(&rig, 70).await;
        assert!(
            (15..60).contains(&failed.len()) && !failed.contains(&true),
            "{behavior:?}: {failed:?}"
        );
        rig.network.set("one", Behavior::Up);
        assert_eq!(attempts(&rig, 5).await, [true], "{behavior:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_alertmanager_that_fails_on_every_queued_alert_is_still_probed() {
    let rig = probing().await;
    rig.network.set("one", Behavior::FailsOn("alert", 503));
    rig.push(rig.firing(numbered(0..1)));
    let accepted = attempts(&rig, 60).await.into_iter().filter(|accepted| *accepted).count();
    assert!(accepted >= 4, "{accepted}");
}

#[tokio::test(start_paused = true)]
async fn a_tocsin_that_relies_on_this_one_does_not_count() {
    let rig = probing().await;
    rig.network.set("one", Behavior::Tocsin("them"));
    assert_eq!(attempts(&rig, 15).await, [true]);
    rig.network.set("one", Behavior::Tocsin("them,us"));
    assert_eq!(attempts(&rig, 10).await, [false]);
}

#[tokio::test(start_paused = true)]
async fn a_target_that_rejects_probes_still_gets_alerts() {
    let rig = probing().await;
    rig.network.set("one", Behavior::RejectsProbes);
    assert!(attempts(&rig, 15).await.contains(&false));
    rig.push(rig.firing(numbered(0..1)));
    tokio::time::sleep(INTERVAL).await;
    assert_eq!(rig.network.names("one"), numbered(0..1));
}

/// Otherwise the backup would be paged for the alerts that it has accepted.
#[tokio::test(start_paused = true)]
async fn an_alertmanager_counts_as_up_while_hanging_alerts_leave_no_time_for_probes() {
    let rig = probing().await;
    rig.network.set("one", Behavior::HangsOn("alert"));
    rig.push(rig.firing(numbered(0..16)));
    assert!(attempts(&rig, 60).await.contains(&true));
}
