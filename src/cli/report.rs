//! `tocsin report`: the totals for an on-call review, as text, Markdown or JSON.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::Value;

use super::amtool::Table;
use super::connection::Connection;
use super::explain::{labels, list, target, text};
use super::selector::selector;
use super::time::{Since, parse_since, parse_time};
use crate::history::Zone;
use crate::model::{self, PageOutcome, format_duration, printable, printable_line};

/// The fields of `totals`, and their names.
const TOTALS: [(&str, &str); 9] = [
    ("escalations", "Escalations"),
    ("late", "Late"),
    ("undelivered", "Not delivered"),
    ("notForwarded", "Not forwarded"),
    ("firings", "Firings"),
    ("flaps", "Flaps"),
    ("acknowledged", "Acknowledged firings"),
    ("medianSecondsToAcknowledge", "Time to acknowledge, median"),
    ("p90SecondsToAcknowledge", "Time to acknowledge, p90"),
];
const CHAT_COUNTS: &str = "- Messages to chat count as pages. --receiver selects one pager.\n";
const BAR_WIDTH: u64 = 30;

/// Summarize pages, noisy alerts and failed deliveries for an on-call review.
///
/// Each figure is shown beside that of the previous period of the same length.
#[derive(Debug, Args)]
#[command(mut_arg("timeout", |timeout| timeout.default_value("1m")))]
pub(super) struct Report {
    #[command(flatten)]
    connection: Connection,
    /// Only count these alerts: a name, label matchers, or both as in PromQL.
    #[arg(value_name = "ALERT")]
    matchers: Vec<String>,
    /// Only count the pages to this receiver.
    #[arg(long, value_name = "NAME")]
    receiver: Option<String>,
    /// Start of the period: a time, or a duration before --until.
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = parse_since,
        allow_hyphen_values = true)]
    since: Since,
    /// End of the period: 09:00, -3h or 2026-12-17T09:00:00Z. Default: now.
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    until: Option<Timestamp>,
    /// Print Markdown.
    #[arg(long, conflicts_with = "json")]
    markdown: bool,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

impl Report {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let since = self.since.start(self.until.unwrap_or_else(Timestamp::now));
        let since = since.unwrap_or_default().max(Timestamp::UNIX_EPOCH);
        let mut query = vec![("since", since.to_string())];
        if !self.matchers.is_empty() {
            query.push(("filter", selector(&self.matchers)?.to_string()));
        }
        query.extend(self.receiver.clone().map(|receiver| ("receiver", receiver)));
        query.extend(self.until.map(|until| ("until", until.to_string())));
        query.extend(TimeZone::system().iana_name().map(|name| ("tz", name.to_owned())));
        let response = self.connection.get_ok("/api/v1/report", &query)?;
        let format = if self.markdown { Format::Markdown } else { Format::Text };
        let shown = if self.json { format!("{response}\n") } else { format.render(&response) };
        print!("{}", printable(&shown));
        Ok(ExitCode::SUCCESS)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    Text,
    Markdown,
}

impl Format {
    fn render(self, report: &Value) -> String {
        let [since, until] = ["since", "until"].map(|field| local_time(report, &report[field]));
        let zone = text(&report["timeZone"]);
        let mark = if self == Self::Markdown { "# " } else { "" };
        let notes = list(&report["notes"]).map(|note| format!("- {}\n", text(note)));
        let named = |row: &Value| figures(self.quote(text(&row["name"])), &row["pages"]);
        let flapping = |row: &Value| figures(self.quote(&labels(&row["labels"])), &row["flaps"]);
        let escalation = |row: &Value| {
            let [from, to, when] = ["from", "to", "when"].map(|field| text(&row[field]));
            figures(format!("{} to {}, {when}", self.quote(from), self.quote(to)), &row["count"])
        };
        let mut notes: String = notes.collect();
        if !report["paging"].is_object() && list(&report["receivers"]).count() > 1 {
            notes.push_str(CHAT_COUNTS);
        }
        let outages = ["Outage", "Lasted", "Alertmanager", "Error"];
        let [first, second] = self.missed(report);
        let sections = [
            format!("{mark}On-call report, {since} to {until} ({zone})\n"),
            first,
            second,
            self.list(report, "outages", &outages, |row| self.outage(report, row)),
            self.table(&["Total", "This period", "Previous"], totals(report)),
            notes,
            self.list(paging(report), "receivers", &["Receiver", "Pages", "Previous"], named),
            self.list(paging(report), "alerts", &["Alert", "Pages", "Previous"], named),
            self.list(report, "flapping", &["Flapping alert", "Flaps", "Previous"], flapping),
            self.list(report, "escalations", &["Escalation", "Count", "Previous"], escalation),
            self.table(&["Hour", "Pages", "Previous", ""], hours(paging(report))),
        ];
        sections.into_iter().filter(|section| !section.is_empty()).collect::<Vec<_>>().join("\n")
    }

    /// The tables that answer what was missed.
    fn missed(self, report: &Value) -> [String; 2] {
        let problem = |row: &Value| self.problem(report, row);
        let headings = |title| [title, "Result", "Receiver", "Alert", "Error"];
        if !report["shouldHavePaged"].is_array() {
            let pages = ["Backup paged", "Receiver", "Alert"];
            return [
                self.list(report, "problems", &headings("Late or not delivered"), problem),
                self.list(report, "fallbackPages", &pages, |row| self.page(report, row)),
            ];
        }
        let paged = ["Should have paged", "Firings", "Last", "Outcome", "Why"];
        let others = list(&report["problems"]).filter(|row| {
            row["truncated"] != true && (row["sender"] == "tocsin" || row["pager"] == false)
        });
        [
            self.list(report, "shouldHavePaged", &paged, |row| self.paged(report, row)),
            self.table(&headings("Other failures"), others.map(problem).collect()),
        ]
    }

    fn paged(self, report: &Value, row: &Value) -> Vec<String> {
        // An older server sends no outcome.
        let who = outcome_label(row["pageOutcome"].as_str().unwrap_or_else(|| text(&row["got"])));
        let why = self.quote(row["pageReason"].as_str().unwrap_or_else(|| text(&row["why"])));
        let last = local_time(report, &row["lastAt"]);
        vec![self.quote(text(&row["alertname"])), row["firings"].to_string(), last, who, why]
    }

    fn outage(self, report: &Value, outage: &Value) -> Vec<String> {
        let [since, until] =
            ["since", "until"].map(|field| text(&outage[field]).parse::<Timestamp>().ok());
        let lasted = match since.zip(until) {
            Some((since, until)) => seconds(until.duration_since(since).as_secs().unsigned_abs()),
            None if outage["ongoing"] == true => "ongoing".to_owned(),
            None => "until it was removed".to_owned(),
        };
        let [name, error] = ["alertmanager", "error"].map(|field| self.quote(text(&outage[field])));
        vec![local_time(report, &outage["since"]), lasted, name, error]
    }

    fn problem(self, report: &Value, problem: &Value) -> Vec<String> {
        let result = match problem["delaySeconds"].as_u64() {
            Some(delay) if problem["sender"] == "alertmanager" => {
                format!("{} past the deadline", seconds(delay))
            }
            Some(delay) => format!("{} late", seconds(delay)),
            None if problem["mayHaveArrived"] == true => "may have arrived".to_owned(),
            None => "not delivered".to_owned(),
        };
        let instead = Vec::from_iter(list(&problem["pagedInstead"]).map(|it| self.quote(text(it))));
        let result = match &instead[..] {
            [] => result,
            names => format!("{result}; {} paged instead", names.join(", ")),
        };
        let result =
            if problem["pager"] == false { format!("{result} (not a pager)") } else { result };
        let (at, alerts) = (local_time(report, &problem["at"]), self.alerts(problem));
        vec![at, result, self.quote(&target(problem)), alerts, self.quote(text(&problem["error"]))]
    }

    fn page(self, report: &Value, page: &Value) -> Vec<String> {
        vec![
            local_time(report, &page["at"]),
            self.quote(text(&page["receiver"])),
            self.alerts(page),
        ]
    }

    fn alerts(self, row: &Value) -> String {
        let name = self.quote(text(&row["alertname"]));
        match row["alerts"].as_u64() {
            Some(count @ 2..) => format!("{name} and {} more", count - 1),
            _ => name,
        }
    }

    /// Renders one of the report's lists, and says how many rows it leaves out.
    fn list(
        self,
        report: &Value,
        field: &str,
        headings: &[&str],
        row: impl Fn(&Value) -> Vec<String>,
    ) -> String {
        let table = self.table(headings, list(&report[field]).map(row).collect());
        let gap = if self == Self::Markdown { "\n" } else { "" };
        match report["more"][field].as_u64() {
            Some(more @ 1..) => format!("{table}{gap}and {more} more\n"),
            _ => table,
        }
    }

    /// A table without rows is left out.
    fn table(self, headings: &[&str], rows: Vec<Vec<String>>) -> String {
        if rows.is_empty() {
            return String::new();
        }
        if self == Self::Markdown {
            let rows: String =
                rows.iter().map(|row| format!("| {} |\n", row.join(" | "))).collect();
            let rule = "---|".repeat(headings.len());
            return format!("| {} |\n|{rule}\n{rows}", headings.join(" | "));
        }
        let mut table = Table::new(headings);
        rows.into_iter().for_each(|row| table.row(row));
        table.text().lines().flat_map(|line| [line.trim_end(), "\n"]).collect()
    }

    /// Makes a user's string inert. In Markdown, only a code span also stops autolinks and mentions.
    /// Renderers disagree on backslashes there, so what would end the span or the cell is replaced.
    fn quote(self, text: &str) -> String {
        let text = printable_line(if text.is_empty() { "(none)" } else { text });
        match self {
            Self::Text => text,
            Self::Markdown => format!("`{}`", text.replace('`', r"\u0060").replace('|', r"\u007c")),
        }
    }
}

/// Turns `backup_paged` into `Backup paged`.
fn outcome_label(name: &str) -> String {
    let (first, rest) = name.split_at_checked(1).unwrap_or_default();
    first.to_uppercase() + &rest.replace('_', " ")
}

/// Returns the part of the report that counts pages. Without named pagers, every notification is one.
fn paging(report: &Value) -> &Value {
    if report["paging"].is_object() { &report["paging"] } else { report }
}

fn totals(report: &Value) -> Vec<Vec<String>> {
    let outcomes = PageOutcome::FINAL
        .map(PageOutcome::name)
        .into_iter()
        .filter_map(|name| Some(figures(outcome_label(name), report["pageOutcomes"].get(name)?)));
    let mut pages = Vec::from_iter(outcomes);
    let name = if pages.is_empty() { "Pages" } else { "Recorded pages" };
    pages.push(figures(name.to_owned(), &paging(report)["totals"]["pages"]));
    if report["paging"].is_object() {
        pages.push(figures("All notifications".to_owned(), &report["totals"]["pages"]));
    }
    let rows = TOTALS.into_iter().filter_map(|(field, name)| {
        let pair = &report["totals"][field];
        let values = [&pair["current"], &pair["previous"]].map(Value::as_u64);
        let show: fn(u64) -> String =
            if field.contains("Seconds") { seconds } else { |count: u64| count.to_string() };
        let [current, previous] = values.map(|value| or_unknown(value.map(show)));
        let applies = match field {
            "late" | "undelivered" => !report["shouldHavePaged"].is_array(),
            // A tocsin without Alertmanagers forwards nothing.
            "notForwarded" => values != [None, None],
            _ => pair.is_object(),
        };
        applies.then(|| vec![name.to_owned(), current, previous])
    });
    pages.into_iter().chain(rows).collect()
}

fn hours(report: &Value) -> Vec<Vec<String>> {
    let pages = |pair: &Value| pair["current"].as_u64().unwrap_or_default();
    let Some(most @ 1..) = list(&report["hours"]).map(pages).max() else { return Vec::new() };
    let rows = list(&report["hours"]).enumerate().map(|(hour, pair)| {
        let mut row = figures(format!("{hour:02}:00"), pair);
        let width = pages(pair).saturating_mul(BAR_WIDTH).div_ceil(most.max(BAR_WIDTH));
        row.push("█".repeat(width as usize));
        row
    });
    rows.collect()
}

fn figures(name: String, pair: &Value) -> Vec<String> {
    let show = |period: &str| or_unknown(pair[period].as_u64().map(|count| count.to_string()));
    vec![name, show("current"), show("previous")]
}

fn or_unknown(value: Option<String>) -> String {
    value.unwrap_or_else(|| "-".to_owned())
}

fn seconds(seconds: u64) -> String {
    format_duration(Duration::from_secs(seconds))
}

/// Uses the zone of the report's hours, which is UTC if the server does not know the local one.
fn local_time(report: &Value, at: &Value) -> String {
    let at = model::Timestamp::parse(text(at)).unwrap_or_default();
    Zone::named(report["timeZone"].as_str()).format(at, "%Y-%m-%d %H:%M")
}
