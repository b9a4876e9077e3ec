//! Formats names, times and rules.

use std::time::Duration;

use crate::history::{Gap, Rule, Zone};
use crate::model::{Forwarding, Progress, Timestamp, WordedOutcome, format_duration};
pub(super) use crate::model::{name_list as list, sentence};
use crate::views::explain::response::{self, Summary};
use crate::views::explain::verdict::{Cause, Kind, Verdict};

/// The length of a verdict's summary, which is read in ten seconds.
const MAX_SUMMARY_WORDS: usize = 25;

/// Returns true for the labels by which tocsin routes `PagesMissed`. They mean nothing to a reader.
pub(crate) fn is_internal_label(name: &str) -> bool {
    matches!(name, "tocsin_batch" | "tocsin_receiver" | "tocsin_route")
}

/// Returns the headline of a verdict.
fn label(kind: Kind, verdict: Option<&Verdict<'_>>) -> &'static str {
    let cause = verdict.map(|verdict| &verdict.cause);
    let progress = verdict.and_then(|verdict| verdict.progress);
    let is_waiting = verdict.iter().flat_map(|it| &it.failures).all(|it| it.is_rate_limited);

    match kind {
        Kind::Notified if verdict.is_some_and(Verdict::is_held_upstream) => "PARTIAL",
        Kind::Notified if verdict.is_some_and(Verdict::is_by_backup) => "FALLBACK",
        Kind::Notified => "NOTIFIED",
        Kind::Partial => "PARTIAL",
        Kind::Truncated => "TRUNCATED",
        Kind::Withheld => "SHADOW",
        Kind::Silenced => "SILENCED",
        Kind::Inhibited => "INHIBITED",
        Kind::Muted => "MUTED",
        Kind::Failed if matches!(cause, Some(Cause::Failed)) && is_waiting => "RETRYING",
        Kind::Failed => "FAILED",
        Kind::Pending if progress == Some(Progress::NoFailureSeen) => "NO FAILURE SEEN",
        Kind::Pending => "PENDING",
        Kind::Forwarded if progress == Some(Progress::Unconfirmed) => "UNCONFIRMED",
        Kind::Forwarded if progress == Some(Progress::NoFailureSeen) => "NO FAILURE SEEN",
        Kind::Forwarded => match cause {
            // Where the log was read, the other label would sound like a success.
            Some(Cause::Upstream(_) | Cause::Forwarded { ended_unread: true, .. }) => {
                "NO PAGE SEEN"
            }
            _ => "FORWARDED",
        },
        Kind::Overdue => "OVERDUE",
        Kind::Misrouted => "MISROUTED",
        Kind::Differs => "DIFFERS",
        Kind::Nobody | Kind::Resolved => "NOT NOTIFIED",
        Kind::Dropped => "DROPPED",
        Kind::Rejected => "REJECTED",
        Kind::Unknown => match verdict.and_then(|verdict| verdict.forwarded) {
            Some(Forwarding::Pending) => "WAITING",
            Some(Forwarding::Rejected | Forwarding::GivenUp) => "NOT FORWARDED",
            _ => "UNKNOWN",
        },
    }
}

/// Returns a verdict that consists of these statements. The summary ends at
/// the last sentence that fits, or else at a colon or a word.
pub(super) fn verdict_text(kind: Kind, verdict: Option<&Verdict<'_>>, parts: &[String]) -> Summary {
    let text = parts.join(" ");
    let ends = || text.match_indices(' ').map(|(at, _)| at).chain([text.len()]);
    let last_with = |suffix: &str| {
        ends().take(MAX_SUMMARY_WORDS).filter(|end| text[..*end].ends_with(suffix)).last()
    };
    let fits = ends().count() <= MAX_SUMMARY_WORDS;
    let end = if fits { None } else { [".", ":", ""].into_iter().find_map(last_with) };
    let mut skipped = end.unwrap_or(text.len());
    let summary = text[..skipped].to_owned();
    let details = parts.iter().filter_map(|part| {
        let rest = part.get(skipped..).map(str::trim_start).filter(|rest| !rest.is_empty());
        skipped = skipped.saturating_sub(part.len() + 1);
        rest
    });
    let (details, label) = (details.map(String::from).collect(), label(kind, verdict).to_owned());
    Summary { kind, label, text, summary, details, ..Summary::default() }
}

/// Likewise for a firing with an outcome, whose reason is the summary.
pub(super) fn outcome_text(
    verdict: &Verdict<'_>,
    outcome: WordedOutcome,
    details: Vec<String>,
) -> Summary {
    let parts = [std::slice::from_ref(&outcome.reason), &details].concat();
    let whole = verdict_text(verdict.kind(), Some(verdict), &parts);
    Summary { summary: outcome.reason.clone(), details, outcome: Some(outcome), ..whole }
}

/// Capitalizes a phrase, unless it starts with the program's name.
pub(super) fn capitalize(phrase: &str) -> String {
    let mut letters = phrase.chars();
    match letters.next() {
        Some(first) if !phrase.starts_with("tocsin") => {
            first.to_uppercase().chain(letters).collect()
        }
        _ => phrase.to_owned(),
    }
}

/// Returns a sentence for each gap. Of several in a row of the same kind, only the first is named.
pub(crate) fn gap_notes<'a>(gaps: impl Iterator<Item = &'a Gap>, zone: &Zone) -> Vec<String> {
    let mut gaps: Vec<&Gap> = gaps.collect();
    gaps.dedup_by_key(|gap| std::mem::discriminant(*gap));
    gaps.into_iter().map(|gap| sentence(&capitalize(&gap.describe(zone)))).collect()
}

/// An item of the timeline, with its time.
pub(super) type Event = (Timestamp, response::Event);

pub(super) fn event(at: Timestamp, kind: &str, text: &str, detail: &str) -> Event {
    let [kind, text, detail] = [kind, text, detail].map(String::from);
    (at, response::Event { at: at.to_rfc3339_millis(), kind, text, detail, ..Default::default() })
}

/// Names one step of a route path, given its [`Rule::text`].
pub(super) fn route_name(text: &str) -> &str {
    match text {
        Rule::ROOT_ROUTE => "root route",
        "" => "(no matchers)",
        matchers => matchers,
    }
}

/// Returns the host and port of a URL, which is how an Alertmanager is displayed.
pub(crate) fn host(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.split(['/', '?']).next().unwrap_or(rest)
}

/// Formats a duration in whole seconds.
pub(super) fn seconds(duration: Duration) -> String {
    format_duration(Duration::from_secs(duration.as_secs()))
}

/// Formats names as the subject of a verb, given its singular and plural.
pub(super) fn subject(names: &[impl AsRef<str>], singular: &str, plural: &str) -> String {
    format!("{} {}", list(names), if names.len() == 1 { singular } else { plural })
}
