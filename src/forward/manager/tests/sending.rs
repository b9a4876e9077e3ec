//! Batching, relabeling, full queues, isolation between Alertmanagers, and chains of tocsins.

use super::*;

#[tokio::test(start_paused = true)]
async fn counters_follow_each_alertmanager_through_a_rolling_outage() {
    let rig = Rig::with(&["east", "west"], |_| {}).await;
    let count = |name: &str, host: &str| {
        rig.metric(&format!("prometheus_notifications_{name}_total"), host).unwrap()
    };
    for (down, up, alerts) in [("east", "west", 0..7), ("west", "east", 7..12)] {
        let errors = count("errors", up);
        rig.network.set(down, Behavior::Status(502));
        rig.push(rig.firing(numbered(alerts.clone())));
        rig.settle().await;
        assert_eq!((count("sent", up), count("errors", up)), (alerts.end as f64, errors));
        assert_eq!(count("sent", down), alerts.start as f64);
        assert!(count("errors", down) >= alerts.len() as f64);

        rig.network.set(down, Behavior::Up);
        tokio::time::sleep(Duration::from_secs(2)).await;
        let mut names = rig.network.names(down);
        names.sort();
        assert_eq!(names, numbered(0..alerts.end), "{down}");
        assert_eq!(count("dropped", down), 0.0);
    }
    let (_, balance) = rig.stop().await;
    assert_eq!((balance.pending, balance.count(ChangeOutcome::Delivered)), (0, 24));
}

#[tokio::test(start_paused = true)]
async fn alert_relabeling_routes_alerts_by_team() {
    let rig = Rig::new(|_| {});
    let team = |number, name: &str| {
        let regex = format!("{name}_(.*)");
        let keep = rule(RelabelAction::Keep, "alertname", &regex, "", "$1");
        let strip_prefix = rule(RelabelAction::Replace, "alertname", &regex, "alertname", "$1");
        SetConfig { alert_relabel_configs: vec![keep, strip_prefix], ..set(number) }
    };
    rig.apply(vec![team(1, "db"), set(2), team(3, "web"), team(4, "idle"), set(5)]);
    rig.discover(&[(1, &["db"]), (2, &["audit"]), (3, &["web"]), (4, &["idle"]), (5, &[])]).await;
    rig.settle().await;
    let names = ["db_lag", "web_errors", "db_disk"];
    rig.push(rig.firing(names.map(String::from)));
    rig.settle().await;

    assert_eq!(rig.network.names("db"), ["lag", "disk"]);
    assert_eq!(rig.network.names("web"), ["errors"]);
    assert_eq!(rig.network.names("audit"), names);
    assert_eq!(rig.network.attempts("idle"), 0);
    let (_, balance) = rig.stop().await;
    assert_eq!(balance.count(ChangeOutcome::Delivered), 6);
    assert_eq!(balance.count(ChangeOutcome::Suppressed(Suppression::Relabel)), 6);
    assert_eq!(balance.pending, 3, "the fifth entry has no target yet");
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_sends_the_rest_later() {
    let rig = Rig::with(&["am"], |options| options.queue_capacity = 100).await;
    rig.network.set("am", Behavior::Hangs);
    rig.push(rig.firing(["first".to_owned()]));
    rig.settle().await;
    rig.push(rig.firing(numbered(0..150)));
    rig.settle().await;
    let queue = rig.manager.queues().await.remove(0);
    assert_eq!((queue.length, queue.capacity, queue.in_flight, queue.behind), (100, 100, 1, true));
    assert_eq!(rig.metric("prometheus_notifications_queue_length", "am"), Some(100.0));
    assert_eq!(rig.metric("prometheus_notifications_queue_capacity", "am"), Some(100.0));
    rig.network.set("am", Behavior::Up);
    rig.settle().await;
    let order = [vec!["first".to_owned()], numbered(0..150)].concat();
    assert_eq!(rig.network.names("am"), order);
    let (_, balance) = rig.stop().await;
    assert_eq!((balance.pending, balance.count(ChangeOutcome::Delivered)), (0, 151));
}

#[tokio::test(start_paused = true)]
async fn slow_dead_and_hanging_alertmanagers_do_not_delay_a_healthy_one() {
    let rig = Rig::with(&["healthy", "slow", "dead", "hanging"], |_| {}).await;
    rig.network.set("slow", Behavior::Slow(Duration::from_secs(5)));
    rig.network.set("dead", Behavior::Down);
    rig.network.set("hanging", Behavior::Hangs);
    for batch in 0..40 {
        rig.push(rig.firing(numbered(batch * 100..batch * 100 + 100)));
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(rig.network.names("healthy"), numbered(0..4000));
}

#[tokio::test(start_paused = true)]
async fn set_more_signals_coalesce() {
    let rig = Rig::new(|_| {});
    for _ in 0..1000 {
        rig.manager.set_more();
    }
    let mut more = rig
        .manager
        .0
        .more_receiver
        .lock()
        .expect("lock is not poisoned")
        .take()
        .expect("the task has not started");
    assert!(more.try_recv().is_ok());
    assert!(more.try_recv().is_err());
}

#[tokio::test(start_paused = true)]
async fn alerts_stay_pending_until_an_alertmanager_is_discovered() {
    let rig = Rig::new(|_| {});
    rig.apply(vec![set(1)]);
    rig.settle().await;
    rig.push(rig.firing(numbered(0..3)));
    rig.settle().await;
    assert_eq!(
        rig.store.engine.lock().expect("lock is not poisoned").ledger().balance().pending,
        3
    );
    rig.discover(&[(1, &["am"])]).await;
    rig.settle().await;
    assert_eq!(rig.network.names("am"), numbered(0..3));
}

/// An alert that loops back to a tocsin it came through is suppressed and not retried.
#[tokio::test(start_paused = true)]
async fn alerts_from_a_tocsin_go_to_every_other_target() {
    let rig = Rig::with(&["peer", "other", "am"], |_| {}).await;
    rig.network.set("peer", Behavior::Tocsin("them"));
    rig.network.set("other", Behavior::Tocsin("others"));
    rig.push(rig.firing(numbered(0..1)));
    rig.settle().await;
    rig.push_through("them", rig.firing(numbered(1..2)));
    rig.push(rig.firing(numbered(2..3)));
    tokio::time::sleep(Duration::from_secs(10)).await;
    for (host, expected) in [
        ("am", numbered(0..3)),
        ("other", numbered(0..3)),
        ("peer", [numbered(0..1), numbered(2..3)].concat()),
    ] {
        let mut names = rig.network.names(host);
        names.sort();
        assert_eq!(names, expected, "{host}");
        assert_eq!(rig.network.attempts(host), 3, "{host}: alerts of two paths are two requests");
    }
    let attempts = rig.network.attempts.lock().expect("lock is not poisoned").clone();
    let paths: BTreeSet<&str> = attempts.iter().map(|(_, _, path)| path.as_str()).collect();
    assert_eq!(paths, BTreeSet::from(["us", "them,us"]));
    let (_, balance) = rig.stop().await;
    let peer = ChangeOutcome::Suppressed(Suppression::Peer);
    assert_eq!((balance.pending, balance.count(peer)), (0, 1));
}

#[tokio::test(start_paused = true)]
async fn a_response_with_our_own_id_drops_the_target() {
    let rig = Rig::with(&["alias", "am"], |_| {}).await;
    rig.network.set("alias", Behavior::Tocsin("us"));
    rig.push(rig.firing(numbered(0..1)));
    rig.settle().await;
    let shown = rig.manager.alertmanagers();
    assert_eq!((shown.active.len(), shown.dropped.len()), (1, 1));
    rig.push(rig.firing(numbered(1..2)));
    rig.settle().await;
    assert_eq!(rig.network.attempts("alias"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_request_lists_firing_alerts_first_and_each_kind_by_its_last_change() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.push(rig.firing(["ends", "inhibitor", "inhibited"].map(String::from)));
    rig.settle().await;
    rig.push(rig.resolved(["ends".to_owned()]));
    rig.push(rig.firing(["inhibited", "inhibitor"].map(String::from)));
    rig.settle().await;
    assert_eq!(rig.network.names("am").split_off(3), ["inhibitor", "inhibited", "ends"]);
}
