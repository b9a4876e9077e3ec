//! `tocsin history show`: one notification with its alerts, also as a test for `tocsin test`.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use http::StatusCode;
use serde_json::{Value, json};

use super::text;
use crate::cli::explain;
use crate::cli::running::Running;
use crate::cli::test::{line, written};
use crate::cli::when::local;
use crate::model::{LabelSet, Timestamp, format_duration, printable, printable_line, quote};

/// An alert that comes so much after its `startsAt` may be notified without a `group_wait`.
const LATE: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(super) struct Show {
    #[command(flatten)]
    running: Running,
    /// The number that tocsin history shows.
    #[arg(value_name = "ID")]
    id: i64,
    /// Print it as a test for tocsin test: what happened to its alerts, and who was notified.
    #[arg(long)]
    as_test: bool,
}

impl Show {
    pub(super) fn run(&self) -> anyhow::Result<ExitCode> {
        let (status, answer) = self.running.get(&format!("/api/v1/history/{}", self.id), &[])?;
        if status != StatusCode::OK {
            bail!("{} answered {status}: {}", self.running.shown(), text(&answer["error"]));
        }
        let story = Story::read(&answer).context("the answer is none that this tocsin knows")?;
        print!(
            "{}",
            if self.as_test { printable(&story.as_test()).into_owned() } else { story.page() }
        );
        Ok(ExitCode::SUCCESS)
    }
}

/// A notification, and what is known of its alerts.
struct Story<'a> {
    asked: &'a Value,
    /// All notifications since the first alert fires, with the times.
    notifications: Vec<(Timestamp, &'a Value)>,
    /// Since when each alert fires, or fired, until when, and for how long it had when it came; the oldest first.
    alerts: Vec<(LabelSet, Timestamp, Option<Timestamp>, Duration)>,
    /// Those that held one of them back: the matchers, from when and until when.
    silences: Vec<(Vec<&'a str>, Timestamp, Timestamp)>,
}

impl<'a> Story<'a> {
    /// Reads the answer of `GET /api/v1/history/{id}`.
    fn read(answer: &'a Value) -> Option<Self> {
        let notifications: Option<Vec<_>> = list(&answer["notifications"])
            .map(|notification| Some((time(&notification["at"])?, notification)))
            .collect();
        let alerts = list(&answer["alerts"]).map(|alert| {
            let labels =
                alert["labels"].as_object()?.iter().map(|(name, value)| (name, text(value)));
            let from = time(&alert["from"])?;
            let fired_for = from.since(time(&alert["startsAt"]).unwrap_or(from));
            Some((labels.collect(), from, time(&alert["to"]), fired_for))
        });
        let silences = list(&answer["silences"]).map(|silence| {
            let matchers = list(&silence["matchers"]).map(text).collect();
            Some((matchers, time(&silence["from"])?, time(&silence["to"])?))
        });
        let (alerts, silences) = (alerts.collect::<Option<_>>()?, silences.collect::<Option<_>>()?);
        let notifications = notifications?;
        Some(Self { asked: notifications.last()?.1, notifications, alerts, silences })
    }

    /// The notification in a line, and its alerts.
    fn page(&self) -> String {
        let [at, receiver, integration, why, reason] =
            ["at", "receiver", "integration", "why", "reason"].map(|name| text(&self.asked[name]));
        let what = if is_sent(self.asked) {
            format!("/{integration}  {why}")
        } else {
            "  not notified".to_owned()
        };
        let mut lines = vec![format!("{}  {receiver}{what}: {reason}", local(at))];
        for state in ["firing", "resolved"] {
            for labels in self.alerts_of(self.asked, state) {
                lines.push(format!("  {state:<8}  {}", explain::labels(&json!(labels))));
            }
        }
        lines.iter().map(|line| printable_line(line) + "\n").collect()
    }

    /// The alerts that are `firing` or `resolved` in a notification.
    fn alerts_of(&self, notification: &Value, state: &str) -> Vec<LabelSet> {
        let places =
            list(&notification[state]).filter_map(|place| usize::try_from(place.as_u64()?).ok());
        places.filter_map(|place| Some(self.alerts.get(place)?.0.clone())).collect()
    }

    /// What `tocsin test` reads. Its times count from when the first alert began to fire.
    fn as_test(&self) -> String {
        let at = self.notifications.last().map_or(Timestamp::ZERO, |(at, _)| *at);
        let first = self.alerts.first().map_or(at, |(_, from, ..)| *from);
        let since = |at: Timestamp| format_duration(at.since(first));
        let until = |end: Timestamp| {
            if end <= at { format!(", until: {}", since(end)) } else { String::new() }
        };
        let name = self
            .alerts
            .first()
            .and_then(|(labels, ..)| labels.get("alertname"))
            .unwrap_or_default();
        let not = if is_sent(self.asked) { "" } else { " not" };
        let name = quote(format!("{} is{not} notified of {name}", text(&self.asked["receiver"])));
        let mut lines = vec!["tests:".to_owned(), format!("  - name: {name}")];
        lines.push(format!("    start_timestamp: {}", first.to_rfc3339_millis()));
        lines.push("    alerts:".to_owned());
        for (labels, from, to, fired_for) in &self.alerts {
            let (from, end) = (since(*from), to.map(until).unwrap_or_default());
            let late = (*fired_for >= LATE)
                .then(|| format!(", fired_for: {}", format_duration(*fired_for)));
            let late = late.unwrap_or_default();
            lines.push(format!("      - {{labels: {}, from: {from}{end}{late}}}", written(labels)));
        }
        if !self.silences.is_empty() {
            lines.push("    silences:".to_owned());
        }
        for (matchers, from, to) in &self.silences {
            let matchers: Vec<String> = matchers.iter().map(quote).collect();
            let (from, end) = (since(*from), until(*to));
            lines.push(format!(
                "      - {{matchers: [{}], from: {from}{end}}}",
                matchers.join(", ")
            ));
        }
        lines.push("    expected_notifications:".to_owned());
        let before = lines.len();
        for (at, other) in self.notifications.iter().filter(|(_, other)| is_sent(other)) {
            let [firing, resolved] =
                ["firing", "resolved"].map(|state| self.alerts_of(other, state));
            let line = line(at.since(first), text(&other["receiver"]), &firing, &resolved);
            let line = format!("      - {line}");
            // The integrations of a receiver are notified of the same.
            let is_of_others = firing.is_empty() && resolved.is_empty();
            if !is_of_others && !lines.contains(&line) {
                lines.push(line);
            }
        }
        lines.join("\n") + if lines.len() == before { " []\n" } else { "\n" }
    }
}

/// Otherwise it is a decision not to notify.
fn is_sent(notification: &Value) -> bool {
    notification["integration"] != ""
}

fn time(value: &Value) -> Option<Timestamp> {
    Timestamp::parse(value.as_str()?).ok()
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_says_that_an_alert_came_late() {
        let at = "2026-01-01T00:00:10Z";
        let answer = json!({
            "alerts": [{ "labels": { "alertname": "A" }, "startsAt": "2026-01-01T00:00:00Z", "from": at }],
            "notifications": [{ "at": at, "receiver": "a", "integration": "webhook[0]", "firing": [0] }],
        });
        let test = Story::read(&answer).unwrap().as_test();
        assert!(test.contains(r#"{labels: {alertname: "A"}, from: 0s, fired_for: 10s}"#), "{test}");
    }
}
