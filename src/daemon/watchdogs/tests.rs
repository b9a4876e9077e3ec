use super::*;
use crate::config::IntakeRules;

const EU: &str = "http://a/graph cluster=eu pod=a";
const US: &str = "http://b/graph cluster=us pod=b";

fn minute(minute: i64) -> Timestamp {
    Timestamp::from_unix(1_800_000_000 + minute * 60, 0)
}

/// `engine` is a link, followed by labels.
fn watchdog(engine: &str, ends_at: Timestamp) -> Alert {
    let (link, labels) = engine.split_once(' ').unwrap();
    let labels = labels.split(' ').filter_map(|label| label.split_once('='));
    let ended = Alert::ended(labels.chain([("alertname", "Watchdog")]).collect(), minute(0));
    Alert { ends_at, generator_url: link.into(), ..ended }
}

/// A tocsin whose rule engines push every minute, with a validity of 4m.
#[derive(Default)]
struct Run {
    watchdogs: Watchdogs,
    file: String,
    now: i64,
    firing: Vec<LabelSet>,
    /// Each change of a `RuleEngineSilent`, such as `21 +eu`.
    pages: Vec<String>,
}

impl Run {
    /// Returns at minute 10, one minute after the last push.
    fn with(engines: &[&str]) -> Self {
        let mut run = Self { file: "[]".to_owned(), ..Self::default() };
        run.restart(0);
        run.until(10, engines);
        run
    }

    fn restart(&mut self, at: i64) {
        let records: Vec<Watchdog> = serde_json::from_str(&self.file).unwrap();
        self.watchdogs = Watchdogs::new(vec!["Watchdog".to_owned()], &records);
        self.watchdogs.resume(minute(at - 1));
        self.now = at;
    }

    fn until(&mut self, end: i64, engines: &[&str]) {
        for at in self.now..end {
            let alerts = Vec::from_iter(engines.iter().map(|it| watchdog(it, minute(at + 4))));
            self.push(&alerts, false);
        }
    }

    /// Takes a minute.
    fn push(&mut self, alerts: &[Alert], is_by_person: bool) {
        let now = minute(self.now);
        let mut raised = self.watchdogs.receive(now, alerts, is_by_person);
        raised.extend(self.watchdogs.poll(now, |_, _| 0));
        let labeling = Labeling { rules: &IntakeRules::default(), paths: Some(&[]) };
        if self.watchdogs.has_unraised() {
            self.watchdogs.raise(&labeling);
            raised.extend(self.watchdogs.poll(now, |_, _| 0));
        }
        self.file = serde_json::to_string(&self.watchdogs.records()).unwrap();

        for alert in raised {
            let is_firing = !alert.is_resolved_at(now);
            if is_firing != self.firing.contains(&alert.labels) {
                let (sign, cluster) =
                    (if is_firing { '+' } else { '-' }, alert.labels.get("cluster"));
                self.pages.push(format!("{} {sign}{}", self.now, cluster.unwrap_or_default()));
            }
            self.firing.retain(|it| *it != alert.labels);
            self.firing.extend(is_firing.then_some(alert.labels));
        }
        self.now += 1;
    }
}

#[test]
fn a_watchdog_is_late_after_one_validity_and_pages_after_three_of_running_time() {
    let mut run = Run::with(&[EU, US]);
    for (end, stopped) in [(13, None), (14, Some(false)), (21, Some(false)), (22, Some(true))] {
        run.until(end, &[US]);
        let engine = run.watchdogs.stopped(minute(end - 1)).next();
        assert_eq!(engine.map(|it| it.to_silent().is_some()), stopped, "{end}");
    }
    run.until(30, &[]);
    run.restart(100);
    run.until(5_000, &[]);
    assert_eq!(run.pages, ["21 +eu", "103 +us"]);
    assert_eq!(run.firing[0].get("watchdog"), Some(r#"Watchdog{cluster="eu", pod="a"}"#));
}

#[test]
fn a_successor_neither_runs_beside_its_predecessor_for_long_nor_follows_a_page() {
    // The old pod's last push is at minute 19.
    for (start, pages) in [(15, &["31 +eu"][..]), (16, &[]), (30, &[]), (32, &["31 +eu"])] {
        let mut run = Run::with(&[EU]);
        for at in 10..60 {
            let pods = [(at < 20).then_some(EU), (at >= start).then_some("http://z/graph pod=z")];
            run.until(at + 1, &Vec::from_iter(pods.into_iter().flatten()));
            run.restart(at + 1);
        }
        assert_eq!(run.pages, pages, "{start}");
    }
}

#[test]
fn a_watchdog_does_not_replace_one_that_began_with_it() {
    let mut run = Run::with(&[]);
    run.until(12, &[EU, US]);
    run.restart(12);
    run.until(60, &[US]);
    assert_eq!(run.pages, ["23 +eu"]);
}

#[test]
fn a_watchdog_without_a_link_to_a_rule_is_watched_from_its_first_resend() {
    let mut run = Run::with(&[]);
    run.until(11, &[EU, " cluster=once", " cluster=twice"]);
    run.until(12, &[" cluster=twice"]);
    run.until(60, &[]);
    assert_eq!(run.pages, ["22 +eu", "23 +twice"]);
}

#[test]
fn a_person_ends_the_watch_by_resolving_either_alert() {
    let mut run = Run::with(&[EU, US]);
    run.push(&[watchdog(US, minute(10))], true);
    run.until(30, &[]);
    run.push(&[Alert::ended(run.firing[0].clone(), minute(30))], false);
    run.until(60, &[]);
    assert_eq!(run.pages, ["21 +eu", "30 -eu"]);
}

#[test]
fn a_new_tenants_watchdog_does_not_replace_anothers() {
    let mut run = Run::with(&[&format!("{EU} __tenant__=a")]);
    run.until(30, &[&format!("{US} __tenant__=b")]);
    assert_eq!(run.pages, ["21 +eu"]);
}

#[test]
fn the_polled_rule_engine_is_not_watched() {
    let mut run = Run::with(&[EU, US]);
    run.watchdogs.set_polled(Some("http://a".into()));
    run.until(20, &[EU, US]);
    run.until(60, &[]);
    assert_eq!(run.pages, ["31 +us"]);
}

#[test]
fn a_file_of_0_13_0_keeps_its_page_until_the_rule_engine_returns() {
    let mut run = Run::with(&[]);
    run.file = concat!(
        r#"[{"labels":{"alertname":"Watchdog"},"sender":"http://a","#,
        r#""validity":{"secs":240,"nanos":0},"isNew":false,"#,
        r#""silent":{"since":1800000000,"alerts":2,"raised":{"alertname":"RuleEngineSilent"}}}]"#
    )
    .to_owned();
    run.restart(20);
    run.until(30, &[]);
    run.until(31, &["http://a/graph "]);
    assert_eq!(run.pages, ["20 +", "30 -"]);
}
