//! `tocsin explain`: whether an alert paged, and why. The server builds and words its record, and this
//! lays it out.

use std::collections::BTreeMap;
use std::process::ExitCode;

use clap::Args;
use http::StatusCode;
use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::connection::Connection;
use super::selector::selector;
use super::terminal::Screen;
use super::time::{format_local, parse_time, zone};
use crate::model::{Answer, LabelMap, printable, printable_line, truncate_for_display};
use crate::views::explain::is_internal_label;
use crate::views::explain::response::{Explanation, NoAlert, Position, Summary};

/// How many other matching alerts are listed without `--verbose`.
const MAX_MATCHES: usize = 20;
const MAX_FIRINGS: usize = 10;

/// Explain whether an alert was notified, and why.
///
/// Exit codes: 0 notified; 1 not notified, or MISSED even if a chat was notified; 2 error;
/// 3 unknown, for example because the Alertmanagers decide.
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
    /// Explain the firing of this time: 03:12, -3h or 2026-12-17T03:12:00Z. Default: the latest.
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
        let json = format!("{response}\n");
        let (text, verdict) = if status == StatusCode::NOT_FOUND {
            let NoAlert { verdict, .. } = self.connection.decode(response)?;
            let details = verdict.details.iter().map(|detail| format!("  {detail}"));
            (join(&[vec![first_line(&verdict)], details.collect()]), verdict)
        } else {
            let response: Explanation = self.connection.decode(response)?;
            (render(&response, self.verbose), response.verdict.summary)
        };
        let shown = if self.json { json } else { Screen::stdout().fit(&text) };
        print!("{}", printable(&shown));
        Ok(ExitCode::from(verdict.exit_code()))
    }
}

/// The firing's answer. An alert that has not fired has none.
fn headline(verdict: &Summary) -> String {
    match &verdict.answer {
        Some(answer) => answer.headline(),
        None if verdict.resolve_only => "NOTHING FIRED".to_owned(),
        None => verdict.label.clone(),
    }
}

fn first_line(verdict: &Summary) -> String {
    format!("{}   {}", headline(verdict), verdict.summary)
}

fn render(response: &Explanation, verbose: bool) -> String {
    let first = tally(response, verbose).into_iter().chain([first_line(&response.verdict.summary)]);
    join(&[
        first.collect(),
        paths(response),
        facts(response, verbose),
        timeline(response),
        earlier(response),
        matches(response, verbose),
    ])
}

fn paths(response: &Explanation) -> Vec<String> {
    let lines = response.paths.iter().map(|path| {
        let next =
            path.next.iter().map(|it| format!(" Next, at {}: {}.", format_local(&it.at), it.text));
        format!("  {:<14}{}{}", path.name, path.text, String::from_iter(next))
    });
    lines.collect()
}

fn join(sections: &[Vec<String>]) -> String {
    let sections = sections.iter().filter(|lines| !lines.is_empty());
    let sections =
        sections.map(|lines| lines.iter().map(|line| printable_line(line) + "\n").collect());
    sections.collect::<Vec<String>>().join("\n")
}

fn facts(response: &Explanation, verbose: bool) -> Vec<String> {
    let Explanation { alert, verdict, routes, .. } = response;
    let state = if verdict.timed_out { "timed out" } else { &alert.state };
    let needs_backup = alert.stranded && alert.state == "firing";
    let stranded = if needs_backup { ", needs the backup" } else { "" };

    let mut shown = alert.labels.clone();
    shown.retain(|name, _| !is_internal_label(name));
    let mut facts = vec![("alert", format!("{} {state}{stranded}", labels(&shown)))];
    let about = ["summary", "description"].map(|name| alert.annotations.get(name));
    let about = about.into_iter().flatten().filter(|text| !text.is_empty());
    let about = about.map(|text| truncate_for_display(text).into_owned());
    facts.extend(about.map(|text| ("about", text)));

    let rules = verdict.rules.as_deref().filter(|rules| rules.len() > 1);
    for rule in rules.unwrap_or_else(|| std::slice::from_ref(&verdict.rule)) {
        let Position { file, line, .. } = &rule.position;
        // A route has its own line.
        if let Some(name) = &rule.decided_by
            && routes.iter().all(|it| (&it.position.file, &it.position.line) != (file, line))
        {
            facts.push(("decided by", with_position(name, &rule.position)));
        }
    }
    facts.extend(verdict.until.iter().flatten().map(|until| ("until", format_local(until))));

    let steps = |path: &[String], receiver| format!("{} → receiver {receiver}", path.join(" → "));
    for route in &response.alertmanager_routes {
        facts.push(("route", steps(&route.path, &route.receiver) + " (in Alertmanager)"));
    }
    let shows_backup = verbose || alert.stranded || verdict.backup == Some(true);
    for route in routes.iter().filter(|route| shows_backup || !route.backup) {
        let place = if route.backup { " (for the backup)" } else { "" };
        let line = steps(&route.path, &route.receiver) + place;
        facts.push(("route", with_position(&line, &route.position)));
    }

    for rule in response.unmatched.iter().flatten() {
        let line = format!("{}: {}", rule.kind, rule.why);
        facts.push(("no match", with_position(&line, &rule.position)));
    }
    facts.extend(response.notes.iter().map(|note| ("note", note.clone())));

    facts.iter().map(|(name, value)| format!("  {name:<11}{value}")).collect()
}

/// Counts the answers if several alerts match, so that one does not pass for all.
fn tally(response: &Explanation, verbose: bool) -> Option<String> {
    if response.others == 0 {
        return None;
    }
    let all = response.others.saturating_add(1);
    let others = response.matches.iter().filter_map(|other| other.verdict.as_ref());
    let mut counts = BTreeMap::new();
    for label in others.chain([&response.verdict.summary]).map(headline) {
        *counts.entry(label).or_insert(0) += 1;
    }
    let rest = all.saturating_sub(counts.values().sum());
    // With `--verbose`, the server checks every match that it lists.
    let remedy =
        if !verbose && response.matches.len() == response.others { "-v" } else { "labels" };
    let mut counts = Vec::from_iter(counts.iter().map(|(label, count)| format!("{count} {label}")));
    if rest > 0 {
        counts.push(format!("{rest} not checked (add {remedy})"));
    }
    Some(format!("{all} alerts match: {}. One of them:", counts.join(", ")))
}

fn timeline(response: &Explanation) -> Vec<String> {
    let lines = response.events.iter().rev().map(|event| {
        let line = format!("{:<31}  {}", event.text, event.detail);
        format!("  {}  {}", format_local(&event.at), with_position(&line, &event.position))
    });
    lines.chain([format!("  (times in {})", zone())]).collect()
}

/// Lists the earlier firings whose pages are known.
fn earlier(response: &Explanation) -> Vec<String> {
    let known = || response.firings.iter().filter_map(|firing| Some((firing, firing.pages?)));
    let lines = known().take(MAX_FIRINGS).map(|(firing, pages)| {
        let receivers = firing.receivers.join(", ");
        let [to, first] = [&firing.to, &firing.first_page_at]
            .map(|at| format_local(at.as_deref().unwrap_or_default()));
        let answer = firing.answer.as_ref().map(Answer::headline).unwrap_or_default();
        let pages = match pages {
            0 => answer,
            1 => format!("{answer}: {receivers} at {first}"),
            count => format!("{answer}: {receivers} {count} times, first at {first}"),
        };
        let end = if firing.timed_out { "; timed out" } else { "" };
        format!("  {} to {to}  {pages}{end}", format_local(&firing.from))
    });
    let (title, count) = ("Earlier firings. Explain one with --at:".to_owned(), known().count());
    let more = count.checked_sub(MAX_FIRINGS + 1).map(|more| format!("  and {} more", more + 1));
    (count > 0).then_some(title).into_iter().chain(lines).chain(more).collect()
}

fn matches(response: &Explanation, verbose: bool) -> Vec<String> {
    let count = response.others;
    let mut lines = vec![match count {
        0 => return Vec::new(),
        1 => "1 other alert matches. Add its differing labels to explain it:".to_owned(),
        _ => format!("{count} other alerts match. Add the differing labels to explain one:"),
    }];
    let limit = if verbose { usize::MAX } else { MAX_MATCHES };
    let own = &response.alert.labels;
    lines.extend(response.matches.iter().take(limit).map(|other| {
        let mut differing = other.labels.clone();
        for name in own.keys() {
            differing.entry(name.clone()).or_default();
        }
        differing.retain(|name, value| name == "alertname" || own.get(name) != Some(value));
        let state = if other.firing { "firing" } else { "resolved" };
        let verdict = other.verdict.as_ref().map(headline);
        let verdict = verdict.map(|label| format!("{label:<12}  ")).unwrap_or_default();
        format!("  {}  {state:<8}  {verdict}{}", format_local(&other.starts_at), labels(&differing))
    }));
    let unlisted = count.saturating_sub(lines.len() - 1);
    lines.extend((unlisted > 0).then(|| format!("  and {unlisted} more")));
    lines
}

/// Appends the file and line of the rule, if it has one.
fn with_position(line: &str, position: &Position) -> String {
    match (&position.file, position.line) {
        (Some(file), Some(number)) => format!("{line}   {file}:{number}"),
        _ => line.trim_end().to_owned(),
    }
}

/// Formats labels as `DiskFull{instance="db1",team="db"}`.
pub(super) fn labels(labels: &LabelMap) -> String {
    let pairs = labels.iter().filter(|(name, _)| *name != "alertname");
    let pairs = pairs.map(|(name, value)| format!("{name}={}", serde_json::json!(value)));
    let name = labels.get("alertname").map_or("", String::as_str);
    format!("{name}{{{}}}", Vec::from_iter(pairs).join(","))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn render(response: &Value, verbose: bool) -> String {
        super::render(&serde_json::from_value(response.clone()).unwrap(), verbose)
    }

    #[test]
    fn the_answer_comes_first_and_each_path_has_a_line() {
        let answer =
            json!({ "outcome": "paged", "name": "Paged 6m late", "tone": "green", "reason": "" });
        let next = json!([{ "at": "then", "text": "Notify chat" }]);
        let response = json!({
            "verdict": { "label": "PARTIAL", "summary": "By SMS.", "answer": answer },
            "paths": [
                { "kind": "forwarding", "name": "Forwarding", "text": "Accepted.", "next": [] },
                { "kind": "local", "name": "Local routes", "text": "Waiting.", "next": next },
            ],
        });
        let expected = "PAGED 6m late   By SMS.\n\n  Forwarding    Accepted.\n  \
                        Local routes  Waiting. Next, at then: Notify chat.\n\n";
        assert!(render(&response, false).starts_with(expected), "{}", render(&response, false));
    }

    #[test]
    fn the_exit_code_follows_the_verdict_unless_a_page_was_missed_or_not_due() {
        let codes = |outcome: &str| {
            let answer = json!({ "outcome": outcome, "name": "", "tone": "gray", "reason": "" });
            [(true, true), (false, true), (false, false)].map(|(notified, known)| {
                let verdict = json!({ "notified": notified, "known": known, "answer": answer });
                serde_json::from_value::<Summary>(verdict).unwrap().exit_code()
            })
        };
        assert_eq!(["waiting", "missed", "no_page_due"].map(codes), [[0, 1, 3], [1; 3], [0, 1, 1]]);
        assert_eq!(Summary::default().exit_code(), 3);
    }

    #[test]
    fn a_muted_alert_does_not_need_the_backup() {
        for (state, is_needed) in [("firing", true), ("silenced", false)] {
            let response = json!({ "alert": { "state": state, "stranded": true } });
            assert_eq!(render(&response, false).contains("needs the backup"), is_needed);
        }
    }

    #[test]
    fn each_route_and_each_other_match_has_a_line() {
        let route = |step, receiver| json!({ "path": ["root route", step], "receiver": receiver });
        let other = json!({ "labels": { "alertname": "Disk", "node": "b", "job": "x" }, "startsAt": "then", "firing": true, "verdict": { "label": "MUTED" } });
        let response = json!({
            "alert": { "labels": { "alertname": "Disk", "node": "a", "job": "x", "zone": "1" } },
            "routes": [route("team=\"db\"", "chat"), route("(no matchers)", "log")],
            "verdict": { "label": "FAILED" }, "others": 3, "matches": [other],
        });
        let output = render(&response, false);
        let routes = "  route      root route → team=\"db\" → receiver chat\n  \
                      route      root route → (no matchers) → receiver log\n";
        assert!(output.contains(routes), "{output}");
        assert!(
            output.starts_with(
                "4 alerts match: 1 FAILED, 1 MUTED, 2 not checked (add labels). One of them:\n"
            ),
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
            let output = render(&response, verbose);
            assert!(output.contains(expected), "{output}");
        }
    }

    #[test]
    fn newlines_in_untrusted_text_are_escaped() {
        let response = json!({
            "verdict": { "label": "FAILED", "summary": "team failed: 500: no\nNOTIFIED" },
            "alert": { "labels": { "alertname": "Disk\nFull" }, "state": "firing" },
        });
        let output = render(&response, false);
        assert!(output.starts_with("FAILED   team failed: 500: no NOTIFIED\n\n"), "{output}");
        assert!(output.contains("  alert      Disk Full{} firing\n"), "{output}");
    }
}
