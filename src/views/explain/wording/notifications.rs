//! Renders the events of tocsin's own notifications.

use super::reasons;
use super::text::{Event, capitalize, event, seconds};
use crate::history::{
    MAX_RESPONSE_CHARS, NotificationOutcome, NotificationRecord, Zone, describe_attempts,
};
use crate::views::explain::evidence::{AlertEvidence, Mode};
use crate::views::explain::response::Position;

/// If more integrations than this have the same outcome in one flush, they share one event.
const MAX_SEPARATE_TARGETS: usize = 5;

pub(super) fn events(evidence: &AlertEvidence, zone: &Zone) -> Vec<Event> {
    let all =
        without_repeated_failures(evidence.past.notifications.iter().chain(&evidence.earlier));
    let flush = |record: &NotificationRecord| {
        (record.flushed_at, record.outcome, record.firing, record.omitted)
    };
    let events = all.iter().enumerate().filter_map(|(index, (record, repeats))| {
        let is_same = |(other, _): &&(&NotificationRecord, usize)| flush(other) == flush(record);
        let count = all.iter().filter(is_same).count();
        if count <= MAX_SEPARATE_TARGETS {
            return Some(notification(evidence, record, None, *repeats, zone));
        }
        let is_first = !all[..index].iter().any(|other| is_same(&other));
        is_first.then(|| notification(evidence, record, Some(count), *repeats, zone))
    });
    events.collect()
}

/// Keeps the last and the first of an integration's identical failures. The last comes with the
/// number of those that were left out.
fn without_repeated_failures<'a>(
    newest_first: impl Iterator<Item = &'a NotificationRecord>,
) -> Vec<(&'a NotificationRecord, usize)> {
    let mut kept: Vec<(&NotificationRecord, usize)> = Vec::new();
    for record in newest_first {
        let repeats = |other: &NotificationRecord| {
            [record.outcome, other.outcome] == [NotificationOutcome::Failed; 2]
                && (other.firing, &other.reason) == (record.firing, &record.reason)
        };
        let mut newer =
            (0..kept.len()).rev().filter(|index| kept[*index].0.has_same_target(record));
        match (newer.next(), newer.next()) {
            (Some(first), Some(last)) if repeats(kept[first].0) && repeats(kept[last].0) => {
                kept[first].0 = record;
                kept[last].1 += 1;
            }
            _ => kept.push((record, 0)),
        }
    }
    kept
}

/// Renders a notification. If `shared_by` is set, it stands for that many integrations.
fn notification(
    evidence: &AlertEvidence,
    record: &NotificationRecord,
    shared_by: Option<usize>,
    repeats: usize,
    zone: &Zone,
) -> Event {
    let to =
        shared_by.map_or_else(|| record.receiver.clone(), |count| format!("{count} integrations"));
    let (kind, text) = headline(evidence, record, &to);

    let why = reasons::sent(evidence, record).filter(|_| record.outcome.is_completed());
    let (at, mut event) =
        event(record.at, kind, &text, &detail(evidence, record, why.as_deref(), repeats, zone));
    event.why = why;

    match record.outcome {
        NotificationOutcome::Silenced => event.silence = Some(record.cause.clone()),
        NotificationOutcome::Inhibited => event.alert = Some(record.cause.clone()),
        NotificationOutcome::Muted => {}
        _ => {
            event.integration = Some(record.integration.clone());
            event.attempts = Some(record.attempts);
            event.warnings = Some(record.warnings.clone());
        }
    }
    event.receiver = shared_by.is_none().then(|| record.receiver.clone());
    event.escalation.clone_from(&record.escalation);
    event.position = Position::of(&record.rule);
    (at, event)
}

/// Returns the event's kind and its text.
fn headline(
    evidence: &AlertEvidence,
    record: &NotificationRecord,
    to: &str,
) -> (&'static str, String) {
    let of_resolve = if record.firing { "" } else { " of the resolve" };
    match record.outcome {
        _ if record.omitted => ("failed", format!("Left out of the message to {to}")),
        NotificationOutcome::Notified
            if record.firing
                && let Some(rule) = &record.escalation =>
        {
            let text = match &*rule.when {
                "acknowledged" => format!("Notified {to} of the acknowledgement"),
                _ => format!("Escalated to {to}"),
            };
            ("notified", text)
        }
        NotificationOutcome::Notified | NotificationOutcome::Resolved => {
            ("notified", format!("Notified {to}{of_resolve}"))
        }
        NotificationOutcome::Withheld => {
            ("withheld", format!("Would have notified {to}{of_resolve}"))
        }
        NotificationOutcome::Failed if record.unconfirmed => {
            ("failed", format!("May have notified {to}{of_resolve}"))
        }
        NotificationOutcome::Failed => ("failed", format!("Could not notify {to}{of_resolve}")),
        NotificationOutcome::Pending => ("pending", format!("Notifying {to}")),
        muted if evidence.config.routing.mode == Mode::Backup => {
            (muted.as_str(), format!("tocsin found it {}", record.reason))
        }
        muted => (muted.as_str(), capitalize(&record.reason)),
    }
}

fn detail(
    evidence: &AlertEvidence,
    record: &NotificationRecord,
    why: Option<&str>,
    repeats: usize,
    zone: &Zone,
) -> String {
    if record.integration.is_empty() {
        return if record.comment.is_empty() { &record.rule.text } else { &record.comment }.clone();
    }

    let is_long_success = record.outcome.is_delivered()
        && !record.is_by_peer()
        && record.reason.chars().count() > MAX_RESPONSE_CHARS;
    let response = if is_long_success { "accepted" } else { &record.reason };
    let mut parts = vec![format!("{}: {response}", record.integration)];
    parts.extend(attempts(evidence, record, zone));

    if repeats > 0 {
        parts.push(format!("identical failures not shown: {repeats}"));
    }
    if record.backup {
        parts.push("as the backup".to_owned());
    }
    parts.extend(record.escalation.iter().map(ToString::to_string));
    parts.extend(record.warnings.iter().cloned());
    parts.extend(why.map(String::from));
    // An outcome gives the reason once for all integrations.
    if record.is_new == Some(true) && evidence.facts.is_none() {
        parts.extend(record.fallback_reason().map(|reason| format!("reason: {reason}")));
    }
    parts.join("; ")
}

/// Describes the attempts before the record's response, in its own flush and in earlier ones.
fn attempts(evidence: &AlertEvidence, record: &NotificationRecord, zone: &Zone) -> Vec<String> {
    if record.outcome == NotificationOutcome::Failed {
        let (count, first) = (record.attempts, zone.time(record.flushed_at));
        return Vec::from_iter((count > 1).then(|| format!("{count} attempts since {first}")));
    }

    let late = record.at.since(record.flushed_at);
    let mut parts = Vec::from_iter(describe_attempts(record.attempts, late, &record.last_error));

    let all = evidence.past.notifications.iter();
    let before =
        all.filter(|other| other.has_same_target(record) && other.flushed_at < record.flushed_at);
    let failed = before.take_while(|other| {
        other.outcome == NotificationOutcome::Failed && other.firing == record.firing
    });
    if let Some(first) = failed.last() {
        parts.push(format!(
            "{} after the first attempt",
            seconds(record.at.since(first.flushed_at))
        ));
    }
    parts
}
