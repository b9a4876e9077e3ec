//! Renders the result of a replay as text, Markdown or JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Value, json};

use super::differences::{Difference, Kind};
use crate::cli::amtool::Table;
use crate::cli::explain;
use crate::cli::time::format_local;
use crate::history::{RecordedPeriod, Rule};
use crate::model::{LabelSet, Silence, format_duration, printable_line};

/// Two runs over the same recorded period. Each pair holds the baseline first.
pub(super) struct Comparison<'a> {
    pub(super) recorded: &'a RecordedPeriod,
    /// For a self-check: how many notifications matched, and how many could not be checked.
    pub(super) checked: Option<(usize, usize)>,
    /// Whether all notifications are identical, including repeats.
    pub(super) is_same: bool,
    /// How many alerts fired.
    pub(super) alerts: usize,
    /// How many of them were not notified.
    pub(super) unnotified: [usize; 2],
    /// Notification counts by integration.
    pub(super) notifications: [BTreeMap<Arc<str>, usize>; 2],
    /// The differences, grouped by cause.
    pub(super) causes: Vec<Vec<Difference<'a>>>,
}

impl Comparison<'_> {
    pub(super) fn has(&self, kind: Kind) -> bool {
        self.causes.iter().any(|group| group[0].kind == kind)
    }

    pub(super) fn text(&self, all: bool, format_table: TableFormat) -> String {
        let length = format_duration(self.recorded.until.since(self.recorded.since));
        let heading = format!("{length}, alerts: {}, silences: {}", self.alerts, self.silences());
        let names = if self.checked.is_some() { ["RECORDED", "REPLAYED"] } else { ["OLD", "NEW"] };
        // In a self-check, a peer or an Alertmanager may have notified instead. A comparison
        // simulates one instance that notifies everything.
        let unnotified =
            if self.checked.is_some() { "not notified by tocsin" } else { "not notified" };
        let counts = self.counts().chain([(unnotified, self.unnotified)]);
        let counts = counts
            .map(|(to, [one, other])| vec![format!("  {to}"), one.to_string(), other.to_string()]);
        let counts = format_table(&[&heading, names[0], names[1]], counts.collect());
        let differ: usize = self.causes.iter().map(Vec::len).sum();
        let result = match (differ, self.checked) {
            (0, None) if self.is_same => "No differences: the same receivers get the same alerts \
                                          at the same times."
                .to_owned(),
            (0, None) => "Each alert's first notification is unchanged, but repeats, resolves or \
                          grouping differ."
                .to_owned(),
            (_, None) => {
                format!("{differ} of {} alerts would be notified differently.", self.alerts)
            }
            (_, Some((same, unknown))) => {
                let unknown = match unknown {
                    0 => String::new(),
                    _ => format!(
                        " {unknown} cannot be checked: the journal does not cover their time."
                    ),
                };
                format!("{same} notifications match the history, {differ} do not.{unknown}")
            }
        };
        let table = if differ == 0 {
            String::new()
        } else {
            format!("{}\n", format_table(&[], self.rows(all)))
        };
        let assumption = if self.checked.is_some() {
            ""
        } else {
            "The replay assumes that every delivery succeeds.\n"
        };
        format!("{counts}\n{table}{result}\n{assumption}")
    }

    /// One row per cause, or with `all` one per alert.
    fn rows(&self, all: bool) -> Vec<Vec<String>> {
        let mut rows = Vec::new();
        for group in &self.causes {
            let shown = if all { group.len() } else { 1 };
            for difference in &group[..shown] {
                let was = position(&difference.was)
                    .filter(|was| Some(was) != position(&difference.rule).as_ref());
                let was = was.map(|was| format!("(was {was})"));
                let positions: Vec<String> =
                    position(&difference.rule).into_iter().chain(was).collect();
                rows.push(vec![
                    difference.kind.as_str().to_uppercase(),
                    format_local(&difference.at.to_rfc3339_millis()),
                    explain::labels(&json!(difference.labels)),
                    difference.text.clone(),
                    positions.join(" "),
                ]);
            }
            if group.len() > shown {
                let more = format!("and {} more (--all)", group.len() - shown);
                rows.push(vec![String::new(), String::new(), more]);
            }
        }
        rows
    }

    pub(super) fn json(&self) -> Value {
        let notifications =
            self.counts().map(|(to, [now, new])| json!({ "to": to, "now": now, "new": new }));
        let differences = self.causes.iter().flatten().map(|difference| {
            let rule =
                |rule: &Rule| json!({ "rule": rule.text, "file": rule.file, "line": rule.line });
            let labels: &LabelSet = difference.labels;
            json!({
                "kind": difference.kind.as_str(),
                "at": difference.at.to_rfc3339_millis(),
                "labels": labels,
                "text": difference.text,
                "rule": rule(&difference.rule),
                "was": rule(&difference.was),
            })
        });
        json!({
            "since": self.recorded.since.to_rfc3339_millis(),
            "until": self.recorded.until.to_rfc3339_millis(),
            "alerts": self.alerts,
            "same": self.is_same,
            "checked": self.checked.map(|(same, unknown)| json!({ "same": same, "unknown": unknown })),
            "silences": self.silences(),
            "notifications": notifications.collect::<Vec<_>>(),
            "nobody": { "now": self.unnotified[0], "new": self.unnotified[1] },
            "differences": differences.collect::<Vec<_>>(),
        })
    }

    /// The notification counts of each integration.
    fn counts(&self) -> impl Iterator<Item = (&str, [usize; 2])> {
        let all: BTreeSet<&Arc<str>> = self.notifications.iter().flat_map(BTreeMap::keys).collect();
        all.into_iter().map(move |to| {
            let group =
                |counts: &BTreeMap<Arc<str>, usize>| counts.get(to).copied().unwrap_or_default();
            (&**to, self.notifications.each_ref().map(group))
        })
    }

    /// How many silences were active during the period.
    fn silences(&self) -> usize {
        let since = self.recorded.since;
        let until = self.recorded.until;
        let was_active =
            |silence: &&Silence| silence.starts_at <= until && silence.ends_at >= since;
        self.recorded
            .silences
            .iter()
            .filter(was_active)
            .filter(|silence| !silence.is_acknowledgement())
            .count()
    }
}

/// Renders a table from headings, which may be empty, and rows.
type TableFormat = fn(&[&str], Vec<Vec<String>>) -> String;

pub(super) fn plain(headings: &[&str], rows: Vec<Vec<String>>) -> String {
    let mut table = Table::new(headings);
    rows.into_iter().for_each(|row| table.row(row));
    table.text().trim_start().to_owned()
}

/// Every cell is a code span, because labels are untrusted and must not create links or mentions.
pub(super) fn markdown(headings: &[&str], rows: Vec<Vec<String>>) -> String {
    let width = rows.iter().map(Vec::len).max().unwrap_or_default();
    let line = |mut cells: Vec<String>| {
        cells.resize(width, String::new());
        format!("| {} |\n", cells.join(" | "))
    };
    let code = |cell: &String| match printable_line(cell.trim()) {
        cell if cell.is_empty() => cell,
        cell => format!("`{}`", cell.replace('`', "'").replace('|', "\\|")),
    };
    let head = [headings.iter().map(ToString::to_string).collect(), vec!["---".to_owned(); width]];
    head.into_iter()
        .chain(rows.iter().map(|row| row.iter().map(code).collect()))
        .map(line)
        .collect()
}

fn position(rule: &Rule) -> Option<String> {
    (rule.line > 0).then(|| format!("{}:{}", rule.file, rule.line))
}
