//! No alert is lost while an Alertmanager is down or returns errors.

use super::*;
use crate::engine::{Cluster, DeliveryInput};

#[tokio::test(start_paused = true)]
async fn alerts_arrive_once_after_an_outage_that_overflows_the_queue() {
    let rig = Rig::with(&["am"], |options| options.queue_capacity = 100).await;
    rig.network.set("am", Behavior::Down);
    rig.push(rig.firing(numbered(0..150)));
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert!(rig.network.attempts("am") < 30, "it backs off");
    rig.network.set("am", Behavior::Up);
    tokio::time::sleep(Duration::from_secs(30)).await;
    let mut names = rig.network.names("am");
    names.sort();
    assert_eq!(names, numbered(0..150));
    let (_, balance) = rig.stop().await;
    assert_eq!((balance.pending, balance.count(ChangeOutcome::Delivered)), (0, 150));
}

#[tokio::test(start_paused = true)]
async fn an_outage_starts_when_the_request_that_times_out_is_sent() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Behavior::Hangs);
    let hung_at = (rig.clock)();
    rig.push(rig.firing(numbered(0..1)));
    tokio::time::sleep(Duration::from_secs(15)).await;
    let last = rig.store.outages.lock().expect("lock is not poisoned").pop();
    assert_eq!(last, Some((true, hung_at)));
}

#[tokio::test(start_paused = true)]
async fn resends_during_an_outage_are_coalesced() {
    let rig = Rig::with(&["am"], |options| options.queue_capacity = 100).await;
    rig.network.set("am", Behavior::Down);
    for minute in 0..30 {
        rig.push(rig.firing(numbered(0..500 - minute)));
        rig.push(rig.resolved(numbered(500 - minute..500)));
        tokio::time::sleep(Duration::from_secs(60)).await;
    }
    rig.network.set("am", Behavior::Up);
    tokio::time::sleep(Duration::from_secs(31)).await;
    let mut last = BTreeMap::new();
    let alerts = rig.network.alerts("am");
    for alert in &alerts {
        last.insert(
            alert["labels"]["alertname"].as_str().expect("a name").to_owned(),
            alert["endsAt"].clone(),
        );
    }
    assert_eq!(last.len(), 500);
    assert!(alerts.len() <= 600, "{} alerts", alerts.len());
    let now = (rig.clock)().to_rfc3339_millis();
    let resolved =
        last.values().filter(|ends| ends.as_str().is_some_and(|ends| ends < now.as_str())).count();
    assert_eq!(resolved, 29);
    let (_, balance) = rig.stop().await;
    assert_eq!(balance.pending, 0);
}

#[tokio::test(start_paused = true)]
async fn a_minute_of_401_503_or_301_loses_nothing() {
    for code in [401, 403, 404, 301, 303, 429, 503] {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.network.set("am", Behavior::Status(code));
        rig.push(rig.firing(numbered(0..20)));
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(rig.metric("prometheus_notifications_dropped_total", "am"), Some(0.0));
        rig.network.set("am", Behavior::Up);
        tokio::time::sleep(Duration::from_secs(30)).await;
        let mut names = rig.network.names("am");
        names.sort();
        assert_eq!(names, numbered(0..20), "{code}");
        let (_, balance) = rig.stop().await;
        assert_eq!((balance.pending, balance.count(ChangeOutcome::Delivered)), (0, 20));
    }
}

#[tokio::test(start_paused = true)]
async fn retry_after_is_honored_up_to_a_limit() {
    for (asked, waits) in [(10, 10), (3600, 30)] {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.network.set("am", Behavior::RetryAfter(Duration::from_secs(asked)));
        rig.push(rig.firing(numbered(0..1)));
        tokio::time::sleep(Duration::from_secs(waits - 1)).await;
        assert_eq!(rig.network.attempts("am"), 1);
        rig.network.set("am", Behavior::Up);
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert_eq!(rig.network.names("am").len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_timeout_retries_only_the_alerts_of_that_request() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.push(rig.firing(numbered(0..3)));
    rig.settle().await;
    rig.push(rig.resolved(numbered(1..2)));
    rig.settle().await;
    let known = rig.network.names("am").len();
    rig.network.set("am", Behavior::Hangs);
    rig.push(rig.firing(numbered(0..1)));
    tokio::time::sleep(Duration::from_secs(11)).await;
    rig.network.set("am", Behavior::Up);
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert_eq!(rig.network.names("am").split_off(known), numbered(0..1));
}

/// A timed-out alert is never sent. An alert that ended during the outage counts as unnoticed.
#[tokio::test(start_paused = true)]
async fn alerts_that_end_during_an_outage_are_unnoticed() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Behavior::Down);
    rig.push(rig.firing(numbered(0..3)));
    tokio::time::sleep(Duration::from_secs(30)).await;
    rig.push(rig.resolved(numbered(0..1)));
    rig.push(
        rig.firing(numbered(2..3))
            .into_iter()
            .map(|alert| Alert { ends_at: alert.ends_at + Duration::from_secs(600), ..alert })
            .collect(),
    );
    tokio::time::sleep(Duration::from_secs(400)).await;
    rig.network.set("am", Behavior::Up);
    tokio::time::sleep(Duration::from_secs(10)).await;
    let mut names = rig.network.names("am");
    names.sort();
    assert_eq!(
        names,
        [numbered(0..1), numbered(2..3)].concat(),
        "the resolve and the firing alert"
    );
    let (_, balance) = rig.stop().await;
    assert_eq!(
        (
            balance.pending,
            balance.count(ChangeOutcome::Unnoticed),
            balance.count(ChangeOutcome::Delivered)
        ),
        (0, 2, 2)
    );
}

/// During the outage alerts fire, change annotations and resolve. The queue is too small for them.
#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn each_latest_state_arrives_once_after_a_minute_of_errors() {
    for code in [301, 302, 303, 401, 403, 404, 429, 500, 502, 503, 504] {
        let rig = Rig::with(&["am"], |options| options.queue_capacity = 50).await;
        rig.push(rig.firing(numbered(0..40)));
        rig.settle().await;
        let known = rig.network.alerts("am").len();
        assert_eq!(known, 40);
        rig.network.set("am", Behavior::Status(code));
        // The Alertmanager knows alerts 0 to 39. Resolve some known alerts and some unknown ones.
        for (round, resolved) in [0, 10, 20, 20].into_iter().enumerate() {
            let resolved_names = [numbered(0..resolved), numbered(40..40 + resolved)].concat();
            let still_firing = [numbered(resolved..40), numbered(40 + resolved..100)].concat();
            let described = |alerts: Vec<Alert>| -> Vec<Alert> {
                let annotations = LabelSet::from_iter([("round", round.to_string())]);
                alerts
                    .into_iter()
                    .map(|alert| Alert { annotations: annotations.clone(), ..alert })
                    .collect()
            };
            rig.push(described(rig.firing(still_firing)));
            rig.push(described(rig.resolved(resolved_names)));
            tokio::time::sleep(Duration::from_secs(15)).await;
        }
        assert_eq!(rig.network.alerts("am").len(), known, "{code} accepts nothing");
        assert!(
            (3..30).contains(&rig.network.attempts("am")),
            "{code}: {}",
            rig.network.attempts("am")
        );
        rig.network.set("am", Behavior::Up);
        tokio::time::sleep(Duration::from_secs(30)).await;

        let outcomes = rig.network.alerts("am").split_off(known);
        let mut names: Vec<&str> =
            outcomes.iter().filter_map(|alert| alert["labels"]["alertname"].as_str()).collect();
        names.sort_unstable();
        assert_eq!(names, numbered(0..100), "{code}: each once");
        let now = (rig.clock)().to_rfc3339_millis();
        for alert in &outcomes {
            let name = alert["labels"]["alertname"].as_str().expect("a name");
            let is_resolved = numbered(0..20)
                .iter()
                .chain(&numbered(40..60))
                .any(|resolved_names| resolved_names == name);
            let ends_at = alert["endsAt"].as_str().expect("a time");
            assert_eq!(
                (&alert["annotations"]["round"], ends_at < now.as_str()),
                (&"3".into(), is_resolved),
                "{code}: {alert}"
            );
        }
        assert_eq!(rig.metric("prometheus_notifications_dropped_total", "am"), Some(0.0));
        let (_, balance) = rig.stop().await;
        assert_eq!(balance.pending, 0, "{code}");
    }
}

/// `a` has fired. During an outage it resolves, and then `firing` begin.
async fn outage_with_a_resolve(outage: Behavior, firing: &[&str], batch_size: usize) -> Rig {
    let rig = Rig::with(&["am"], |options| options.max_batch_size = batch_size).await;
    rig.push(rig.firing(["a".to_owned()]));
    rig.settle().await;

    rig.network.set("am", outage);
    rig.push(rig.resolved(["a".to_owned()]));
    tokio::time::sleep(Duration::from_secs(10)).await;
    rig.push(rig.firing(firing.iter().map(|name| (*name).to_owned())));
    tokio::time::sleep(Duration::from_secs(10)).await;
    rig
}

/// These failures may be the batch's fault, so its alerts are retried ahead of the queue.
#[tokio::test(start_paused = true)]
async fn a_resolve_follows_the_firing_alerts_after_any_kind_of_failure() {
    for outage in [400, 401, 500, 502].map(Behavior::Status) {
        for batch_size in [1, 256] {
            let rig = outage_with_a_resolve(outage.clone(), &["b", "c"], batch_size).await;
            rig.network.set("am", Behavior::Up);
            tokio::time::sleep(Duration::from_secs(20)).await;

            let mut names = rig.network.names("am");
            names[1..3].sort();
            assert_eq!(names, ["a", "b", "c", "a"], "{outage:?}, batches of {batch_size}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn after_an_outage_resolves_follow_the_firing_alerts_in_a_later_request() {
    for (batch_size, behavior) in
        [(256, Behavior::Up), (1, Behavior::Up), (1, Behavior::RejectsProbes)]
    {
        let rig = outage_with_a_resolve(Behavior::Down, &["b", "c"], batch_size).await;
        rig.network.set("am", behavior.clone());
        while rig.network.names("am").len() < 3 {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
        if behavior == Behavior::Up {
            assert_eq!(rig.network.names("am"), ["a", "b", "c"], "batches of {batch_size}");
        }

        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(rig.network.names("am").len(), 4, "{behavior:?}");

        // The hold is over.
        rig.push(rig.resolved(["b".to_owned()]));
        rig.settle().await;
        assert_eq!(rig.network.names("am").len(), 5, "{behavior:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_firing_alert_that_keeps_failing_delays_resolves_for_25s() {
    let rig = outage_with_a_resolve(Behavior::Down, &["bad"], 256).await;
    rig.network.set("am", Behavior::FailsOn("bad", 500));
    tokio::time::sleep(Duration::from_secs(24)).await;
    assert_eq!(rig.network.names("am"), ["a"]);
    assert!(rig.manager.queues().await[0].holds_resolves);

    tokio::time::sleep(Duration::from_secs(7)).await;
    assert_eq!(rig.network.names("am"), ["a", "a"]);
}

#[tokio::test(start_paused = true)]
async fn a_backlog_of_late_alerts_reads_the_silences_once() {
    let rig = Rig::with(&["am"], |options| options.max_batch_size = 4).await;
    let started = DeliveryInput::Started { cluster: Cluster::default(), stopped_at: (rig.clock)() };
    rig.store.handle(Input::Delivery(started)).await;
    rig.network.set("am", Behavior::Down);
    rig.push(rig.firing(numbered(0..40)));
    tokio::time::sleep(Duration::from_mins(1)).await;
    rig.push(rig.resolved(numbered(0..40)));
    tokio::time::sleep(Duration::from_mins(1)).await;

    rig.network.set("am", Behavior::Up);
    tokio::time::sleep(Duration::from_mins(1)).await;
    assert_eq!(rig.network.names("am").len(), 40);
    assert_eq!(*rig.network.silence_reads.lock().unwrap(), 1);
}
