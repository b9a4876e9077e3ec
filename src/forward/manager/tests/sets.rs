//! Adding and removing Alertmanagers: discovery, reload and shutdown.

use super::*;

#[tokio::test(start_paused = true)]
async fn a_new_alertmanager_gets_all_firing_alerts_immediately() {
    let rig = Rig::with(&["one"], |_| {}).await;
    rig.push(rig.firing(numbered(0..500)));
    rig.settle().await;
    rig.discover(&[(1, &["one", "two"])]).await;
    rig.settle().await;
    assert_eq!(rig.network.names("two"), numbered(0..500));
    assert_eq!(rig.network.names("one").len(), 500);
}

/// Discovery updates apply while one Alertmanager hangs and another has a long queue.
#[tokio::test(start_paused = true)]
async fn a_hanging_alertmanager_can_be_removed() {
    let rig = Rig::with(&["healthy", "hanging"], |options| {
        options.max_batch_size = 1;
        options.drain_on_shutdown = false;
    })
    .await;
    rig.network.set("hanging", Behavior::Hangs);
    rig.network.set("healthy", Behavior::Slow(Duration::from_millis(100)));
    rig.push(rig.firing(numbered(0..100)));
    rig.settle().await;
    rig.discover(&[(1, &["healthy"])]).await;
    rig.settle().await;
    assert_eq!(rig.manager.alertmanagers().active.len(), 1);
    assert!(rig.network.names("healthy").len() < 10);
    assert_eq!(rig.metric("prometheus_notifications_alertmanagers_discovered", ""), Some(1.0));
}

#[tokio::test(start_paused = true)]
async fn targets_become_urls_and_dropped_ones_are_listed() {
    let rig =
        Rig::new(|options| options.listeners = vec!["127.0.0.1:9093".parse().expect("an address")]);
    let drop = rule(RelabelAction::Drop, "__address__", "bad.*", "", "$1");
    rig.apply(vec![SetConfig {
        relabel_configs: vec![drop],
        path_prefix: "/p".to_owned(),
        ..set(1)
    }]);
    rig.discover(&[(1, &["alertmanager", "bad", "127.0.0.1"])]).await;
    rig.settle().await;
    let shown = rig.manager.alertmanagers();
    let texts = |urls: &[Arc<str>]| urls.iter().map(ToString::to_string).collect::<Vec<_>>();
    assert_eq!(texts(&shown.active), ["http://alertmanager:9093/p/api/v2/alerts"]);
    assert_eq!(
        texts(&shown.dropped),
        ["http://bad:9093/p/api/v2/alerts", "http://127.0.0.1:9093/p/api/v2/alerts"]
    );
}

#[tokio::test(start_paused = true)]
async fn invalid_targets_cost_no_other_group_and_can_be_repaired() {
    let group =
        |address: &str| TargetGroup::new(address.into(), &[address.into()], LabelSet::default());
    for invalid in ["http://other:9093", "other:9093:9093"] {
        // Only the first ten errors are reported.
        for position in [0, 1, 12] {
            let rig = Rig::with(&[], |_| {}).await;
            let mut groups = vec![group(invalid); 12];
            groups.insert(position, group("am:9093"));
            let sets = TargetSets::from([(set(1).hash.to_string(), groups)]);
            rig.targets.as_ref().unwrap().send(sets).await.unwrap();
            rig.push(rig.firing(numbered(0..1)));
            rig.settle().await;
            assert_eq!(rig.network.names("//am:9093/"), numbered(0..1), "{invalid}, {position}");

            rig.discover(&[(1, &["am", "repaired"])]).await;
            rig.settle().await;
            assert_eq!(rig.network.names("repaired"), numbered(0..1), "{invalid}, {position}");
        }
    }
}

/// Five batches take 3s each, and the first is in flight at shutdown.
#[tokio::test(start_paused = true)]
async fn shutdown_sends_the_batches_that_fit_before_the_drain_deadline() {
    for (drain, seconds, batches) in [(true, 60, 5), (true, 10, 3), (false, 60, 1), (false, 1, 0)] {
        let rig = Rig::with(&["am"], |options| {
            options.max_batch_size = 4;
            options.drain_on_shutdown = drain;
            options.drain_timeout = Duration::from_secs(seconds);
        })
        .await;
        rig.network.set("am", Behavior::Slow(Duration::from_secs(3)));
        rig.push(rig.firing(numbered(0..20)));
        rig.settle().await;
        let (network, balance) = rig.stop().await;
        assert_eq!(network.names("am"), numbered(0..4 * batches), "{drain}, {seconds}s");
        assert_eq!(balance.pending, 20 - 4 * batches as u64, "{drain}, {seconds}s");
    }
}

#[tokio::test(start_paused = true)]
async fn shutdown_does_not_wait_for_dead_alertmanagers() {
    let rig = Rig::with(&["dead", "hanging"], |_| {}).await;
    rig.network.set("dead", Behavior::Down);
    rig.network.set("hanging", Behavior::Hangs);
    rig.push(rig.firing(numbered(0..2)));
    rig.settle().await;
    let started = Instant::now();
    let (_, balance) = rig.stop().await;
    assert!(started.elapsed() <= Duration::from_secs(20));
    assert_eq!(balance.pending, 4);
}

/// The request in flight finishes, and the queued alerts are counted as expired.
#[tokio::test(start_paused = true)]
async fn a_removed_entry_is_sent_nothing_more() {
    let rig = Rig::with(&["am"], |options| options.max_batch_size = 10).await;
    rig.network.set("am", Behavior::Slow(Duration::from_secs(1)));
    rig.push(rig.firing(numbered(0..20)));
    rig.settle().await;
    rig.apply(Vec::new());
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(rig.network.names("am").len(), 10);
    assert!(rig.manager.alertmanagers().active.is_empty());
    assert!(rig.manager.queues().await.is_empty());
    assert_eq!(rig.metric("prometheus_notifications_sent_total", "am"), None, "series removed");
    let (_, balance) = rig.stop().await;
    let gone = ChangeOutcome::Expired(crate::model::Expiry::DestinationGone);
    assert_eq!(
        (balance.pending, balance.count(gone), balance.count(ChangeOutcome::Delivered)),
        (0, 10, 10)
    );
}

#[tokio::test(start_paused = true)]
async fn sets_survive_a_reload_wherever_their_entries_move() {
    let rig = Rig::new(|_| {});
    rig.apply(vec![set(1), set(2)]);
    rig.discover(&[(1, &["one"]), (2, &["two"])]).await;
    rig.settle().await;
    rig.network.set("one", Behavior::Hangs);
    rig.push(rig.firing(numbered(0..5)));
    rig.settle().await;
    rig.push(rig.firing(numbered(5..10)));
    rig.settle().await;
    rig.apply(vec![set(2), set(1), set(1)]);
    rig.settle().await;
    assert_eq!(rig.manager.alertmanagers().active.len(), 2, "the same entry twice is one set");
    let queues = rig.manager.queues().await;
    assert_eq!(queues.iter().map(|queue| queue.length).sum::<usize>(), 5, "the queue is kept");
    // Removing one of two identical entries keeps the queue.
    rig.apply(vec![set(1), set(2)]);
    rig.network.set("one", Behavior::Up);
    rig.settle().await;
    assert_eq!(rig.network.names("one"), numbered(0..10), "each once");

    // A different path means a different Alertmanager, which needs all firing alerts.
    rig.apply(vec![SetConfig { path_prefix: "/new".to_owned(), ..set(3) }, set(2)]);
    rig.discover(&[(3, &["one"]), (2, &["two"])]).await;
    rig.settle().await;
    assert_eq!(rig.network.names("one:9093/new").len(), 10);
}

#[tokio::test(start_paused = true)]
async fn forwarding_continues_after_discovery_stops() {
    let mut rig = Rig::with(&["am"], |_| {}).await;
    rig.targets = None;
    rig.settle().await;
    rig.push(rig.firing(numbered(0..3)));
    rig.settle().await;
    assert_eq!(rig.network.names("am").len(), 3);
    assert!(!rig.task.is_finished());
}

#[tokio::test(start_paused = true)]
async fn series_are_added_and_removed_with_their_alertmanager() {
    let rig = Rig::with(&["am"], |_| {}).await;
    let names = ["sent_total", "errors_total", "dropped_total", "queue_length"];
    let values =
        |rig: &Rig| names.map(|name| rig.metric(&format!("prometheus_notifications_{name}"), "am"));
    assert_eq!(values(&rig), [Some(0.0); 4]);
    rig.discover(&[(1, &[])]).await;
    rig.settle().await;
    assert_eq!(values(&rig), [None; 4]);
    rig.discover(&[(1, &["am"])]).await;
    rig.settle().await;
    assert_eq!(values(&rig), [Some(0.0); 4]);
    rig.push(rig.firing(numbered(0..1)));
    rig.settle().await;
    let text =
        prometheus::TextEncoder::new().encode_to_string(&rig.registry.gather()).expect("text");
    assert!(text.contains("prometheus_notifications_latency_seconds{alertmanager=\"http://am:9093/api/v2/alerts\",quantile=\"0.99\"}"), "{text}");
    assert!(text.contains("prometheus_notifications_latency_histogram_seconds_bucket{alertmanager=\"http://am:9093/api/v2/alerts\",le=\"0.01\"}"));
}

#[tokio::test(start_paused = true)]
async fn entries_with_one_url_show_the_worst_of_their_gauges() {
    for failing in ["a", "b"] {
        let rig = Rig::new(|_| {});
        let only = |number, name| SetConfig {
            alert_relabel_configs: vec![rule(RelabelAction::Keep, "alertname", name, "", "$1")],
            ..set(number)
        };
        rig.apply(vec![only(1, "a"), only(2, "b")]);
        rig.discover(&[(1, &["am"]), (2, &["am"])]).await;
        rig.settle().await;

        rig.network.set("am", Behavior::Status(503));
        rig.push(rig.firing([failing.to_owned()]));
        rig.settle().await;
        for name in ["tocsin_alertmanager_failing", "prometheus_notifications_queue_length"] {
            assert_eq!(rig.metric(name, "am"), Some(1.0), "{name}, {failing}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_while_an_alertmanager_is_removed_does_not_disable_its_url() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Behavior::Panics(Duration::from_secs(1)));
    rig.push(rig.firing(numbered(0..1)));
    rig.settle().await;
    rig.discover(&[(1, &[])]).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    rig.network.set("am", Behavior::Up);
    rig.discover(&[(1, &["am"])]).await;
    rig.settle().await;
    assert_eq!(rig.network.names("am"), numbered(0..1));
}
