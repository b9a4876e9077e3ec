//! Turns a recorded notification into a case for `tocsin test`.
//!
//! The inputs are the recorded alerts and silences. The expected notifications come from running
//! those through the configuration of that time. Copying the recorded ones would not pass: they
//! also depend on other alerts, on failed requests and on restarts.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;

use crate::cli::test::{Expectation, format_labels, simulate};
use crate::engine::{Options, Plan, PlanDefinition};
use crate::model::{LabelSet, Timestamp, format_duration, quote};

/// An alert that arrives this long after its `startsAt` may skip part of `group_wait`.
const MIN_LATE_ARRIVAL: Duration = Duration::from_secs(1);
/// The resolution of a test file.
const TICK: Duration = Duration::from_millis(1);
/// How far a simulated notification may be from the recorded one and still reproduce it.
const MAX_TIME_DIFFERENCE: Duration = Duration::from_secs(1);
/// How often the expectations are extended before the alerts are made to end.
const MAX_ROUNDS: usize = 4;

/// A recorded notification, or a decision not to notify, with its inputs.
pub(super) struct Scenario<'a> {
    pub(super) at: Timestamp,
    pub(super) receiver: &'a str,
    /// False for a decision not to notify.
    pub(super) is_sent: bool,
    /// The alerts that were sent or muted, each with whether it was firing.
    pub(super) subjects: Vec<(LabelSet, bool)>,
    /// Oldest first.
    pub(super) alerts: Vec<RecordedAlert>,
    /// Those that matched one of the alerts.
    pub(super) silences: Vec<RecordedSilence<'a>>,
    pub(super) acknowledgements: Vec<RecordedSilence<'a>>,
    pub(super) has_failed: bool,
    /// The rule that made the notification an escalation.
    pub(super) escalation: Option<RecordedEscalation<'a>>,
}

/// Matchers, start and end.
pub(super) type RecordedSilence<'a> = (Vec<&'a str>, Timestamp, Timestamp);

pub(super) struct RecordedEscalation<'a> {
    pub(super) from: &'a str,
    pub(super) is_undelivered: bool,
    /// The path of the `tocsin.yml`.
    pub(super) file: &'a str,
}

pub(super) struct RecordedAlert {
    pub(super) labels: LabelSet,
    pub(super) starts_at: Timestamp,
    pub(super) arrived_at: Timestamp,
    pub(super) ended_at: Option<Timestamp>,
}

impl Scenario<'_> {
    /// Renders a test file that passes on the configuration with this plan.
    pub(super) fn as_test(&self, plan: PlanDefinition) -> anyhow::Result<String> {
        // The generated test knows neither flags nor Alertmanagers, and needs the `tocsin.yml`
        // only for an escalation.
        let mut plan = PlanDefinition { options: Options::default(), entries: Vec::new(), ..plan };
        plan.escalations.retain(|_| self.escalation.is_some());
        let plan = Arc::new(Plan::new(plan)?);
        let (text, sent) = match converge(&self.inputs(None), &plan)? {
            Some(found) => found,
            // With a short `repeat_interval`, each expected repeat brings the next into the test.
            None => converge(&self.inputs(Some(self.at + TICK)), &plan)?
                .context("cannot write a test: the notifications of these alerts never end")?,
        };
        Ok(self.comments(&sent) + &text)
    }

    /// Returns comment lines on how the test differs from what was recorded.
    fn comments(&self, sent: &[Expectation]) -> String {
        let is_reproduced = !self.is_sent || sent.iter().any(|other| self.is_reproduced_by(other));
        let differs = (!is_reproduced).then(|| {
            format!(
                "# These alerts alone do not reproduce the notification that was recorded at {}. It also\n\
                 # depended on other alerts, a failed request, the backup, a reload or a restart.\n",
                format_duration(self.at.since(self.start()))
            )
        });
        let failed = "# The recorded notification failed. In a test, a delivery fails only if `failures` lists it.\n";
        differs.unwrap_or_default() + if self.has_failed { failed } else { "" }
    }

    /// Returns when the first alert arrived.
    fn start(&self) -> Timestamp {
        self.alerts.first().map_or(self.at, |alert| alert.arrived_at)
    }

    fn is_reproduced_by(&self, other: &Expectation) -> bool {
        other.at.abs_diff(self.at.since(self.start())) <= MAX_TIME_DIFFERENCE
            && *other.receiver == *self.receiver
            && self.subjects.iter().all(|one| other.alerts.contains(one))
    }

    /// Renders the test up to its expectations. Times are relative to the first alert. Alerts that
    /// are still firing end at `cutoff`, if given.
    fn inputs(&self, cutoff: Option<Timestamp>) -> String {
        let start = self.start();
        let span = |from: Timestamp, until: Option<Timestamp>| {
            let from = from.since(start);
            let until = until.map(|until| until.since(start).max(from + TICK));
            let until = until.map(|until| format!(", until: {}", format_duration(until)));
            format!("from: {}{}", format_duration(from), until.unwrap_or_default())
        };
        let name = self
            .subjects
            .first()
            .and_then(|(labels, _)| labels.get("alertname"))
            .unwrap_or("an alert");
        let not = if self.is_sent { "" } else { " not" };
        let file = self.escalation.as_ref().map(|rule| quote(rule.file));
        let mut lines =
            Vec::from_iter(file.map(|file| format!("tocsin_file: {file} # relative to this file")));
        lines.extend([
            "tests:".to_owned(),
            format!("  - name: {}", quote(format!("{} is{not} notified of {name}", self.receiver))),
            format!("    start_timestamp: {}", start.to_rfc3339_millis()),
            "    alerts:".to_owned(),
        ]);
        for alert in &self.alerts {
            let span =
                span(alert.arrived_at, alert.ended_at.filter(|end| *end <= self.at).or(cutoff));
            let late = Some(alert.arrived_at.since(alert.starts_at))
                .filter(|late| *late >= MIN_LATE_ARRIVAL);
            let late = late.map(|late| format!(", fired_for: {}", format_duration(late)));
            let labels = format_labels(&alert.labels);
            lines.push(format!("      - {{labels: {labels}, {span}{}}}", late.unwrap_or_default()));
        }
        for (key, all) in
            [("silences", &self.silences), ("acknowledgements", &self.acknowledgements)]
        {
            lines.extend((!all.is_empty()).then(|| format!("    {key}:")));
            for (matchers, from, until) in all {
                let matchers: Vec<String> = matchers.iter().map(quote).collect();
                let span = span(*from, Some(*until).filter(|until| *until <= self.at));
                lines.push(format!("      - {{matchers: [{}], {span}}}", matchers.join(", ")));
            }
        }
        if let Some(rule) = self.escalation.as_ref().filter(|rule| rule.is_undelivered) {
            lines.push(format!("    failures:\n      - {{receiver: {}}}", quote(rule.from)));
        }
        lines.join("\n")
    }
}

/// Adds expectations to `inputs` until the test passes. A test runs past its last expectation, so
/// each round may reveal more notifications. Returns `None` if that does not stop.
fn converge(inputs: &str, plan: &Arc<Plan>) -> anyhow::Result<Option<(String, Vec<Expectation>)>> {
    let mut expected: Vec<Expectation> = Vec::new();
    for _ in 0..MAX_ROUNDS {
        let lines = expected.iter().map(|sent| format!("\n      - {}", sent.line));
        let list = if expected.is_empty() { " []".to_owned() } else { lines.collect() };
        let text = format!("{inputs}\n    expected_notifications:{list}\n");
        let sent = simulate(&text, plan)?;
        if sent == expected {
            return Ok(Some((text, sent)));
        }
        expected = sent;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::dry_run::load;

    const START: Timestamp = Timestamp::from_unix(1_767_700_800, 0);

    fn alert(labels: &[(&str, &str)], second: u64) -> RecordedAlert {
        let arrived_at = START + Duration::from_secs(second);
        let labels = labels.iter().copied().collect();
        RecordedAlert { labels, starts_at: arrived_at, arrived_at, ended_at: None }
    }

    /// Exports a decision at 30s, and checks the result with `tocsin test`.
    fn exported(route: &str, alerts: Vec<RecordedAlert>) -> String {
        let directory = tempfile::tempdir().unwrap();
        let [config, test] = ["am.yml", "test.yml"].map(|name| directory.path().join(name));
        let yaml = format!(
            "route: {{receiver: 'a, b', group_by: [alertname], {route}}}\n\
             inhibit_rules: [{{source_matchers: [alertname=Down], target_matchers: [alertname=Disk]}}]\n\
             receivers: [{{name: 'a, b', webhook_configs: [{{url: 'http://a/'}}]}}]"
        );
        std::fs::write(&config, yaml).unwrap();
        let at = START + Duration::from_secs(30);
        let scenario = Scenario {
            at,
            receiver: "a, b",
            is_sent: false,
            subjects: Vec::new(),
            alerts,
            silences: Vec::new(),
            acknowledgements: Vec::new(),
            has_failed: false,
            escalation: None,
        };
        let text =
            scenario.as_test(load(&config, &[], false).unwrap().1.definition().clone()).unwrap();
        std::fs::write(&test, &text).unwrap();
        let result = crate::cli::test::Test::of(test, Some(config), false).run().unwrap();
        assert_eq!(result, std::process::ExitCode::SUCCESS, "{text}");
        text
    }

    #[test]
    fn the_notification_of_a_later_inhibitor_is_expected() {
        let text = exported(
            "",
            vec![alert(&[("alertname", "Disk")], 0), alert(&[("alertname", "Down")], 2)],
        );
        assert!(
            text.ends_with("{at: 32s, receiver: \"a, b\", firing: [{alertname: \"Down\"}]}\n"),
            "{text}"
        );
    }

    #[test]
    fn endless_repeats_and_odd_names_still_pass() {
        let alerts = vec![alert(&[("alertname", "Disk"), ("a: b", "#\n")], 0)];
        let text = exported("group_interval: 1m, repeat_interval: 1s", alerts);
        assert!(text.contains("until: 30s1ms"), "{text}");
    }

    #[test]
    fn a_late_alert_gets_fired_for() {
        let late = RecordedAlert { starts_at: START, ..alert(&[("alertname", "A")], 10) };
        assert!(
            exported("", vec![late])
                .contains(r#"{labels: {alertname: "A"}, from: 0s, fired_for: 10s}"#)
        );
    }

    /// Exports a notification to `lead` at 2m30s, and checks the result with `tocsin test`.
    fn escalated(when: &str, change: impl FnOnce(&mut Scenario<'_>)) -> String {
        let directory = tempfile::tempdir().unwrap();
        let [config, rules, test] =
            ["am.yml", "tocsin.yml", "test.yml"].map(|name| directory.path().join(name));
        let receiver =
            |name| format!("[{{name: {name}, webhook_configs: [{{url: 'http://a/'}}]}}]");
        let yaml = format!("route: {{receiver: team}}\nreceivers: {}", receiver("team"));
        std::fs::write(&config, yaml).unwrap();
        let yaml = format!(
            "extra_receivers: {}\nescalations: [{{from: [team], to: lead, when: {when}, after: 2m}}]",
            receiver("lead")
        );
        std::fs::write(&rules, yaml).unwrap();
        let alert = alert(&[("alertname", "Disk")], 0);
        let is_undelivered = when == "undelivered";
        let mut scenario = Scenario {
            at: START + Duration::from_secs(150),
            receiver: "lead",
            is_sent: true,
            subjects: vec![(alert.labels.clone(), true)],
            alerts: vec![alert],
            silences: Vec::new(),
            acknowledgements: Vec::new(),
            has_failed: false,
            escalation: Some(RecordedEscalation {
                from: "team",
                is_undelivered,
                file: "tocsin.yml",
            }),
        };
        change(&mut scenario);
        let plan = load(&config, &[rules], false).unwrap().1.definition().clone();
        let text = scenario.as_test(plan).unwrap();
        std::fs::write(&test, &text).unwrap();
        let result = crate::cli::test::Test::of(test, Some(config), false).run().unwrap();
        assert_eq!(result, std::process::ExitCode::SUCCESS, "{text}");
        text
    }

    #[test]
    fn an_escalation_is_reproduced_with_its_cause() {
        for when in ["undelivered", "unacknowledged"] {
            let text = escalated(when, |_| {});
            assert!(
                text.starts_with("tocsin_file") && text.contains("2m30s, receiver: lead"),
                "{text}"
            );
        }
        let text = escalated("unacknowledged", |scenario| {
            let [from, until] = [60, 400].map(|seconds| START + Duration::from_secs(seconds));
            scenario.acknowledgements.push((vec!["alertname=Disk"], from, until));
            scenario.at = START + Duration::from_secs(750);
        });
        assert!(
            text.starts_with("tocsin_file") && text.contains("12m30s, receiver: lead"),
            "{text}"
        );
    }

    #[test]
    fn a_comment_says_if_the_recorded_time_or_result_differs() {
        let text = escalated("undelivered", |scenario| {
            scenario.at = START + Duration::from_secs(200);
            scenario.has_failed = true;
        });
        assert!(
            text.contains("recorded at 3m20s") && text.contains("notification failed"),
            "{text}"
        );
    }
}
