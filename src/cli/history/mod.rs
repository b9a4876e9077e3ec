//! `tocsin history`: lists past notifications and their results.

mod as_test;
mod entry;
pub(super) mod json;
mod names;
mod show;

use std::collections::HashSet;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use serde_json::Value;

use self::entry::{is_announcement, short_result, shown_time};
use self::json::{list, text};
use self::names::names;
use crate::cli::connection::Connection;
use crate::cli::hints;
use crate::cli::selector::selector;
use crate::cli::terminal::{self, Screen};
use crate::cli::time::{Since, format_local, parse_since, parse_time, zone};
use crate::history;
use crate::model::{PathFlag, printable, printable_line};

/// How often `--follow` polls.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
/// How far back `--follow` looks. Older events are final.
const FOLLOW_WINDOW: Duration = Duration::from_mins(15);
/// The most events that `--follow` requests per poll.
const MAX_FOLLOW_EVENTS: usize = 1000;

/// List past notifications and their results.
#[derive(Debug, Args)]
#[command(mut_arg("url", |url| url.global(true)),
    mut_arg("http_config", |file| file.global(true)),
    mut_arg("timeout", |timeout| timeout.global(true)))]
pub(super) struct History {
    #[command(flatten)]
    connection: Connection,
    /// Only these alerts: a name, label matchers, or both as in PromQL.
    #[arg(value_name = "ALERT")]
    matchers: Vec<String>,
    /// Start of the period: a time, or a duration before --until.
    #[arg(long, value_name = "TIME", default_value = "1d", value_parser = parse_since,
        allow_hyphen_values = true)]
    since: Since,
    /// End of the period: 03:12, -3h or 2026-12-17T03:12:00Z. Default: now.
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true,
        conflicts_with = "follow")]
    until: Option<jiff::Timestamp>,
    /// Show at most this many of the newest entries.
    #[arg(long, value_name = "N", default_value_t = 100)]
    limit: usize,
    /// Only this receiver.
    #[arg(long, value_name = "NAME")]
    receiver: Option<String>,
    /// Only missed pages, and notifications with a failed attempt, even if a retry succeeded.
    #[arg(long)]
    failed: bool,
    /// Keep printing new entries until Ctrl-C.
    #[arg(short, long, conflicts_with = "json")]
    follow: bool,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Export the whole history as an SQLite file. docs/reference/history.md describes its tables.
    Export(Export),
    /// Show one notification with its alerts, or print it as a case for `tocsin test`.
    Show(show::Show),
}

#[derive(Debug, Args)]
struct Export {
    /// File to create. It must not exist.
    #[arg(value_name = "FILE", value_parser = PathFlag::NonEmpty)]
    file: PathBuf,
    #[command(flatten)]
    connection: Connection,
}

impl Export {
    fn run(&self) -> anyhow::Result<ExitCode> {
        let write_error = || format!("cannot write {}", self.file.display());
        let mut copied = history::ExportWriter::create(&self.file).with_context(write_error)?;
        self.connection.stream("/api/v1/history/copy", |chunk| {
            copied.write_chunk(chunk).with_context(write_error)
        })?;
        copied.finish().with_context(write_error)?;
        // The export has succeeded even if this request for notes fails.
        let now = [("since", jiff::Timestamp::now().to_string()), ("limit", "0".to_owned())];
        if let Ok((_, response)) = self.connection.get("/api/v1/history", &now) {
            print_notes(&response);
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl History {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        match &self.command {
            Some(Command::Export(export)) => return export.run(),
            Some(Command::Show(show)) => return show.run(),
            None => {}
        }

        let matchers = selector(&self.matchers)
            .map_err(|error| hints::selector_error("history", &self.matchers, error))?;
        let mut query = Vec::new();
        if !matchers.is_empty() {
            query.push(("filter", matchers.to_string()));
        }
        query.extend(self.receiver.clone().map(|receiver| ("receiver", receiver)));
        query.extend(self.failed.then(|| ("failures", "true".to_owned())));
        query.extend((!self.json).then(|| ("labels", "true".to_owned())));
        // Events older than the first printed line must not be printed as new later.
        let before = self
            .follow
            .then(|| self.fetch(&query, Since::Ago(FOLLOW_WINDOW), MAX_FOLLOW_EVENTS))
            .transpose()?;
        let response = self.fetch(&query, self.since, self.limit)?;
        let unreached = self.unreached(&query, &response);
        let shown = match (self.json, &unreached) {
            (true, _) => format!("{response}\n"),
            // The total would claim that nothing else has happened.
            (false, Err(_)) => table(&response, Screen::stdout()),
            (false, Ok(line)) => render(&response, self.failed, Screen::stdout()) + line,
        };
        print!("{}", printable(&shown));
        print_notes(&response);
        if let Err(error) = unreached {
            if !self.follow {
                return Err(error);
            }
            eprintln!("tocsin: {}", printable(&format!("{error:#}")));
        } else if !self.json && events(&response).next().is_none() {
            let what = if self.failed { "failure in this period" } else { "entry in this period" };
            let receiver = self.receiver.as_deref().unwrap_or_default();
            hints::note_no_match(what, &matchers, &[("receiver", receiver)]);
            hints::note_subcommand("history", &self.matchers);
        }

        if let Some(before) = before {
            self.follow(&query, events(&before).chain(events(&response)));
        }
        Ok(ExitCode::SUCCESS)
    }

    /// The line that follows the list in `response`, if any. Fails unless both are complete.
    fn unreached(
        &self,
        query: &[(&'static str, String)],
        response: &Value,
    ) -> anyhow::Result<String> {
        if response["incomplete"] == true {
            bail!(
                "the list is incomplete, because too many firings match; shorten the period with --since and --until"
            );
        }
        if !self.failed || self.json || self.receiver.is_some() {
            return Ok(String::new());
        }

        // A failure on one path says nothing about the other, so the report has to join them.
        let end = self.until.unwrap_or_else(jiff::Timestamp::now);
        let mut query = Vec::from_iter(query.iter().filter(|(name, _)| *name == "filter").cloned());
        let since = self.since.start(end).unwrap_or_default().max(jiff::Timestamp::UNIX_EPOCH);
        query.push(("since", since.to_string()));
        query.extend(self.until.map(|until| ("until", until.to_string())));

        let report = self.connection.get_ok("/api/v1/report", &query);
        let report = report.context("cannot tell which alerts reached no one")?;
        let name = |row: &Value| format!("{} ×{}", text(&row["alertname"]), row["firings"]);
        let mut names = Vec::from_iter(list(&report["unreached"]).map(name));
        let more = report["more"]["unreached"].as_u64().filter(|more| *more > 0);
        names.extend(more.map(|more| format!("and {more} more")));
        if names.is_empty() {
            return Ok(String::new());
        }
        let line = printable_line(&format!("Reached no one: {}", names.join(", ")));
        Ok(Screen::stdout().fit(&(line + "\n")))
    }

    fn fetch(
        &self,
        query: &[(&'static str, String)],
        since: Since,
        limit: usize,
    ) -> anyhow::Result<Value> {
        let mut query = query.to_vec();
        let end = self.until.unwrap_or_else(jiff::Timestamp::now);
        query.extend(since.start(end).map(|since| ("since", since.to_string())));
        query.extend(self.until.map(|until| ("at", until.to_string())));
        query.push(("limit", limit.to_string()));
        self.connection.get_ok("/api/v1/history", &query)
    }

    /// Prints each new or changed event. A failed notification changes if a retry succeeds.
    fn follow<'a>(
        &self,
        query: &[(&'static str, String)],
        known: impl Iterator<Item = &'a Value>,
    ) -> ! {
        let mut is_down = false;
        let mut shown: HashSet<String> = known.map(Value::to_string).collect();

        loop {
            std::thread::sleep(FOLLOW_INTERVAL);
            let response = match self.fetch(query, Since::Ago(FOLLOW_WINDOW), MAX_FOLLOW_EVENTS) {
                Ok(response) => response,
                Err(error) => {
                    if !std::mem::replace(&mut is_down, true) {
                        eprintln!("tocsin: {}", printable(&format!("{error:#}")));
                    }
                    continue;
                }
            };
            is_down = false;

            // Only the events of this response are kept, so that the set does not grow forever.
            let mut known = HashSet::new();
            for event in events(&response).filter(|event| event["outcome"] != "pending") {
                let key = event.to_string();
                if !shown.contains(&key) {
                    print!("{}", Screen::stdout().table(&[row(event).into()]).concat());
                }
                known.insert(key);
            }
            shown = known;
        }
    }
}

/// The events of a response, in the order of the times that are shown.
fn events(response: &Value) -> impl Iterator<Item = &Value> {
    let mut events: Vec<&Value> = list(&response["events"]).rev().collect();
    events.sort_by_key(|event| shown_time(event));
    events.into_iter()
}

fn row(event: &Value) -> [String; 6] {
    let outcome = text(&event["outcome"]);
    let cells = [
        if event["id"] == 0 { "-".to_owned() } else { event["id"].to_string() },
        format_local(shown_time(event)),
        targets(event),
        names(event),
        match text(&event["why"]) {
            "" => outcome_name(outcome),
            why if event["matchesResolved"] == true => {
                format!("{why}; the matching alerts only as resolved")
            }
            "first notification" | "new alerts added" if is_announcement(event) => {
                "acknowledged".to_owned()
            }
            history::RECEIVER_TEST if outcome == "resolved" => "receiver test resolved".to_owned(),
            why if event["fallback"] == true => format!("{why} (backup)"),
            why => why.to_owned(),
        },
        short_result(event),
    ];
    cells.map(|cell| printable_line(&cell))
}

/// Names the receivers. Names their integrations instead if the result may hold for only some of
/// them, or if the total counts several.
fn targets(event: &Value) -> String {
    let [receivers, integrations] =
        ["receivers", "integrations"].map(|field| Vec::from_iter(list(&event[field]).map(text)));
    let had_trouble = event["outcome"] == "failed"
        || event["lastError"].is_string()
        || list(&event["warnings"]).next().is_some();
    let is_per_integration =
        event["alertmanager"].is_string() || event["why"] == history::RECEIVER_TEST;
    let is_needed = had_trouble || is_per_integration || integrations.len() > receivers.len();
    if is_needed && !integrations.is_empty() { integrations } else { receivers }.join(", ")
}

/// Turns `alertmanager_notified` into `notified by Alertmanager`.
fn outcome_name(outcome: &str) -> String {
    match outcome.strip_prefix("alertmanager_") {
        Some(sent @ ("notified" | "resolved")) => format!("{sent} by Alertmanager"),
        Some("excluded") => "overdue at Alertmanager (not a pager)".to_owned(),
        Some(state) => format!("{} at Alertmanager", state.replace('_', " ")),
        None => outcome.replace('_', " "),
    }
}

/// Prints the notes about gaps in the history. They go to standard error, because programs parse
/// the list.
fn print_notes(response: &Value) {
    for note in response["notes"].as_array().into_iter().flatten() {
        terminal::note(&format!("Note: {}", printable_line(text(note))));
    }
}

fn table(response: &Value, screen: Screen) -> String {
    let time = format!("Time ({})", zone());
    let mut rows = vec![["ID", &time, "To", "Alerts", "Why", "Result"].map(String::from).to_vec()];
    rows.extend(events(response).map(|event| row(event).to_vec()));
    if screen.columns == Screen::PIPE.columns {
        return screen.table(&rows).concat();
    }

    // A terminal gets each date once, on a line of its own.
    let mut dates = Vec::new();
    for row in &mut rows[1..] {
        let cell = std::mem::take(&mut row[1]);
        let (date, time) = cell.split_once(' ').unwrap_or(("", &cell));
        dates.push(date.to_owned());
        time.clone_into(&mut row[1]);
    }

    // The cells that move to a second line read as a sentence, and need no heading.
    let lines = screen.table(&rows);
    let mut text = format!("{}\n", lines[0].lines().next().unwrap_or_default());
    let mut last_date = "";
    for (date, line) in dates.iter().zip(&lines[1..]) {
        if date != last_date {
            text.extend([date, "\n"]);
            last_date = date;
        }
        text.push_str(line);
    }
    text
}

fn render(response: &Value, only_failed: bool, screen: Screen) -> String {
    let counts = response["counts"].as_object().into_iter().flatten();
    // The server counts an unconfirmed notification as failed, although it may have arrived.
    let has_unconfirmed = events(response).any(|event| event["unconfirmed"] == true);
    let counts = counts.map(|(outcome, count)| match outcome.as_str() {
        "failed" if has_unconfirmed => format!("{count} failed or unconfirmed"),
        _ => format!("{count} {}", outcome_name(outcome)),
    });
    let counts: Vec<String> = counts.collect();

    let counts = match text(&response["notifies"]) {
        _ if !counts.is_empty() => counts.join(", "),
        _ if only_failed => "No missed page or failed notification is recorded".to_owned(),
        _ if response["confirms"] == true => {
            "No notifications from tocsin, and none in the Alertmanagers' logs".to_owned()
        }
        "alertmanagers" | "fallback" => {
            "No notifications from tocsin: the Alertmanagers send them".to_owned()
        }
        _ => "No notifications".to_owned(),
    };

    let more = match response["more"].as_u64().unwrap_or_default() {
        0 => String::new(),
        more => format!(" {more} older entries are not shown (--limit)."),
    };
    let is_merged = events(response).any(|event| list(&event["integrations"]).count() > 1);
    let unit = if is_merged { ", counting each integration" } else { "" };
    table(response, screen) + &screen.fit(&format!("{counts}{unit}.{more}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_retried_notification_shows_its_delivery() {
        let event = json!({
            "at": "2026-01-01T00:00:00.000Z", "deliveredAt": "2026-01-01T00:00:14.200Z", "attempts": 7,
            "outcome": "notified", "reason": "200 OK", "lastError": "503", "warnings": ["title cut"],
            "integrations": ["team/slack[0]"],
        });
        let row = row(&event);
        assert!(row[1].ends_with(":14") && row[2] == "team/slack[0]", "{row:?}");
        assert_eq!(row[5], "200 OK; 7 attempts, took 14s; last error: 503; warning: title cut");
    }

    #[test]
    fn the_total_does_not_call_an_unconfirmed_notification_failed() {
        let total = |unconfirmed: bool| {
            let event = json!({ "outcome": "failed", "unconfirmed": unconfirmed });
            let response = json!({ "events": [event], "counts": { "failed": 1 } });
            let text = render(&response, false, Screen::PIPE);
            text.lines().last().unwrap().to_owned()
        };
        assert_eq!([total(false), total(true)], ["1 failed.", "1 failed or unconfirmed."]);
    }

    #[test]
    fn an_alertmanagers_notification_is_marked() {
        let event = json!({
            "outcome": "alertmanager_notified", "reason": "sent by Alertmanager",
            "integrations": ["team/slack[0]"], "alertmanager": "http://am:9093/api/v2/alerts",
        });
        let row = row(&event);
        assert_eq!([&row[2], &row[4], &row[5]], ["team/slack[0]", "notified by Alertmanager", ""]);
        assert_eq!(entry::result(&event), "sent by Alertmanager (read from http://am:9093)");
    }

    #[test]
    fn only_show_repeats_why_the_backup_was_paged() {
        let event = json!({ "outcome": "notified", "reason": "200 OK", "fallbackReason": "down" });
        assert_eq!(row(&event)[5], "200 OK");
        assert_eq!(entry::result(&event), "200 OK; reason: down");
    }

    #[test]
    fn the_rows_name_each_integration_that_the_total_counts() {
        let cells = |outcome: &str, why: &str, integrations: &[&str]| {
            let row = row(&json!({
                "outcome": outcome, "why": why, "receivers": ["db"], "integrations": integrations,
            }));
            format!("{} | {}", row[2], row[4])
        };
        let both = ["db/slack[0]", "db/email[0]"];
        assert_eq!(cells("notified", "repeat", &both[..1]), "db | repeat");
        assert_eq!(cells("notified", "repeat", &both), "db/slack[0], db/email[0] | repeat");
        let test = cells("resolved", "receiver test", &both[..1]);
        assert_eq!(test, "db/slack[0] | receiver test resolved");
    }

    #[test]
    fn an_announced_acknowledgement_is_not_an_escalation() {
        let cells = |when: &str| {
            let escalation = json!({ "from": "oncall", "when": when, "file": "t.yml", "line": 4 });
            let row = row(&json!({
                "outcome": "notified", "why": "first notification", "reason": "200 OK",
                "escalation": escalation,
            }));
            row[4..].join(" | ")
        };
        assert_eq!(
            [cells("acknowledged"), cells("unacknowledged")],
            [
                "acknowledged | 200 OK; announced for oncall (t.yml:4)",
                "first notification | 200 OK; escalated from oncall (t.yml:4)"
            ]
        );
    }

    #[test]
    fn the_list_omits_the_body_of_a_success() {
        let result = |outcome: &str, reason: &str| {
            row(&json!({ "outcome": outcome, "reason": reason, "durationMillis": 4 }))[5].clone()
        };
        let long = format!(r#"200 OK: {{"message":"Down in eu{}"}} in 4 ms"#, "x".repeat(150));
        assert_eq!(result("notified", &long), "200 OK in 4 ms");
        assert_eq!(result("notified", &"x".repeat(150)), "accepted in 4 ms");
        assert_eq!(result("resolved", "200 OK: ok in 4 ms"), "200 OK in 4 ms");
        assert_eq!(result("failed", &long), format!("FAILED: {long}"));
    }

    #[test]
    fn a_terminal_gets_each_date_once_and_one_line_of_headings() {
        let events = ["10T12:00", "10T12:01", "12T12:00"].map(
            |time| json!({ "at": format!("2026-01-{time}:00Z"), "reason": "long ".repeat(14) }),
        );
        let response = json!({ "events": events });
        let narrow = table(&response, Screen { columns: 80 });
        assert_eq!(narrow.matches("2026-01-").count(), 2, "{narrow}");
        assert!(narrow.lines().nth(1).unwrap().starts_with("2026-01-"), "{narrow}");
        assert_eq!(table(&response, Screen::PIPE).matches("2026-01-").count(), 3);
    }

    #[test]
    fn a_receivers_name_may_start_with_a_slash() {
        assert_eq!(
            row(&json!({ "outcome": "notified", "receivers": ["/dev/null"] }))[2],
            "/dev/null"
        );
    }

    #[test]
    fn an_event_is_one_line() {
        let names = json!([{ "name": "Disk\nFull", "count": 1 }]);
        let event = json!({ "names": names, "outcome": "failed", "reason": "500: no\nmore\n" });
        let row = row(&event);
        assert_eq!((&*row[3], &*row[5]), ("Disk Full ×1", "FAILED: 500: no more"));
    }
}
