//! `tocsin explain`: whether an alert was notified, and why. The server decides and words the
//! verdict; this lays it out.

use std::collections::BTreeMap;
use std::process::ExitCode;

use clap::Args;
use http::StatusCode;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use super::connection::Connection;
use super::selector::selector;
use super::time::{format_local, parse_time, zone};
use crate::model::{printable, printable_line, truncate_for_display};

/// How many other matching alerts are listed without `--verbose`.
const MAX_MATCHES: usize = 20;
const MAX_FIRINGS: usize = 10;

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
        query.extend(TimeZone::system().iana_name().map(|name| ("tz", name.to_owned())));
        let (status, response) = self.connection.get("/api/v1/explain", &query)?;
        if status != StatusCode::NOT_FOUND {
            self.connection.check_status(status, &response)?;
        }
        if self.json {
            println!("{}", printable(&response.to_string()));
        } else {
            print!("{}", render(&response, self.at, self.verbose));
        }
        Ok(ExitCode::from(exit_code(&response["verdict"])))
    }
}

fn exit_code(verdict: &Value) -> u8 {
    match (verdict["notified"].as_bool(), verdict["known"].as_bool()) {
        (Some(true), _) => 0,
        (_, Some(true)) => 1,
        _ => 3,
    }
}

/// The firing's outcome, where it has one.
fn headline(verdict: &Value) -> Option<String> {
    let name = verdict["pageOutcome"].as_str().or_else(|| verdict["label"].as_str())?;
    Some(name.replace('_', " ").to_uppercase())
}

fn render(response: &Value, at: Option<Timestamp>, verbose: bool) -> String {
    let verdict = &response["verdict"];
    // An older server sends no label and no summary.
    let label = headline(verdict)
        .unwrap_or_else(|| verdict["answer"].as_str().unwrap_or("unknown").to_owned());
    let texts = [&verdict["summary"], &verdict["text"], &response["error"]];
    let summary = texts.into_iter().find_map(Value::as_str).unwrap_or_default();
    let mut sections = vec![
        tally(response, verbose)
            .into_iter()
            .chain([format!("{}   {summary}", label.to_uppercase())])
            .collect(),
        list(&verdict["details"]).map(|detail| format!("  {}", text(detail))).collect(),
    ];
    if response["alert"].is_object() {
        sections.extend([
            facts(response, at),
            timeline(response),
            earlier(response),
            matches(response, verbose),
        ]);
    }
    let sections = sections.iter().filter(|lines| !lines.is_empty());
    let sections =
        sections.map(|lines| lines.iter().map(|line| printable_line(line) + "\n").collect());
    sections.collect::<Vec<String>>().join("\n")
}

fn facts(response: &Value, at: Option<Timestamp>) -> Vec<String> {
    let (alert, verdict) = (&response["alert"], &response["verdict"]);
    let state = if verdict["timedOut"] == true { "timed out" } else { text(&alert["state"]) };
    let stranded = if alert["stranded"] == true { ", needs the backup" } else { "" };
    let mut facts = vec![("alert", format!("{} {state}{stranded}", labels(&alert["labels"])))];
    let about = ["summary", "description"].map(|name| alert["annotations"][name].as_str());
    let about = about.into_iter().flatten().map(|text| truncate_for_display(text).into_owned());
    facts.extend(about.map(|text| ("about", text)));
    facts.extend(at.map(|at| ("as of", format_local(&at.to_string()))));
    // A route has its own line.
    let is_listed = |rule: &Value| {
        list(&response["routes"])
            .any(|it| [&it["file"], &it["line"]] == [&rule["file"], &rule["line"]])
    };
    let rules =
        if list(&verdict["rules"]).count() > 1 { &verdict["rules"] } else { &json!([verdict]) };
    for rule in list(rules).filter(|rule| rule["decidedBy"].is_string() && !is_listed(rule)) {
        facts.push(("decided by", with_position(text(&rule["decidedBy"]), rule)));
    }
    facts.extend(verdict["until"].as_str().map(|until| ("until", format_local(until))));
    let upstream = list(&response["alertmanagerRoutes"]).map(|route| (route, " (in Alertmanager)"));
    for (route, place) in upstream.chain(list(&response["routes"]).map(|route| (route, ""))) {
        let steps: Vec<&str> = list(&route["path"]).map(text).collect();
        let only = if route["fallback"] == true { " (for the backup)" } else { place };
        let line = format!("{} → receiver {}{only}", steps.join(" → "), text(&route["receiver"]));
        facts.push(("route", with_position(&line, route)));
    }
    for rule in list(&response["unmatched"]) {
        let line = format!("{}: {}", text(&rule["kind"]), text(&rule["why"]));
        facts.push(("no match", with_position(&line, rule)));
    }
    for next in list(&response["next"]) {
        facts.push((
            "next",
            format!("{}  {}", format_local(text(&next["at"])), text(&next["text"])),
        ));
    }
    // The verdict may include a note, with another first letter.
    let is_new = |note: &&str| !text(&verdict["text"]).contains(note.get(1..).unwrap_or(note));
    facts.extend(
        list(&response["notes"]).map(text).filter(is_new).map(|note| ("note", note.to_owned())),
    );
    facts.iter().map(|(name, value)| format!("  {name:<11}{value}")).collect()
}

/// Counts the verdicts if several alerts match, so that one does not pass for all.
fn tally(response: &Value, verbose: bool) -> Option<String> {
    let all = 1 + response["others"].as_u64().filter(|others| *others > 0)?;
    let listed = || list(&response["matches"]).chain([response]);
    let mut counts = BTreeMap::new();
    for label in listed().filter_map(|one| headline(&one["verdict"])) {
        *counts.entry(label).or_insert(0) += 1;
    }
    let rest = all.saturating_sub(counts.values().sum());
    // With `--verbose`, the server checks every match that it lists.
    let remedy = if !verbose && listed().count() as u64 == all { "-v" } else { "labels" };
    let mut counts = Vec::from_iter(counts.iter().map(|(label, count)| format!("{count} {label}")));
    if rest > 0 {
        counts.push(format!("{rest} not checked (add {remedy})"));
    }
    Some(format!("{all} alerts match: {}. One of them:", counts.join(", ")))
}

fn timeline(response: &Value) -> Vec<String> {
    let events = list(&response["events"]).rev().map(|event| {
        let line = format!("{:<31}  {}", text(&event["text"]), text(&event["detail"]));
        format!("  {}  {}", format_local(text(&event["at"])), with_position(&line, event))
    });
    events.chain([format!("  (times in {})", zone())]).collect()
}

/// Lists the earlier firings whose pages are known.
fn earlier(response: &Value) -> Vec<String> {
    let known = || list(&response["firings"]).filter(|firing| firing["pages"].is_u64());
    let lines = known().take(MAX_FIRINGS).map(|firing| {
        let receivers = list(&firing["receivers"]).map(text).collect::<Vec<_>>().join(", ");
        let first = format_local(text(&firing["firstPageAt"]));
        let pages = match firing["pages"].as_u64().unwrap_or_default() {
            _ if let Some(outcome) = headline(firing) => outcome,
            0 => "no new page recorded".to_owned(),
            1 => format!("paged {receivers} at {first}"),
            count => format!("paged {receivers} {count} times, first at {first}"),
        };
        let [from, to] = ["from", "to"].map(|key| format_local(text(&firing[key])));
        let end = if firing["timedOut"] == true { "; timed out" } else { "" };
        format!("  {from} to {to}  {pages}{end}")
    });
    let (title, count) = ("Earlier firings. Explain one with --at:".to_owned(), known().count());
    let more = count.checked_sub(MAX_FIRINGS + 1).map(|more| format!("  and {} more", more + 1));
    (count > 0).then_some(title).into_iter().chain(lines).chain(more).collect()
}

fn matches(response: &Value, verbose: bool) -> Vec<String> {
    let count = response["others"].as_u64().unwrap_or_default() as usize;
    let mut lines = vec![match count {
        0 => return Vec::new(),
        1 => "1 other alert matches. Add its differing labels to explain it:".to_owned(),
        _ => format!("{count} other alerts match. Add the differing labels to explain one:"),
    }];
    let limit = if verbose { usize::MAX } else { MAX_MATCHES };
    let own = &response["alert"]["labels"];
    lines.extend(list(&response["matches"]).take(limit).map(|other| {
        let mut differing = other["labels"].as_object().cloned().unwrap_or_default();
        for name in own.as_object().into_iter().flat_map(|own| own.keys()) {
            differing.entry(name).or_insert(json!(""));
        }
        differing.retain(|name, value| name == "alertname" || own[name] != *value);
        let state = if other["firing"] == true { "firing" } else { "resolved" };
        let verdict = headline(&other["verdict"]).map(|label| format!("{label:<12}  "));
        format!(
            "  {}  {state:<8}  {}{}",
            format_local(text(&other["startsAt"])),
            verdict.unwrap_or_default(),
            labels(&differing.into())
        )
    }));
    let unlisted = count.saturating_sub(lines.len() - 1);
    lines.extend((unlisted > 0).then(|| format!("  and {unlisted} more")));
    lines
}

/// Appends the file and line of the rule, if it has one.
fn with_position(line: &str, rule: &Value) -> String {
    match (rule["file"].as_str(), rule["line"].as_u64()) {
        (Some(file), Some(number)) => format!("{line}   {file}:{number}"),
        _ => line.trim_end().to_owned(),
    }
}

/// Formats labels as `DiskFull{instance="db1",team="db"}`.
pub(super) fn labels(labels: &Value) -> String {
    let pairs = labels.as_object().into_iter().flatten().filter(|(name, _)| *name != "alertname");
    let pairs: Vec<String> = pairs.map(|(name, value)| format!("{name}={value}")).collect();
    format!("{}{{{}}}", text(&labels["alertname"]), pairs.join(","))
}

/// Formats `team/webhook[0]`, or only the receiver if there is no integration.
pub(super) fn target(row: &Value) -> String {
    match ["receiver", "integration"].map(|field| text(&row[field])) {
        [receiver, ""] => receiver.to_owned(),
        parts => parts.join("/"),
    }
}

pub(super) fn list(value: &Value) -> impl DoubleEndedIterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exit_code_follows_notified_and_known() {
        let code = |notified, known| exit_code(&json!({ "notified": notified, "known": known }));
        assert_eq!([code(true, true), code(false, true), code(false, false)], [0, 1, 3]);
        assert_eq!(exit_code(&Value::Null), 3);
    }

    #[test]
    fn each_route_and_each_other_match_has_a_line() {
        let route = |step, receiver| json!({ "path": ["root route", step], "receiver": receiver });
        let other = json!({ "labels": { "alertname": "Disk", "node": "b", "job": "x" }, "startsAt": "then", "firing": true, "verdict": { "label": "MUTED" } });
        let response = json!({
            "alert": { "labels": { "alertname": "Disk", "node": "a", "job": "x", "zone": "1" } },
            "routes": [route("team=\"db\"", "chat"), route("(no matchers)", "log")],
            "others": 3, "matches": [other],
        });
        let output = render(&response, None, false);
        let routes = "  route      root route → team=\"db\" → receiver chat\n  \
                      route      root route → (no matchers) → receiver log\n";
        assert!(output.contains(routes), "{output}");
        assert!(
            output
                .starts_with("4 alerts match: 1 MUTED, 3 not checked (add labels). One of them:\n"),
            "{output}"
        );
        assert!(
            output.ends_with(
                "  then  firing    MUTED         Disk{node=\"b\",zone=\"\"}\n  and 2 more\n"
            ),
            "{output}"
        );
    }

    #[test]
    fn verbose_is_suggested_only_if_it_checks_all_matches() {
        for (others, verbose, expected) in [
            (1, false, "1 not checked (add -v)"),
            (1, true, "1 not checked (add labels)"),
            (200, false, "200 not checked (add labels)"),
            (200, true, "200 not checked (add labels)"),
        ] {
            let response =
                json!({ "verdict": { "label": "MUTED" }, "others": others, "matches": [{}] });
            let output = render(&response, None, verbose);
            assert!(output.contains(expected), "{output}");
        }
    }

    #[test]
    fn newlines_in_untrusted_text_are_escaped() {
        let response = json!({
            "verdict": { "label": "FAILED", "text": "team failed: 500: no\nNOTIFIED" },
            "alert": { "labels": { "alertname": "Disk\nFull" }, "state": "firing" },
        });
        let output = render(&response, None, false);
        assert!(output.starts_with("FAILED   team failed: 500: no\\u000aNOTIFIED\n\n"), "{output}");
        assert!(output.contains("  alert      Disk\\u000aFull{} firing\n"), "{output}");
    }
}
