//! Alerts that no sender will resend.

use super::*;
use crate::engine::{Cluster, DeliveryInput};

const MINUTE: Duration = Duration::from_mins(1);

async fn wait(minutes: u32) {
    tokio::time::sleep(MINUTE * minutes).await;
}

fn valid_for(rig: &Rig, name: &str, minutes: u32) -> Alert {
    let now = (rig.clock)();
    let generator_url = Arc::from("https://ci.example.org/jobs/1");
    Alert { generator_url, ..alert(name, now, now + MINUTE * minutes) }
}

fn without_end(rig: &Rig, name: &str) -> Alert {
    Alert { timeout: true, ..valid_for(rig, name, 5) }
}

fn from_rule(rig: &Rig, name: &str) -> Alert {
    Alert { generator_url: Arc::from("http://prometheus/graph"), ..valid_for(rig, name, 60) }
}

/// Replaces the engine with one from its snapshot.
async fn restart_tocsin(rig: &Rig) {
    tokio::time::sleep(Duration::from_secs(1)).await;
    {
        let mut engine = rig.store.engine.lock().unwrap();
        let snapshot = engine.snapshot().into_bytes();
        *engine = Engine::restore(StoreLimits::default(), &snapshot[..]).unwrap();
    }
    let started = DeliveryInput::Started { cluster: Cluster::default(), stopped_at: (rig.clock)() };
    rig.store.handle(Input::Delivery(started)).await;
}

#[tokio::test(start_paused = true)]
async fn a_probe_that_finds_a_restart_resends_only_the_alerts_of_scripts() {
    let rig = Rig::with(&["am"], |_| {}).await;
    let scripts =
        [valid_for(&rig, "day", 1440), valid_for(&rig, "short", 10), without_end(&rig, "bare")];
    rig.push([&scripts[..], &[from_rule(&rig, "rule")]].concat());
    rig.settle().await;
    rig.network.restart("am");
    wait(1).await;
    assert_eq!(rig.network.names("am").split_off(4), ["bare", "day", "short"]);
    rig.push(vec![from_rule(&rig, "next")]);
    wait(1).await;
    assert_eq!(rig.network.names("am").split_off(7), ["rule", "next"]);
}

#[tokio::test(start_paused = true)]
async fn resolves_wait_for_no_resend_of_a_restored_alert_of_a_script() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.push(vec![valid_for(&rig, "day", 1440), valid_for(&rig, "ends", 1440)]);
    restart_tocsin(&rig).await;
    rig.network.restart("am");
    rig.push(vec![valid_for(&rig, "ends", 0)]);
    // Other senders get 2m30s.
    tokio::time::sleep(Duration::from_secs(152)).await;
    assert_eq!(rig.network.names("am").split_off(2), ["day", "ends"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn an_event_outlasts_its_timeout_for_the_retention() {
    for (outage, expected) in [(60, vec!["once", "repeated"]), (1442, vec![])] {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.network.set("am", Behavior::Status(503));
        rig.push(vec![without_end(&rig, "once"), without_end(&rig, "repeated")]);
        wait(1).await;
        rig.push(vec![without_end(&rig, "repeated")]);
        restart_tocsin(&rig).await;
        wait(outage).await;
        rig.network.set("am", Behavior::Up);
        wait(1).await;
        assert_eq!(rig.network.names("am"), expected);
        let (_, balance) = rig.stop().await;
        assert_eq!(balance.count(ChangeOutcome::Unnoticed), 2 - expected.len() as u64);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn an_event_is_resent_once_every_alertmanager_has_lost_it_within_its_timeout() {
    for (minutes, copies) in [(1, 2), (5, 1)] {
        let rig = Rig::with(&["one", "two"], |_| {}).await;
        rig.push(vec![without_end(&rig, "once")]);
        rig.settle().await;
        rig.network.restart("one");
        wait(1).await;
        assert_eq!(rig.network.names("one"), ["once", "once"], "a copy of what two has");
        wait(minutes).await;
        rig.network.set("two", Behavior::Down);
        rig.network.set("one", Behavior::Down);
        restart_tocsin(&rig).await;
        wait(60).await;
        rig.network.restart("two");
        rig.network.set("two", Behavior::Up);
        wait(1).await;
        assert_eq!(rig.network.names("two").len(), copies, "stopped after {minutes}m");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_replica_gets_a_copy_of_an_event_and_all_of_it_once_no_other_has_it() {
    let rig = Rig::with(&["old"], |_| {}).await;
    let event = without_end(&rig, "once");
    let timeout = event.ends_at.to_rfc3339_millis();
    rig.push(vec![event]);
    wait(1).await;
    for replicas in [&["old", "new"][..], &["new"]] {
        rig.discover(&[(1, replicas)]).await;
        wait(1).await;
    }
    assert_eq!(rig.network.alerts("new")[0]["endsAt"], timeout);
    assert_eq!(rig.network.has_ends("new"), [true, false]);
}

#[tokio::test(start_paused = true)]
async fn a_recent_resolve_is_repeated_unless_the_alert_has_fired_again_elsewhere() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.push(["old", "recent", "again"].map(|name| valid_for(&rig, name, 60)).into());
    wait(1).await;
    rig.push(vec![valid_for(&rig, "old", 0)]);
    wait(30).await;
    rig.push(["recent", "again", "never fired"].map(|name| valid_for(&rig, name, 0)).into());
    restart_tocsin(&rig).await;

    let received = rig.network.names("am").len();
    rig.network.restart("am");
    rig.network.firing.lock().unwrap().insert("again".to_owned(), (rig.clock)());
    wait(4).await;
    assert_eq!(rig.network.names("am").split_off(received), ["recent"]);
}

#[tokio::test(start_paused = true)]
async fn only_the_resolves_from_before_a_restart_wait_for_other_senders() {
    // How far the reported start lies ahead of its return, and how long the hold then lasts.
    for (ahead, held_for) in [(0, 150), (-60, 90), (3600, 150)] {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.push(["repeated", "pending", "fresh"].map(|name| valid_for(&rig, name, 60)).into());
        rig.settle().await;
        rig.push(vec![valid_for(&rig, "repeated", 0)]);
        rig.settle().await;
        rig.network.set("am", Behavior::Down);
        let rule = Alert { ends_at: (rig.clock)(), ..from_rule(&rig, "rule") };
        rig.push(vec![valid_for(&rig, "pending", 0), rule]);
        wait(2).await;

        let started_at = (rig.clock)().unix_seconds() + ahead;
        rig.network.started.lock().unwrap().insert("am".to_owned(), started_at);
        rig.network.set("am", Behavior::Up);
        tokio::time::sleep(Duration::from_secs(10)).await;
        rig.push(vec![valid_for(&rig, "fresh", 0)]);
        tokio::time::sleep(Duration::from_secs(held_for - 12)).await;
        assert_eq!(rig.network.names("am").split_off(4), ["fresh", "fresh"]);

        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(rig.network.names("am").split_off(6), ["repeated", "pending", "rule"]);
    }
}

#[tokio::test(start_paused = true)]
async fn an_event_is_resent_after_a_restart_that_another_task_saw_first() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.push(vec![without_end(&rig, "once")]);
    rig.settle().await;

    rig.network.restart("am");
    let to = Destination { set: [1; 16], url: "http://am:9093/api/v2/alerts".into() };
    let started_at = Timestamp::from_unix(rig.network.started.lock().unwrap()["am"], 0);
    let api = Api::V2 { started_at };
    rig.manager.note_status(to, StatusResponse { api, ..StatusResponse::default() });
    wait(1).await;
    assert_eq!(rig.network.names("am"), ["once", "once"]);
}
