use std::ops::Range;

use super::*;
use crate::model::LabelSet;

const EU: &str = "http://a cluster=eu pod=a";
const US: &str = "http://b cluster=us pod=b";
const DAY: i64 = 24 * 60;

fn minute(minute: i64) -> Timestamp {
    Timestamp::from_unix(1_800_000_000 + minute * 60, 0)
}

/// `engine` is a link, followed by labels.
fn watchdog(engine: &str, at: i64, ends: i64) -> Alert {
    let (link, labels) = engine.split_once(' ').unwrap();
    let labels = labels.split(' ').filter_map(|label| label.split_once('='));
    Alert {
        labels: labels.chain([("alertname", "Watchdog")]).collect(),
        annotations: LabelSet::default(),
        starts_at: minute(0),
        ends_at: minute(ends),
        updated_at: minute(at),
        generator_url: link.into(),
        timeout: false,
    }
}

/// A tocsin with local routes, whose rule engines push every minute with a validity of 4m.
struct Run {
    watchdogs: Watchdogs,
    now: i64,
    firing: Vec<Alert>,
    /// Each change of a `RuleEngineSilent`, such as `21 +eu`.
    pages: Vec<String>,
}

impl Run {
    /// Returns at minute 10, one minute after the last push.
    fn with(engines: &[&str]) -> Self {
        let watchdogs = Watchdogs::default();
        let mut run = Self { watchdogs, now: 0, firing: Vec::new(), pages: Vec::new() };
        run.restart(0);
        run.until(10, engines);
        run
    }

    fn restart(&mut self, at: i64) {
        let file = serde_json::to_string(&Vec::from_iter(self.watchdogs.records())).unwrap();
        let records: Vec<Record> = serde_json::from_str(&file).unwrap();
        self.watchdogs = Watchdogs::new(vec!["Watchdog".to_owned()], &records);
        self.watchdogs.resume(minute(at));
        self.now = at;
    }

    fn until(&mut self, end: i64, engines: &[&str]) {
        for at in self.now..end {
            self.push(&Vec::from_iter(engines.iter().map(|engine| watchdog(engine, at, at + 4))));
        }
    }

    /// Takes a minute.
    fn push(&mut self, alerts: &[Alert]) {
        let now = minute(self.now);
        let mut raised = self.watchdogs.receive(now, alerts);
        raised.extend(self.watchdogs.poll(now, Some(&IntakeRules::default()), |_, _| 0));
        for alert in raised {
            let cluster = alert.labels.get("watchdog").unwrap().split('"').nth(3).unwrap();
            let was_firing = self.firing.iter().any(|it| it.labels == alert.labels);
            let is_firing = !alert.is_resolved_at(now);
            if is_firing != was_firing {
                let sign = if is_firing { '+' } else { '-' };
                self.pages.push(format!("{} {sign}{cluster}", self.now));
            }
            self.firing.retain(|it| it.labels != alert.labels);
            self.firing.extend(is_firing.then_some(alert));
        }
        self.now += 1;
    }

    /// Whether each stopped rule engine is silent.
    fn stopped(&self) -> Vec<bool> {
        let stopped = self.watchdogs.stopped(minute(self.now - 1));
        stopped.map(|engine| engine.to_silent().is_some()).collect()
    }
}

#[test]
fn a_watchdog_is_late_after_one_validity_and_pages_after_three() {
    let mut run = Run::with(&[EU, US]);
    for (end, stopped) in [(13, &[][..]), (14, &[false]), (21, &[false]), (22, &[true])] {
        run.until(end, &[US]);
        assert_eq!(run.stopped(), stopped, "{end}");
    }

    let labels = [
        ("alertname", "RuleEngineSilent"),
        ("rule_engine", "http://a"),
        ("severity", "critical"),
        ("watchdog", r#"{alertname="Watchdog", cluster="eu", pod="a"}"#),
    ];
    assert_eq!(run.firing[0].labels, LabelSet::from_iter(labels));
    run.until(30, &[US]);
    run.until(60, &[EU, US]);
    assert_eq!(run.pages, ["21 +eu", "30 -eu"]);
    assert!(run.stopped().is_empty());
}

#[test]
fn a_shared_or_empty_link_hides_no_death() {
    for link in ["http://grafana", "/explore", ""] {
        let [eu, us] = ["eu", "us"].map(|cluster| format!("{link} cluster={cluster}"));
        let mut run = Run::with(&[&eu, &us]);
        run.until(60, &[&us]);
        assert_eq!(run.pages, ["21 +eu"], "{link}");
        let silent = run.watchdogs.stopped(minute(60)).find_map(|it| it.to_silent()).unwrap();
        assert!(!silent.name.is_empty() && silent.alerts > 0, "{silent:?}");
    }
}

#[test]
fn the_wait_starts_again_at_a_startup_but_a_page_stays() {
    let mut run = Run::with(&[EU, US]);
    run.restart(100);
    run.until(120, &[US]);
    run.restart(130);
    run.until(131, &[US]);
    assert_eq!(run.stopped(), [true]);
    run.until(140, &[EU, US]);
    assert_eq!(run.pages, ["112 +eu", "131 -eu"]);
}

#[test]
fn a_successor_replaces_a_watchdog_that_has_not_paged() {
    // The old pod's last push is at minute 19.
    for (start, pages) in
        [(14, &["31 +eu"][..]), (16, &[]), (20, &[]), (30, &[]), (32, &["31 +eu"])]
    {
        let mut run = Run::with(&[EU]);
        let pods: [(&str, Range<i64>); 2] = [(EU, 0..20), ("http://z cluster=eu pod=z", start..60)];
        for at in 10..60 {
            let running = pods.iter().filter(|(_, minutes)| minutes.contains(&at));
            run.until(at + 1, &Vec::from_iter(running.map(|(engine, _)| *engine)));
        }
        assert_eq!(run.pages, pages, "{start}");
    }
}

#[test]
fn a_watchdog_does_not_replace_one_that_began_with_it() {
    let mut run = Run::with(&[]);
    run.until(13, &[EU, US]);
    run.until(60, &[US]);
    assert_eq!(run.pages, ["24 +eu"]);
}

#[test]
fn a_successor_replaces_only_the_most_similar_watchdog() {
    for (successor, dead) in [("http://z cluster=eu pod=z", "21 +us"), ("http://b dc=2", "21 +eu")]
    {
        let mut run = Run::with(&[EU, US]);
        run.until(60, &[successor]);
        assert_eq!(run.pages, [dead]);
    }
}

#[test]
fn a_restart_does_not_interrupt_a_replacement() {
    let mut run = Run::with(&[EU]);
    run.until(12, &[US]);
    run.restart(30);
    run.until(60, &[US]);
    assert_eq!(run.pages, [""; 0]);
}

#[test]
fn a_watchdog_with_a_long_validity_does_not_replace_one_that_dies_later() {
    let mut run = Run::with(&[EU]);
    for at in 10..30 {
        run.push(&[watchdog(EU, at, at + 4), watchdog(US, at, at + DAY)]);
    }
    run.until(60, &[]);
    assert_eq!(run.pages, ["41 +eu"]);
}

#[test]
fn only_a_switch_that_is_resent_before_its_end_is_watched() {
    let mut run = Run::with(&[]);
    let labels = LabelSet::from_iter([("alertname", "DiskFull")]);
    for at in 10..20 {
        let without_end = Alert { timeout: true, ..watchdog(US, at, at + 5) };
        let other = Alert { labels: labels.clone(), ..watchdog(US, at, at + 4) };
        run.push(&[without_end, other]);
    }
    for end in [30, 40, 60] {
        run.until(run.now + 1, &[EU]);
        run.until(end, &[]);
    }
    assert!(run.pages.is_empty() && run.watchdogs.all.is_empty());
}

#[test]
fn a_resolve_of_either_alert_ends_the_watch() {
    let mut run = Run::with(&[EU, US]);
    run.push(&[watchdog(US, 10, 10)]);
    run.until(30, &[]);
    run.push(&[Alert { ends_at: minute(30), ..run.firing[0].clone() }]);
    run.restart(40);
    run.until(60, &[]);
    assert_eq!(run.pages, ["21 +eu", "30 -eu"]);
}

#[test]
fn a_silent_watchdog_is_forgotten_after_a_day_unless_it_is_the_last() {
    let mut run = Run::with(&[EU, US]);
    run.until(20, &[US]);
    run.until(3 * DAY, &[]);
    assert_eq!(run.pages, ["21 +eu", "31 +us", &format!("{} -eu", DAY + 21)]);
    assert!(!run.firing[0].is_resolved_at(minute(3 * DAY)));
}

#[test]
fn the_polled_rule_engine_is_not_watched() {
    let mut run = Run::with(&[EU, US]);
    run.watchdogs.set_polled(Some("http://a".into()));
    run.until(20, &[EU, US]);
    run.until(2 * DAY, &[]);
    assert_eq!(run.pages, ["31 +us", &format!("{} -us", DAY + 31)]);
}

#[test]
fn a_forwarder_raises_nothing_until_it_gets_receivers() {
    let mut run = Run::with(&[EU]);
    assert_eq!(run.watchdogs.poll(minute(30), None, |_, _| 7), []);
    run.restart(40);
    assert_eq!(run.watchdogs.stopped(minute(40)).next().unwrap().left_firing, Some(7));
    run.until(41, &[]);
    assert_eq!(run.pages, ["40 +eu"]);
}

#[test]
fn a_delayed_resend_changes_nothing_that_is_stored() {
    let mut run = Run::with(&[EU]);
    let before = Vec::from_iter(run.watchdogs.records().cloned());
    run.push(&[Alert { ends_at: minute(14) - Duration::from_secs(3), ..watchdog(EU, 10, 14) }]);
    assert!(run.watchdogs.records().eq(&before));

    run.push(&[watchdog(EU, 11, 12)]);
    run.until(60, &[]);
    assert_eq!(run.pages, ["14 +eu"]);
}

#[test]
fn the_number_and_size_of_watchdogs_are_limited() {
    let large = format!("http://a pod={}", "x".repeat(MAX_LABEL_BYTES));
    assert_eq!(Run::with(&[&large]).watchdogs.records().count(), 0);

    let engines = Vec::from_iter((0..150).map(|pod| format!("http://a pod={pod}")));
    let run = Run::with(&Vec::from_iter(engines.iter().map(String::as_str)));
    assert_eq!(run.watchdogs.records().count(), MAX_WATCHDOGS);
}

/// A file as 0.13.0 writes it. Every later release must read it.
#[test]
fn the_stored_format_round_trips() {
    let stored = concat!(
        r#"[{"labels":{"alertname":"Watchdog"},"sender":"http://a","#,
        r#""validity":{"secs":240,"nanos":0},"isNew":false,"#,
        r#""silent":{"since":1800000000,"alerts":2,"raised":{"alertname":"RuleEngineSilent"}}}]"#
    );
    let records: Vec<Record> = serde_json::from_str(stored).unwrap();
    assert_eq!(serde_json::to_string(&records).unwrap(), stored);
}
