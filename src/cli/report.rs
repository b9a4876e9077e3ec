//! `tocsin report`: the totals for an on-call review, as text, Markdown or JSON.

use std::cmp::Reverse;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::connection::Connection;
use super::explain::labels;
use super::hints;
use super::markdown;
use super::selector::selector;
use super::terminal::Screen;
use super::time::{Since, parse_since, parse_time};
use crate::history::Zone;
use crate::model::{self, Outcome, PageOutcome, format_duration, printable, printable_line};
use crate::views::report::response::{self, Named, NamedFirings, PagedRow, Pair, Problem};

/// It names the path, because the backup may have paged for the same firing.
const WAITING: &str = "Waiting to be forwarded";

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
        let matchers = selector(&self.matchers)?;

        let mut query = vec![("since", since.to_string())];
        if !matchers.is_empty() {
            query.push(("filter", matchers.to_string()));
        }
        query.extend(self.receiver.clone().map(|receiver| ("receiver", receiver)));
        query.extend(self.until.map(|until| ("until", until.to_string())));
        query.extend(TimeZone::system().iana_name().map(|name| ("tz", name.to_owned())));
        let response = self.connection.get_ok("/api/v1/report", &query)?;

        let shown = if self.json {
            format!("{response}\n")
        } else {
            let report: response::Report = self.connection.decode(response)?;
            if report.totals.firings.current == Some(0) && report.totals.pages.current == Some(0) {
                let receiver = self.receiver.as_deref().unwrap_or_default();
                hints::note_no_match(
                    "new firing or page in this period",
                    &matchers,
                    &[("receiver", receiver)],
                );
            }
            let screen = if self.markdown { Screen::PIPE } else { Screen::stdout() };
            Layout { report: &report, is_markdown: self.markdown, screen }.render()
        };

        print!("{}", printable(&shown));
        Ok(ExitCode::SUCCESS)
    }
}

#[derive(Clone, Copy)]
struct Layout<'a> {
    report: &'a response::Report,
    is_markdown: bool,
    screen: Screen,
}

/// A row's name, and its figures for both periods.
type Figures = (String, [Option<String>; 2]);

impl Layout<'_> {
    fn render(self) -> String {
        let report = self.report;
        let (since, until, zone) =
            (self.time(&report.since), self.time(&report.until), &report.time_zone);
        let mark = if self.is_markdown { "# " } else { "" };

        let (unit, pages, more) = match &report.paging {
            Some(paging) => ("Pages", &paging.pages, &paging.more),
            None => ("Notifications", &report.pages, &report.more.pages),
        };
        let named = |rows: &[Named]| {
            Vec::from_iter(rows.iter().map(|row| counts(self.quote(&row.name), row.pages)))
        };
        let flapping = report.flapping.iter();
        let flapping = flapping.map(|row| counts(self.quote(&labels(&row.labels)), row.flaps));
        let escalations = report.escalations.iter().map(|row| {
            let (from, to) = (self.quote(&row.from), self.quote(&row.to));
            counts(format!("{from} to {to}, {}", row.when), row.count)
        });
        let [first, second] = self.missed();

        let sections = [
            format!("{mark}On-call report, {since} to {until} ({zone})\n"),
            self.firings("Reached no one", &report.unreached, report.more.unreached),
            first,
            second,
            self.firings("Not forwarded", &report.given_up, report.more.given_up),
            self.firings(WAITING, &report.waiting, report.more.waiting),
            self.forwarded_late(),
            self.outages(),
            self.figures(["Total", "This period"], self.totals(), 0),
            self.notes(),
            self.figures(["Receiver", unit], named(&pages.receivers), more.receivers),
            self.figures(["Alert", unit], named(&pages.alerts), more.alerts),
            self.figures(["Flapping alert", "Flaps"], flapping.collect(), report.more.flapping),
            self.figures(["Escalation", "Count"], escalations.collect(), report.more.escalations),
        ];

        let sections = Vec::from_iter(sections.into_iter().filter(|section| !section.is_empty()));
        self.screen.fit(&sections.join("\n"))
    }

    /// A note can have an alert's or a receiver's name in it.
    fn notes(self) -> String {
        self.report.notes.iter().map(|note| format!("- {}\n", self.quote(note))).collect()
    }

    /// The tables that answer what was missed.
    fn missed(self) -> [String; 2] {
        let response::Report { problems, backup_pages, more, .. } = self.report;
        let headings = |title| [title, "Result", "Receiver", "Alert", "Error"];
        let Some(paged) = &self.report.should_have_paged else {
            let problems = problems.iter().map(|row| self.problem(row)).collect();
            let pages = backup_pages.iter().map(|row| {
                let alerts = self.alerts(&row.alertname, row.alerts);
                vec![self.time(&row.at), self.quote(&row.receiver), alerts]
            });
            return [
                self.table(&headings("Late or not delivered"), problems, more.problems),
                self.table(
                    &["Backup paged", "Receiver", "Alert"],
                    pages.collect(),
                    more.backup_pages,
                ),
            ];
        };

        let others = problems
            .iter()
            .filter(|row| !row.truncated && (row.sender == "tocsin" || row.pager == Some(false)));
        [
            self.paged(paged, more.should_have_paged.unwrap_or_default()),
            self.table(
                &headings("Other failures"),
                others.map(|row| self.problem(row)).collect(),
                0,
            ),
        ]
    }

    fn firings(self, heading: &str, rows: &[NamedFirings], more: usize) -> String {
        let rows = rows.iter().map(|row| {
            vec![self.quote(&row.alertname), row.firings.to_string(), self.time(&row.last_at)]
        });
        self.table(&[heading, "Firings", "Last"], rows.collect(), more)
    }

    /// In text, a row's reason is below it.
    fn paged(self, rows: &[PagedRow], more: usize) -> String {
        let cells = rows.iter().map(|row| {
            let outcome = row.answer.as_ref().map(|it| it.name.clone()).unwrap_or_default();
            let firings = row.firings.to_string();
            let mut cells =
                vec![self.quote(&row.alertname), firings, self.time(&row.last_at), outcome];
            if self.is_markdown {
                cells.push(why(row).map(|why| self.quote(&why)).unwrap_or_default());
            }
            cells
        });
        let headings = ["Should have paged", "Firings", "Last", "Outcome", "Why"];
        if self.is_markdown || rows.is_empty() {
            return self.table(&headings, cells.collect(), more);
        }

        let mut lines = self.text_rows(&headings[..4], cells.collect());
        for (line, row) in lines.iter_mut().skip(1).zip(rows) {
            line.extend(why(row).map(|why| format!("  {}\n", printable_line(&why))));
        }
        lines.concat() + &self.more(more)
    }

    fn forwarded_late(self) -> String {
        let rows = self.report.forwarded_late.iter().map(|row| {
            let (name, firings) = (self.quote(&row.alertname), row.firings.to_string());
            vec![name, firings, self.time(&row.last_at), seconds(row.late_seconds)]
        });
        let headings = ["Forwarded late", "Firings", "Last", "Late by"];
        self.table(&headings, rows.collect(), self.report.more.forwarded_late)
    }

    /// Those of the Alertmanagers and of the pagers, newest first.
    fn outages(self) -> String {
        let alertmanagers = self.report.outages.iter().map(|row| {
            let open = if row.ongoing { "ongoing" } else { "until it was removed" };
            let name = self.alerts(&row.alertmanager, 1 + row.others.len());
            (&row.since, &row.until, open, name, self.quote(&row.error))
        });
        let pagers = self.report.pager_outages.iter().map(|row| {
            let error = format!("Alertmanager's requests failed. Firings: {}", row.firings);
            (&row.since, &row.until, "no page since", self.quote(&row.pager), error)
        });
        let mut all = Vec::from_iter(alertmanagers.chain(pagers));
        all.sort_by_key(|(since, ..)| Reverse(*since));

        let parse = |at: &String| model::Timestamp::parse(at).ok();
        let rows = all.into_iter().map(|(since, until, open, name, error)| {
            let period = parse(since).zip(until.as_ref().and_then(parse));
            let lasted = period.map(|(since, until)| seconds(until.since(since).as_secs()));
            vec![self.time(since), lasted.unwrap_or_else(|| open.to_owned()), name, error]
        });
        let what = if self.report.pager_outages.is_empty() {
            "Alertmanager"
        } else {
            "Alertmanager or pager"
        };
        self.table(&["Outage", "Lasted", what, "Error"], rows.collect(), self.report.more.outages)
    }

    fn problem(self, problem: &Problem) -> Vec<String> {
        let mut result = match problem.delay_seconds {
            Some(delay) if problem.sender == "alertmanager" => {
                format!("{} past the deadline", seconds(delay))
            }
            Some(delay) => format!("{} late", seconds(delay)),
            None if problem.may_have_arrived => "may have arrived".to_owned(),
            None => "not delivered".to_owned(),
        };
        if !problem.paged_instead.is_empty() {
            let names = Vec::from_iter(problem.paged_instead.iter().map(|name| self.quote(name)));
            result = format!("{result}; {} paged instead", names.join(", "));
        }
        if problem.pager == Some(false) {
            result.push_str(" (not a pager)");
        }
        let separator = if problem.integration.is_empty() { "" } else { "/" };
        vec![
            self.time(&problem.at),
            result,
            self.quote(&format!("{}{separator}{}", problem.receiver, problem.integration)),
            self.alerts(&problem.alertname, problem.alerts),
            self.quote(problem.error.as_deref().unwrap_or_default()),
        ]
    }

    fn alerts(self, name: &str, count: usize) -> String {
        let name = self.quote(name);
        if count > 1 { format!("{name} and {} more", count - 1) } else { name }
    }

    /// A total that is empty in both periods is left out, unless it says that no page was lost.
    fn totals(self) -> Vec<Figures> {
        let response::Report { totals, paging, answers, should_have_paged, .. } = self.report;
        let mut rows = Vec::from_iter(answers.iter().map(|it| (it.name.clone(), it.firings)));

        let mut add = |name: &str, pair: Pair| rows.push((name.to_owned(), pair));
        if let Some(paging) = paging {
            add("Pages, with repeats", paging.totals.pages);
        }
        add("Notifications", totals.pages);
        add("Escalations", totals.escalations);
        if should_have_paged.is_none() {
            add("Late", totals.late);
            add("Not delivered", totals.undelivered);
        }
        add("Not forwarded", totals.given_up);
        add(WAITING, totals.waiting);
        add("Reached no one", totals.unreached);
        add("Firings", totals.firings);
        add("Flaps", totals.flaps);
        add("Acknowledged firings", totals.acknowledged);

        let lost = [Outcome::Missed.name(), "Not delivered"];
        rows.retain(|(name, pair)| {
            pair.current.max(pair.previous) > Some(0) || lost.contains(&name.as_str())
        });
        let mut rows = Vec::from_iter(rows.into_iter().map(|(name, pair)| counts(name, pair)));

        for (name, Pair { current, previous }) in [
            ("Time to acknowledge, median", totals.median_seconds_to_acknowledge),
            ("Time to acknowledge, p90", totals.p90_seconds_to_acknowledge),
        ] {
            if current.or(previous).is_some() {
                rows.push((name.to_owned(), [current, previous].map(|it| it.map(seconds))));
            }
        }
        rows
    }

    /// The previous period has a column only if it is known.
    fn figures(self, [name, unit]: [&str; 2], rows: Vec<Figures>, more: usize) -> String {
        let periods = 1 + usize::from(rows.iter().any(|(_, [_, previous])| previous.is_some()));
        let rows = rows.into_iter().map(|(name, figures)| {
            let cells = figures.map(|figure| figure.unwrap_or_else(|| "-".to_owned()));
            std::iter::once(name).chain(cells.into_iter().take(periods)).collect()
        });
        self.table(&[name, unit, "Previous"][..=periods], rows.collect(), more)
    }

    /// A table without rows is left out. `more` is the number of rows that the server left out.
    fn table(self, headings: &[&str], rows: Vec<Vec<String>>, more: usize) -> String {
        if rows.is_empty() {
            return String::new();
        }
        let more = self.more(more);
        if self.is_markdown {
            let rows: String = rows.iter().map(|row| markdown::row(row)).collect();
            let rule = "---|".repeat(headings.len());
            return format!("| {} |\n|{rule}\n{rows}{more}", headings.join(" | "));
        }
        self.text_rows(headings, rows).concat() + &more
    }

    fn text_rows(self, headings: &[&str], mut rows: Vec<Vec<String>>) -> Vec<String> {
        rows.insert(0, headings.iter().copied().map(String::from).collect());
        self.screen.table(&rows)
    }

    fn more(self, count: usize) -> String {
        let gap = if self.is_markdown { "\n" } else { "" };
        if count > 0 { format!("{gap}and {count} more\n") } else { String::new() }
    }

    /// Makes a user's string inert.
    fn quote(self, text: &str) -> String {
        let text = if text.is_empty() { "(none)" } else { text };
        if self.is_markdown { markdown::code(text) } else { printable_line(text) }
    }

    /// Uses the report's zone, which is UTC if the server does not know the local one.
    fn time(self, at: &str) -> String {
        let at = model::Timestamp::parse(at).unwrap_or_default();
        Zone::named(Some(&self.report.time_zone)).format(at, "%Y-%m-%d %H:%M")
    }
}

/// One of the row's alerts, and the reason. A page that reached the pager needs neither.
fn why(row: &PagedRow) -> Option<String> {
    let is_paged = matches!(row.outcome.outcome, PageOutcome::Paged | PageOutcome::ProbablyPaged);
    let others = if row.firings > 1 { " and others" } else { "" };
    let alert = row.examples.first().map(|it| format!("{}{others}: ", labels(&it.labels)));
    let author = row.silenced_by.as_ref().map(|name| format!(" {name} created it."));
    (!is_paged)
        .then(|| alert.unwrap_or_default() + &row.outcome.reason + &author.unwrap_or_default())
}

fn counts(name: String, Pair { current, previous }: Pair) -> Figures {
    (name, [current, previous].map(|count| count.map(|count| count.to_string())))
}

fn seconds(seconds: u64) -> String {
    format_duration(Duration::from_secs(seconds))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const MARKUP: &str = "<b>|`[x](http://a)\n# @all";

    fn render(report: Value, is_markdown: bool) -> String {
        let screen = if is_markdown { Screen::PIPE } else { Screen { columns: 100 } };
        Layout { report: &serde_json::from_value(report).unwrap(), is_markdown, screen }.render()
    }

    #[test]
    fn a_name_stays_text_in_the_notes_and_the_reasons() {
        let row = json!({
            "got": "no_one", "alertname": MARKUP, "receivers": [], "firings": 1, "firstAt": "", "lastAt": "",
            "pageTone": "red", "pageOutcome": "missed", "pageReason": MARKUP,
            "examples": [{ "labels": { "instance": MARKUP } }],
        });
        let report =
            json!({ "notes": [format!("Muted: 1 ({MARKUP}).")], "shouldHavePaged": [row] });
        let markdown = render(report.clone(), true);
        assert_eq!(markdown.matches("<b>").count(), 4, "{markdown}");
        for line in markdown.lines() {
            assert!(line.split('`').step_by(2).all(|it| !it.contains(['<', '[', '@'])), "{line}");
        }
        assert!(!render(report, false).contains("\n#"));
    }

    #[test]
    fn a_waiting_firing_is_listed_with_its_path() {
        let row = json!({ "alertname": "ApiDown", "firings": 1 });
        let text = render(json!({ "waiting": [row] }), true);
        assert!(text.contains("| Waiting to be forwarded | Firings | Last |"), "{text}");
    }

    #[test]
    fn a_quiet_week_fits_one_screen() {
        let pair = |count: u64| json!({ "current": count, "previous": null });
        let names = ["KubePodCrashLooping", "NodeFilesystemAlmostOutOfSpace", "TargetDown"];
        let paged = |name| {
            json!({
                "got": "pager", "receivers": [], "firstAt": "", "lastAt": "", "examples": [],
                "alertname": name, "firings": 1, "pageTone": "green", "pageOutcome": "paged",
                "pageReason": "Alertmanager notified oncall (pagerduty).",
            })
        };
        let named = |name| json!({ "name": name, "pages": pair(1) });
        let answer = |name: &str, count| json!({ "outcome": name.to_lowercase(), "name": name, "firings": pair(count) });
        let report = json!({
            "notes": ["The history begins at 2027-03-09 14:02 CET, so this period is incomplete and the previous one is unknown."],
            "shouldHavePaged": names.map(paged),
            "answers": [answer("Missed", 0), answer("Paged", 3), answer("Unknown", 0)],
            "totals": { "pages": pair(20), "firings": pair(20), "flaps": pair(0) },
            "paging": {
                "totals": { "pages": pair(3) }, "hours": vec![pair(1); 24],
                "receivers": [named("oncall")], "alerts": names.map(named),
            },
        });
        let text = render(report, false);
        assert!(text.lines().count() <= 24 && text.lines().all(|it| it.len() <= 100), "{text}");
        assert!(text.contains("\nMissed  ") && !text.contains("Previous"), "{text}");
    }
}
