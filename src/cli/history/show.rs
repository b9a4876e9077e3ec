//! `tocsin history show`: prints one notification with its alerts, or as a case for `tocsin test`.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use http::StatusCode;
use serde_json::{Value, json};

use super::text;
use crate::cli::connection::Connection;
use crate::cli::explain;
use crate::cli::test::{format_labels, format_notification};
use crate::cli::time::format_local;
use crate::model::{LabelSet, Timestamp, format_duration, printable, printable_line, quote};

/// An alert that arrives this long after its `startsAt` may skip part of `group_wait`.
const MIN_LATE_ARRIVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(super) struct Show {
    #[command(flatten)]
    connection: Connection,
    /// The notification's ID, as listed by `tocsin history`.
    #[arg(value_name = "ID")]
    id: i64,
    /// Print a case for `tocsin test` that reproduces the notification.
    #[arg(long)]
    as_test: bool,
}

impl Show {
    pub(super) fn run(&self) -> anyhow::Result<ExitCode> {
        let (status, response) =
            self.connection.get(&format!("/api/v1/history/{}", self.id), &[])?;
        if status != StatusCode::OK {
            bail!(
                "{} returned {status}: {}",
                self.connection.display_url(),
                text(&response["error"])
            );
        }
        let report = NotificationReport::read(&response).context(
            "unexpected response format; check that the server runs the same tocsin version",
        )?;
        print!(
            "{}",
            if self.as_test { printable(&report.as_test()).into_owned() } else { report.render() }
        );
        Ok(ExitCode::SUCCESS)
    }
}

/// A notification with the history of its alerts.
struct NotificationReport<'a> {
    requested: &'a Value,
    /// Every notification since the first alert fired.
    notifications: Vec<(Timestamp, &'a Value)>,
    /// Each alert's labels, arrival, end, and how long it had been firing on arrival. Oldest first.
    alerts: Vec<(LabelSet, Timestamp, Option<Timestamp>, Duration)>,
    /// The matchers, start and end of each silence that muted one of the alerts.
    silences: Vec<(Vec<&'a str>, Timestamp, Timestamp)>,
}

impl<'a> NotificationReport<'a> {
    /// Parses the response of `GET /api/v1/history/{id}`.
    fn read(response: &'a Value) -> Option<Self> {
        let notifications: Option<Vec<_>> = list(&response["notifications"])
            .map(|notification| Some((time(&notification["at"])?, notification)))
            .collect();
        let alerts = list(&response["alerts"]).map(|alert| {
            let labels =
                alert["labels"].as_object()?.iter().map(|(name, value)| (name, text(value)));
            let from = time(&alert["from"])?;
            let fired_for = from.since(time(&alert["startsAt"]).unwrap_or(from));
            Some((labels.collect(), from, time(&alert["to"]), fired_for))
        });
        let silences = list(&response["silences"]).map(|silence| {
            let matchers = list(&silence["matchers"]).map(text).collect();
            Some((matchers, time(&silence["from"])?, time(&silence["to"])?))
        });
        let alerts = alerts.collect::<Option<_>>()?;
        let silences = silences.collect::<Option<_>>()?;
        let notifications = notifications?;
        Some(Self { requested: notifications.last()?.1, notifications, alerts, silences })
    }

    /// Renders one line for the notification and one for each alert.
    fn render(&self) -> String {
        let [at, receiver, integration, why, reason] =
            ["at", "receiver", "integration", "why", "reason"]
                .map(|name| text(&self.requested[name]));
        let what = if is_sent(self.requested) {
            format!("/{integration}  {why}")
        } else {
            "  not notified".to_owned()
        };
        let mut lines = vec![format!("{}  {receiver}{what}: {reason}", format_local(at))];
        for state in ["firing", "resolved"] {
            for labels in self.alerts_of(self.requested, state) {
                lines.push(format!("  {state:<8}  {}", explain::labels(&json!(labels))));
            }
        }
        lines.iter().map(|line| printable_line(line) + "\n").collect()
    }

    /// The alerts that are `firing` or `resolved` in a notification.
    fn alerts_of(&self, notification: &Value, state: &str) -> Vec<LabelSet> {
        let indexes =
            list(&notification[state]).filter_map(|index| usize::try_from(index.as_u64()?).ok());
        indexes.filter_map(|index| Some(self.alerts.get(index)?.0.clone())).collect()
    }

    /// Renders a test file for `tocsin test`. Its times are relative to the first alert.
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
        let not = if is_sent(self.requested) { "" } else { " not" };
        let name =
            quote(format!("{} is{not} notified of {name}", text(&self.requested["receiver"])));
        let mut lines = vec!["tests:".to_owned(), format!("  - name: {name}")];
        lines.push(format!("    start_timestamp: {}", first.to_rfc3339_millis()));
        lines.push("    alerts:".to_owned());
        for (labels, from, to, fired_for) in &self.alerts {
            let from = since(*from);
            let end = to.map(until).unwrap_or_default();
            let late = (*fired_for >= MIN_LATE_ARRIVAL)
                .then(|| format!(", fired_for: {}", format_duration(*fired_for)));
            let late = late.unwrap_or_default();
            lines.push(format!(
                "      - {{labels: {}, from: {from}{end}{late}}}",
                format_labels(labels)
            ));
        }
        if !self.silences.is_empty() {
            lines.push("    silences:".to_owned());
        }
        for (matchers, from, to) in &self.silences {
            let matchers: Vec<String> = matchers.iter().map(quote).collect();
            let from = since(*from);
            let end = until(*to);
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
            let line =
                format_notification(at.since(first), text(&other["receiver"]), &firing, &resolved);
            let line = format!("      - {line}");
            // A receiver's integrations all get the same notification, so list it once.
            let is_of_others = firing.is_empty() && resolved.is_empty();
            if !is_of_others && !lines.contains(&line) {
                lines.push(line);
            }
        }
        lines.join("\n") + if lines.len() == before { " []\n" } else { "\n" }
    }
}

/// Returns false for a recorded decision not to notify.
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
    fn a_late_alert_gets_fired_for() {
        let at = "2026-01-01T00:00:10Z";
        let response = json!({
            "alerts": [{ "labels": { "alertname": "A" }, "startsAt": "2026-01-01T00:00:00Z", "from": at }],
            "notifications": [{ "at": at, "receiver": "a", "integration": "webhook[0]", "firing": [0] }],
        });
        let test = NotificationReport::read(&response).unwrap().as_test();
        assert!(test.contains(r#"{labels: {alertname: "A"}, from: 0s, fired_for: 10s}"#), "{test}");
    }
}
