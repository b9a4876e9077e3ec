//! `tocsin explain`: whether an alert was notified, and why.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use http::StatusCode;
use jiff::Timestamp;
use serde_json::Value;

use super::connection::Connection;
use super::selector::selector;
use super::time::{format_local, parse_time, zone};
use crate::model::{printable, printable_line};

/// Explain whether an alert was notified, and why.
///
/// Exit codes: 0 notified; 1 not notified; 2 error; 3 unknown, for example because the
/// Alertmanagers decide.
#[derive(Debug, Args)]
pub(super) struct Explain {
    #[command(flatten)]
    connection: Connection,
    /// The alert: a name, label matchers, or both as in PromQL.
    #[arg(value_name = "ALERT", required = true)]
    matchers: Vec<String>,
    /// Only consider this receiver.
    #[arg(long, value_name = "NAME")]
    receiver: Option<String>,
    /// Explain the state at this time: 03:12, -3h or 2026-12-17T03:12:00Z. Default: now.
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    at: Option<Timestamp>,
    /// Also list the routes and inhibition rules that do not match, each with its first failing
    /// matcher.
    #[arg(short, long)]
    verbose: bool,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

impl Explain {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let mut query = vec![("filter", selector(&self.matchers)?.to_string())];
        query.extend(self.receiver.clone().map(|receiver| ("receiver", receiver)));
        query.extend(self.at.map(|at| ("at", at.to_string())));
        query.extend(self.verbose.then(|| ("verbose", "true".to_owned())));
        let (status, response) = self.connection.get("/api/v1/explain", &query)?;
        if status != StatusCode::OK && status != StatusCode::NOT_FOUND {
            bail!(
                "{} returned {status}: {}",
                self.connection.display_url(),
                text(&response["error"])
            );
        }
        if self.json {
            println!("{}", printable(&response.to_string()));
        } else if status == StatusCode::NOT_FOUND {
            let first =
                if response["verdict"]["answer"] == "dropped" { "DROPPED" } else { "UNKNOWN" };
            println!("{first}   {}", printable_line(text(&response["error"])));
        } else {
            print!("{}", render(&response, self.at.is_some()));
        }
        Ok(ExitCode::from(exit_code(&response)))
    }
}

fn exit_code(response: &Value) -> u8 {
    match text(&response["verdict"]["answer"]) {
        _ if response["verdict"]["notified"] == true => 0,
        _ if response["verdict"]["known"] == false => 3,
        "forwarded" | "unknown" | "" => 3,
        _ => 1,
    }
}

/// Renders the verdict, the deciding rule and the timeline. The route is always the current one,
/// even if `is_past`.
fn render(response: &Value, is_past: bool) -> String {
    let verdict = &response["verdict"];
    let first = match text(&verdict["answer"]) {
        "notified" => "NOTIFIED",
        "withheld" => "SHADOW",
        "inhibited" => "INHIBITED",
        "muted" => "MUTED",
        "failed" => "FAILED",
        "pending" => "NOT YET",
        "forwarded" => "FORWARDED",
        "unknown" => "UNKNOWN",
        _ => "NOT NOTIFIED",
    };
    let alert = &response["alert"];
    let mut lines = vec![format!("{first}   {}", text(&verdict["text"])), String::new()];
    let mut fact = |name: &str, value: String| {
        if !value.is_empty() {
            lines.push(format!("  {name:<11}{value}"));
        }
    };
    fact("alert", format!("{} {}", labels(&alert["labels"]), text(&alert["state"])));
    fact("decided by", with_position(text(&verdict["rule"]), verdict));
    if let Some(until) = verdict["until"].as_str() {
        fact("until", format_local(until));
    }
    let route: Vec<&str> = list(&response["route"]).map(text).collect();
    let receivers: Vec<&str> = list(&response["receivers"]).map(text).collect();
    if !receivers.is_empty() {
        let mut then = list(&response["events"]).filter_map(|event| event["receiver"].as_str());
        let now = if then.all(|name| receivers.contains(&name)) { "" } else { ", since a reload" };
        fact(
            if is_past { "route now" } else { "route" },
            format!("{} → {}{now}", route.join(" → "), receivers.join(", ")),
        );
    }
    for note in list(&response["notes"]).map(text) {
        // The verdict may already include the note.
        if !text(&verdict["text"]).contains(note.get(1..).unwrap_or_default()) {
            fact("note", note.to_owned());
        }
    }
    for rule in list(&response["unmatched"]) {
        fact(
            "passes by",
            with_position(&format!("{}: {}", text(&rule["kind"]), text(&rule["why"])), rule),
        );
    }
    for next in list(&response["next"]) {
        fact("next", format!("{}  {}", format_local(text(&next["at"])), text(&next["text"])));
    }
    lines.push(String::new());
    let events: Vec<&Value> = list(&response["events"]).collect();
    for event in events.into_iter().rev() {
        let what = text(&event["text"]);
        let detail = text(&event["detail"]);
        lines.push(format!(
            "  {}  {}",
            format_local(text(&event["at"])),
            with_position(&format!("{what:<32} {detail}"), event)
        ));
    }
    lines.push(format!("  (times in {})", zone()));
    if let Some(others) = response["others"].as_u64().filter(|others| *others > 0) {
        lines.push(String::new());
        let match_too = if others == 1 { "alert matches" } else { "alerts match" };
        lines.push(format!(
            "{others} more {match_too}. Shown first is what fires and nobody knows, then what \
             fires, then the newest."
        ));
    }
    lines.iter().map(|line| printable_line(line) + "\n").collect()
}

/// Appends the file and line of the rule, if it has one.
fn with_position(output: &str, of: &Value) -> String {
    match (of["file"].as_str(), of["line"].as_u64()) {
        (Some(file), Some(line)) => format!("{output}   {file}:{line}"),
        _ => output.trim_end().to_owned(),
    }
}

/// Formats labels as `DiskFull{instance="db1",team="db"}`.
pub(super) fn labels(labels: &Value) -> String {
    let pairs = labels.as_object().into_iter().flatten().filter(|(name, _)| *name != "alertname");
    let pairs: Vec<String> = pairs.map(|(name, value)| format!("{name}={value}")).collect();
    format!("{}{{{}}}", text(&labels["alertname"]), pairs.join(","))
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_unknown_verdict_exits_3() {
        let response = |known| {
            json!({
                "verdict": { "answer": "withheld", "notified": false, "known": known },
                "receivers": ["team"], "route": ["default"], "notes": ["A limit dropped another."],
            })
        };
        assert_eq!([exit_code(&response(true)), exit_code(&response(false))], [1, 3]);
        let output = render(&response(false), true);
        assert!(
            output.contains("  route now  default → team\n  note       A limit dropped another.\n"),
            "{output}"
        );
    }

    #[test]
    fn newlines_in_untrusted_text_are_escaped() {
        let output = render(
            &json!({
                "verdict": { "answer": "failed", "text": "team is failing: 500: no\nNOTIFIED" },
                "alert": { "labels": { "alertname": "Disk\nFull" }, "state": "firing" },
            }),
            false,
        );
        assert!(
            output.starts_with("FAILED   team is failing: 500: no\\u000aNOTIFIED\n\n"),
            "{output}"
        );
        assert!(output.contains("  alert      Disk\\u000aFull{} firing\n"), "{output}");
    }
}
