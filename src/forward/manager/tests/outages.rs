//! Alertmanagers that are down, or refuse: nothing is lost.

use super::*;

#[tokio::test(start_paused = true)]
async fn after_an_outage_all_arrive_once_although_the_queue_was_too_small() {
    let rig = Rig::with(&["am"], |options| options.queue_capacity = 100).await;
    rig.network.set("am", Mood::Down);
    rig.push(rig.firing(numbered(0..150)));
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert!(rig.network.attempts("am") < 30, "it backs off");
    rig.network.set("am", Mood::Up);
    tokio::time::sleep(Duration::from_secs(30)).await;
    let mut names = rig.network.names("am");
    names.sort();
    assert_eq!(names, numbered(0..150));
    let (_, balance) = rig.stop().await;
    assert_eq!((balance.pending, balance.count(Outcome::Delivered)), (0, 150));
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_thirty_repeats_costs_one_state_an_alert() {
    let rig = Rig::with(&["am"], |options| options.queue_capacity = 100).await;
    rig.network.set("am", Mood::Down);
    for minute in 0..30 {
        rig.push(rig.firing(numbered(0..500 - minute)));
        rig.push(rig.ended(numbered(500 - minute..500)));
        tokio::time::sleep(Duration::from_secs(60)).await;
    }
    rig.network.set("am", Mood::Up);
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
    let ended =
        last.values().filter(|ends| ends.as_str().is_some_and(|ends| ends < now.as_str())).count();
    assert_eq!(ended, 29);
    let (_, balance) = rig.stop().await;
    assert_eq!(balance.pending, 0);
}

#[tokio::test(start_paused = true)]
async fn a_minute_of_401_503_or_301_loses_nothing() {
    for code in [401, 403, 404, 301, 303, 429, 503] {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.network.set("am", Mood::Status(code));
        rig.push(rig.firing(numbered(0..20)));
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(rig.metric("prometheus_notifications_dropped_total", "am"), Some(0.0));
        rig.network.set("am", Mood::Up);
        tokio::time::sleep(Duration::from_secs(30)).await;
        let mut names = rig.network.names("am");
        names.sort();
        assert_eq!(names, numbered(0..20), "{code}");
        let (_, balance) = rig.stop().await;
        assert_eq!((balance.pending, balance.count(Outcome::Delivered)), (0, 20));
    }
}

#[tokio::test(start_paused = true)]
async fn retry_after_is_honoured_for_seconds_and_not_for_ever() {
    for (asked, waits) in [(10, 10), (3600, 30)] {
        let rig = Rig::with(&["am"], |_| {}).await;
        rig.network.set("am", Mood::RetryAfter(Duration::from_secs(asked)));
        rig.push(rig.firing(numbered(0..1)));
        tokio::time::sleep(Duration::from_secs(waits - 1)).await;
        assert_eq!(rig.network.attempts("am"), 1);
        rig.network.set("am", Mood::Up);
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert_eq!(rig.network.names("am").len(), 1);
    }
}

/// What was acknowledged is not sent again because something else had no answer.
#[tokio::test(start_paused = true)]
async fn a_request_that_timed_out_repeats_only_itself() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.push(rig.firing(numbered(0..3)));
    rig.settle().await;
    rig.push(rig.ended(numbered(1..2)));
    rig.settle().await;
    let known = rig.network.names("am").len();
    rig.network.set("am", Mood::Hangs);
    rig.push(rig.firing(numbered(0..1)));
    tokio::time::sleep(Duration::from_secs(11)).await;
    rig.network.set("am", Mood::Up);
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert_eq!(rig.network.names("am").split_off(known), numbered(0..1));
}

/// No Alertmanager is sent a time-out, and what fired and was over meanwhile is called what it is.
#[tokio::test(start_paused = true)]
async fn what_nobody_could_be_notified_of_is_counted_as_unnoticed() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.network.set("am", Mood::Down);
    rig.push(rig.firing(numbered(0..3)));
    tokio::time::sleep(Duration::from_secs(30)).await;
    rig.push(rig.ended(numbered(0..1)));
    rig.push(
        rig.firing(numbered(2..3))
            .into_iter()
            .map(|alert| Alert { ends_at: alert.ends_at + Duration::from_secs(600), ..alert })
            .collect(),
    );
    tokio::time::sleep(Duration::from_secs(400)).await;
    rig.network.set("am", Mood::Up);
    tokio::time::sleep(Duration::from_secs(10)).await;
    let mut names = rig.network.names("am");
    names.sort();
    assert_eq!(names, [numbered(0..1), numbered(2..3)].concat(), "the resolve and what fires");
    let (_, balance) = rig.stop().await;
    assert_eq!(
        (balance.pending, balance.count(Outcome::Unnoticed), balance.count(Outcome::Delivered)),
        (0, 2, 2)
    );
}

/// A minute in which it takes nothing, while alerts fire, go on with other annotations, and are resolved: of each, known
/// to it or not, it is sent the last state once, however small its queue.
#[tokio::test(start_paused = true)]
async fn after_a_minute_of_refusals_each_last_state_arrives_once() {
    for code in [301, 302, 303, 401, 403, 404, 429, 500, 502, 503, 504] {
        let rig = Rig::with(&["am"], |options| options.queue_capacity = 50).await;
        rig.push(rig.firing(numbered(0..40)));
        rig.settle().await;
        let known = rig.network.alerts("am").len();
        assert_eq!(known, 40);
        rig.network.set("am", Mood::Status(code));
        // What it knows ends from the front, what it does not know from 40 on.
        for (round, ended) in [0, 10, 20, 20].into_iter().enumerate() {
            let over = [numbered(0..ended), numbered(40..40 + ended)].concat();
            let going_on = [numbered(ended..40), numbered(40 + ended..100)].concat();
            let described = |alerts: Vec<Alert>| -> Vec<Alert> {
                let annotations = LabelSet::from_iter([("round", round.to_string())]);
                alerts
                    .into_iter()
                    .map(|alert| Alert { annotations: annotations.clone(), ..alert })
                    .collect()
            };
            rig.push(described(rig.firing(going_on)));
            rig.push(described(rig.ended(over)));
            tokio::time::sleep(Duration::from_secs(15)).await;
        }
        assert_eq!(rig.network.alerts("am").len(), known, "{code} takes nothing");
        assert!(
            (3..30).contains(&rig.network.attempts("am")),
            "{code}: {}",
            rig.network.attempts("am")
        );
        rig.network.set("am", Mood::Up);
        tokio::time::sleep(Duration::from_secs(30)).await;

        let outcomes = rig.network.alerts("am").split_off(known);
        let mut names: Vec<&str> =
            outcomes.iter().filter_map(|alert| alert["labels"]["alertname"].as_str()).collect();
        names.sort_unstable();
        assert_eq!(names, numbered(0..100), "{code}: each once");
        let now = (rig.clock)().to_rfc3339_millis();
        for alert in &outcomes {
            let name = alert["labels"]["alertname"].as_str().expect("a name");
            let is_over = numbered(0..20).iter().chain(&numbered(40..60)).any(|over| over == name);
            let ends_at = alert["endsAt"].as_str().expect("a time");
            assert_eq!(
                (&alert["annotations"]["round"], ends_at < now.as_str()),
                (&"3".into(), is_over),
                "{code}: {alert}"
            );
        }
        assert_eq!(rig.metric("prometheus_notifications_dropped_total", "am"), Some(0.0));
        let (_, balance) = rig.stop().await;
        assert_eq!(balance.pending, 0, "{code}");
    }
}
