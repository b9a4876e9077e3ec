//! The result of a script: the notifications of each group and the API's responses.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::script::rfc3339;
use crate::harness::Sink;

/// JSON fields that Alertmanager 0.34 added. The recordings are of 0.33.
const NEW_FIELDS: [&str; 2] = ["notification_reason", "routeLabels"];
/// The request headers that are compared.
const HEADERS: [&str; 3] = ["content-type", "authorization", "x-team"];

/// One line of a transcript.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum Entry {
    /// A notification that the sink accepted.
    Notification { path: String, headers: BTreeMap<String, String>, body: Value },
    /// The response to a `get` or `request` command.
    Response { request: String, status: u16, body: Value },
}

/// The notifications, sorted by path and group key and in order of arrival within a group; then the
/// responses.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Transcript(pub(super) Vec<Entry>);

impl Transcript {
    /// `given_times` are the script's own times. They are the only ones that are the same in every
    /// run.
    pub(super) fn new(
        sink: &Sink,
        responses: Vec<Entry>,
        given_times: &BTreeMap<String, String>,
    ) -> Self {
        let mut accepted = sink.received();
        accepted.retain(|request| request.accepted);
        accepted.sort_by_key(|request| (request.path.clone(), group_key(&request.body).to_owned()));
        let notifications = accepted.into_iter().map(|mut request| {
            request.headers.retain(|name, _| HEADERS.contains(&name.as_str()));
            Entry::Notification { path: request.path, headers: request.headers, body: request.body }
        });
        let mut entries: Vec<Entry> = notifications.chain(responses).collect();
        for Entry::Notification { body, .. } | Entry::Response { body, .. } in &mut entries {
            normalise(body, given_times);
        }
        Self(entries)
    }

    /// A line for each path and group, and below it a line for each notification: the label values
    /// of its alerts, `!` after a resolved one, `+N` for truncated alerts. Then a line for each
    /// response.
    pub(super) fn summary(&self) -> String {
        let mut text = String::new();
        let mut group = None;
        for entry in &self.0 {
            let line = match entry {
                Entry::Notification { path, body, .. } => {
                    let key = group_key(body);
                    if group.replace((path, key)) != Some((path, key)) {
                        writeln!(text, "{path} {key}").expect("a string");
                    }
                    let alerts: Vec<String> =
                        list(&body["alerts"]).iter().map(shown_alert).collect();
                    match body["truncatedAlerts"].as_u64() {
                        Some(0) | None => format!("  {}", alerts.join(" ")),
                        Some(count) => format!("  {} +{count}", alerts.join(" ")),
                    }
                }
                Entry::Response { request, status, body: Value::Array(items) } => {
                    let items: Vec<String> = items.iter().map(shown_item).collect();
                    format!("{request}: {status} {}", items.join(" "))
                }
                Entry::Response { request, status, body } => format!("{request}: {status} {body}"),
            };
            writeln!(text, "{}", line.trim_end()).expect("a string");
        }
        text
    }

    /// Fails unless the summary is `expected`.
    pub(super) fn check_summary(&self, expected: &str) -> Result<(), String> {
        let summary = self.summary();
        if summary == expected {
            Ok(())
        } else {
            Err(format!("got:\n{summary}expected:\n{expected}"))
        }
    }

    /// Fails with the first entry that differs from the recording.
    pub(super) fn check_against(&self, recording: &Self) -> Result<(), String> {
        self.check_summary(&recording.summary())?;
        let json = |entry| serde_json::to_string(entry).expect("JSON");
        match self.0.iter().zip(&recording.0).find(|(got, recorded)| got != recorded) {
            Some((got, recorded)) => {
                Err(format!("got:\n{}\nrecorded:\n{}\n", json(got), json(recorded)))
            }
            None => Ok(()),
        }
    }
}

fn group_key(notification: &Value) -> &str {
    notification["groupKey"].as_str().unwrap_or_default()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn values(labels: &Value) -> String {
    let values = labels.as_object().into_iter().flatten().filter_map(|(_, value)| value.as_str());
    values.collect::<Vec<_>>().join("/").replace('\n', "\\n")
}

fn shown_alert(alert: &Value) -> String {
    format!("{}{}", values(&alert["labels"]), if alert["status"] == "resolved" { "!" } else { "" })
}

fn shown_item(item: &Value) -> String {
    let inner: Vec<String> =
        list(&item["alerts"]).iter().map(|alert| values(&alert["labels"])).collect();
    match item {
        _ if item["comment"].is_string() => {
            format!("{}={}", item["comment"].as_str().unwrap_or_default(), item["status"]["state"])
        }
        _ if item["alerts"].is_array() => format!("[{}]", inner.join(" ")),
        _ if item["status"]["state"].is_string() => {
            format!(
                "{}={}",
                values(&item["labels"]),
                item["status"]["state"].as_str().unwrap_or_default()
            )
        }
        _ => item.to_string(),
    }
}

/// Replaces what differs between runs (times and silence ids), and removes [`NEW_FIELDS`].
fn normalise(value: &mut Value, given_times: &BTreeMap<String, String>) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| normalise(item, given_times)),
        Value::Object(fields) => {
            fields.retain(|name, _| !NEW_FIELDS.contains(&name.as_str()));
            for (name, field) in fields {
                match name.as_str() {
                    "silencedBy" => *field = list(field).len().into(),
                    "id" | "silenceID" => *field = "an id".into(),
                    _ => normalise(field, given_times),
                }
            }
        }
        Value::String(text) => {
            if let Some(time) =
                text.parse::<jiff::Timestamp>().ok().filter(|time| time.as_second() > 0)
            {
                *text = given_times.get(&rfc3339(time)).map_or("a time", String::as_str).to_owned();
            }
        }
        _ => {}
    }
}
