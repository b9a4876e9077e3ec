//! The table and the JSON of `tocsin audit --rules` and `tocsin check --rules`.

use std::io::{self, BufWriter, Write};

use serde::Serialize;

use super::terminal::{FOLD, Screen};
use crate::check::{Level, RuleAnswer};
use crate::model::{printable, printable_line};

/// A longer cell shifts only its own row.
const MAX_COLUMN_WIDTH: usize = 56;

pub(super) fn print(rules: &[RuleAnswer]) {
    let title = |rule: &RuleAnswer| printable_line(&rule.title());
    let titles = width("Rule", rules.iter().map(title));
    let results = width("Result", rules.iter().map(|rule| rule.outcome.as_str().to_owned()));
    let backups = width("Backup", rules.iter().map(backup));
    let has_backups = rules.iter().any(|rule| rule.backups.is_some());
    let columns = |title: &str, result: &str, backup: &str| {
        if has_backups {
            format!("{title:titles$}  {result:results$}  {backup:backups$}  ")
        } else {
            format!("{title:titles$}  {result:results$}  ")
        }
    };

    let screen = Screen::stdout();
    let next_line = format!("\n{}", columns("", "", ""));
    let print_row = |first: &str, details: &[String]| {
        let mut row = format!("{first}{}", details.join(&next_line));
        if !row.lines().all(|line| screen.fits(line)) {
            row = first.trim_end().to_owned();
            row.extend(details.iter().map(|line| format!("\n{FOLD}{line}")));
        }
        print!("{}", screen.fit(&row));
    };

    println!("");
    print_row(&columns("Rule", "Result", "Backup"), &["Receivers".to_owned()]);
    for rule in rules {
        print_row(&columns(&title(rule), rule.outcome.as_str(), &backup(rule)), &details(rule));
    }
}

pub(super) fn width(heading: &str, cells: impl Iterator<Item = String>) -> usize {
    cells.map(|cell| cell.chars().count()).fold(heading.len(), usize::max).min(MAX_COLUMN_WIDTH)
}

pub(super) const fn mark(level: Level) -> char {
    match level {
        Level::Error => '✗',
        Level::Warning => '!',
    }
}

fn backup(rule: &RuleAnswer) -> String {
    match rule.backups.as_deref() {
        None => "-".to_owned(),
        Some([]) => "none".to_owned(),
        Some(names) => printable_line(&names.join(", ")),
    }
}

/// The lines of the last column.
fn details(rule: &RuleAnswer) -> Vec<String> {
    let known = Vec::from_iter(rule.receivers.iter().map(ToString::to_string));
    let mut lines = vec![if known.is_empty() { "-".to_owned() } else { known.join(", ") }];
    lines.extend(rule.other_receivers.iter().map(ToString::to_string));
    lines.extend(rule.problem.iter().map(|it| format!("{} {}", mark(it.level), it.cause)));
    lines.extend(rule.evaluation_error.iter().map(|it| format!("Its evaluation fails: {it}")));
    lines.iter().map(|line| printable_line(line)).collect()
}

/// Streams the report, whose JSON can be far larger than the report is in memory.
pub(super) fn write_json(report: &impl Serialize) -> io::Result<()> {
    let mut output = BufWriter::new(io::stdout().lock());
    report.serialize(&mut serde_json::Serializer::with_formatter(&mut output, Printable))?;
    writeln!(output)?;
    output.flush()
}

/// Also escapes the control characters that JSON allows.
struct Printable;

impl serde_json::ser::Formatter for Printable {
    fn write_string_fragment<W: Write + ?Sized>(
        &mut self,
        to: &mut W,
        text: &str,
    ) -> io::Result<()> {
        to.write_all(printable(text).as_bytes())
    }
}
