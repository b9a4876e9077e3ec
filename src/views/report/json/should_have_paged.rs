//! The report's table of the firings that should have paged, and whom each has reached.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::history::Activity;
use crate::model::{
    Hold, Outcome, PageOutcome, PageReason, UpstreamMute, WordedOutcome, truncate_for_display,
};
use crate::views::report::coverage::{CURRENT, Periods};
use crate::views::report::response::{AnswerTotal, Example, Got, PagedRow, Report};
use crate::views::report::rows::{MAX_ALERTS, Tally, alertname, first, labels, shown};
use crate::views::report::should_page::Paged;

const MAX_ROWS: usize = 100;
/// How many firings a row names.
const MAX_EXAMPLES: usize = 20;
const FINAL_ANSWERS: [Outcome; 8] = [
    Outcome::BackupPaged,
    Outcome::Missed,
    Outcome::Paged,
    Outcome::ProbablyPaged,
    Outcome::Notified,
    Outcome::Unknown,
    Outcome::NotNotified,
    Outcome::NoPageDue,
];

/// What the firings of one row share. The rows are sorted by these fields, in this order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RowKey<'a> {
    /// The firings for which no page was due come last.
    is_undue: bool,
    /// The most serious comes first.
    got: Got,
    /// A page that the pager missed has a row for each minute, newest first.
    missed_minute: Option<Reverse<i64>>,
    alertname: &'a str,
    outcome: WordedOutcome,
    /// It has the delay of a late page.
    answer: &'a str,
    receivers: BTreeSet<&'a str>,
}

impl<'a> RowKey<'a> {
    fn of(paged: &'a Paged, activity: &'a Activity) -> Self {
        let is_undue = paged.outcome == PageOutcome::NoPageDue;
        let is_missed = matches!(paged.got, Got::NoOne | Got::Local | Got::Backup) && !is_undue;
        let reason = paged.answer.reason.clone();
        let outcome = WordedOutcome { reason, ..paged.firing.facts.judge().worded() };
        Self {
            is_undue,
            got: paged.got,
            missed_minute: is_missed.then(|| Reverse(paged.at.unix_seconds() / 60)),
            alertname: alertname(activity, paged.firing.alert),
            outcome,
            answer: &paged.answer.name,
            receivers: paged.receivers(),
        }
    }
}

pub(super) fn add_outcome_totals(report: &mut Report, all: &[Paged], periods: &Periods) {
    let outcomes = PageOutcome::FINAL.map(|outcome| {
        let times = all.iter().filter(|it| it.outcome == outcome).map(|it| it.at);
        (outcome, periods.pair(periods.count(times)))
    });
    report.page_outcomes = Some(outcomes.into());

    // A local pager can make up for a missed page, so the answers may differ from those outcomes.
    let total = |outcome: Outcome| {
        let times = all.iter().filter(|it| it.answer.outcome == outcome).map(|it| it.at);
        let firings = periods.pair(periods.count(times));
        AnswerTotal { outcome, name: outcome.name().to_owned(), firings }
    };
    report.answers = FINAL_ANSWERS.map(total).into();
}

/// `all` is sorted by time.
pub(super) fn add_table(
    report: &mut Report,
    activity: &Activity,
    all: &[Paged],
    periods: &Periods,
) {
    let mut rows: BTreeMap<RowKey<'_>, Vec<&Paged>> = BTreeMap::new();
    let mut muted = Tally::default();
    for paged in all.iter().filter(|paged| periods.of(paged.at) == Some(CURRENT)) {
        if paged.got == Got::Muted {
            muted.add(alertname(activity, paged.firing.alert), CURRENT);
        } else {
            rows.entry(RowKey::of(paged, activity)).or_default().push(paged);
        }
    }
    note_muted(report, muted);

    let table =
        first(MAX_ROWS, Vec::from_iter(rows), |(key, firings)| row(activity, key, &firings));
    report.should_have_paged = Some(table.rows);
    report.more.should_have_paged = Some(table.more);
}

fn row(activity: &Activity, key: RowKey<'_>, firings: &[&Paged]) -> PagedRow {
    let time = |paged: &&Paged| paged.at.to_rfc3339_millis();
    let example = |paged: &&Paged| Example {
        labels: labels(activity, paged.firing.alert),
        starts_at: paged.firing.times.starts_at.to_rfc3339_millis(),
    };

    // No one needs to look up a firing that reached its pager.
    let examples = if key.got == Got::Pager { 0 } else { MAX_EXAMPLES };
    PagedRow {
        got: key.got,
        alertname: shown(key.alertname),
        receivers: key.receivers.into_iter().map(shown).collect(),
        firings: firings.len(),
        first_at: firings.first().map(time).unwrap_or_default(),
        last_at: firings.last().map(time).unwrap_or_default(),
        examples: firings.iter().take(examples).map(example).collect(),
        answer: firings.first().map(|paged| paged.answer.clone()),
        silenced_by: firings.first().and_then(|paged| silence_author(activity, paged)),
        outcome: key.outcome,
    }
}

fn silence_author(activity: &Activity, paged: &Paged) -> Option<String> {
    let (PageReason::Muted(UpstreamMute::Silence(id))
    | PageReason::Held(Hold::Muted(UpstreamMute::Silence(id)))) = paged.firing.facts.judge().reason
    else {
        return None;
    };
    activity.silence_authors.get(id.as_str()).filter(|it| !it.is_empty()).map(|it| shown(it))
}

/// A wrong silence or time interval loses pages too, and only the reader can tell.
fn note_muted(report: &mut Report, names: Tally<&str>) {
    let total = names.total()[CURRENT];
    let ranked = names.ranked();
    let named = ranked.iter().take(MAX_ALERTS).map(|(name, _)| truncate_for_display(name));
    let more = if ranked.len() > MAX_ALERTS { " and others" } else { "" };
    let names = Vec::from_iter(named).join(", ");
    if total > 0 {
        report.notes.push(format!(
            "Silenced, inhibited or muted firings that the table leaves out, and that are not \
             counted as missed: {total} ({names}{more})."
        ));
    }
}
