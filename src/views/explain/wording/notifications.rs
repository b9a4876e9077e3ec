//! Renders the events of tocsin's own notifications, and of its decisions to wait.

use super::text::{Event, capitalize, event};
use crate::engine::DecisionReason;
use crate::history::{
    MAX_RESPONSE_CHARS, NotificationOutcome, NotificationRecord, Zone, describe_attempts,
    describe_decision, rules_at,
};
use crate::model::NotificationReason;
use crate::views::explain::evidence::AlertEvidence;
use crate::views::explain::response::Position;

/// If more integrations than this have the same outcome in one flush, they share one event.
const MAX_SEPARATE_TARGETS: usize = 5;

pub(super) fn events(evidence: &AlertEvidence, zone: &Zone) -> Vec<Event> {
    let own = evidence.past.notifications.iter().filter(|it| !it.outcome.is_upstream());
    let all = without_repeated_failures(own.filter(|it| evidence.is_asked_about(&it.receiver)));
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
    events.chain(delays(evidence)).collect()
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
    let (kind, text) = headline(record, &to);

    let why = why_sent(evidence, record).filter(|_| record.outcome.is_completed());
    let (at, mut event) =
        event(record.at, kind, &text, &detail(record, why.as_deref(), repeats, zone));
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
fn headline(record: &NotificationRecord, to: &str) -> (&'static str, String) {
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
        muted => (muted.as_str(), format!("{} for {to}", capitalize(&record.reason))),
    }
}

fn detail(record: &NotificationRecord, why: Option<&str>, repeats: usize, zone: &Zone) -> String {
    if record.integration.is_empty() {
        return if record.comment.is_empty() { &record.rule.text } else { &record.comment }.clone();
    }

    let is_long_success = record.outcome.is_delivered()
        && !record.is_by_peer()
        && record.reason.chars().count() > MAX_RESPONSE_CHARS;
    let response = if is_long_success { "accepted" } else { &record.reason };
    let mut parts = vec![format!("{}: {response}", record.integration)];

    let (count, took) = (record.attempts, record.at.since(record.flushed_at));
    if record.outcome == NotificationOutcome::Failed {
        let first = zone.time(record.flushed_at);
        parts.extend((count > 1).then(|| format!("{count} attempts since {first}")));
    } else {
        parts.extend(describe_attempts(count, took, &record.last_error));
    }

    parts.extend((repeats > 0).then(|| format!("identical failures not shown: {repeats}")));
    parts.extend(record.backup.then(|| "as the backup".to_owned()));
    parts.extend(record.escalation.iter().map(ToString::to_string));
    parts.extend(record.warnings.iter().cloned());
    parts.extend(why.map(String::from));
    parts.join("; ")
}

/// Says why a notification had this firing alert. `None` if that is not recorded.
fn why_sent(evidence: &AlertEvidence, record: &NotificationRecord) -> Option<String> {
    if !record.firing || record.why.is_empty() {
        return None;
    }
    if let Some(reason) = decision(evidence, record) {
        return Some(describe_decision(reason, None, None));
    }

    let is = |reason: NotificationReason| record.why == reason.as_str();
    let why = match record.is_new {
        Some(true) if is(NotificationReason::NewAlertsAdded) => "the alert joined its group",
        Some(false) if is(NotificationReason::NewAlertsAdded) => "other alerts joined its group",
        _ if is(NotificationReason::SomeAlertsResolved) => "other alerts of its group resolved",
        _ => &record.why,
    };
    Some(why.to_owned())
}

/// The engine's own reason for a notification. A decision names an integration by its position.
fn decision(evidence: &AlertEvidence, record: &NotificationRecord) -> Option<DecisionReason> {
    let plan = rules_at(&evidence.configs.periods, record.flushed_at)?.plan()?;
    let mut integrations = plan.receiver(&record.receiver)?.integrations.iter();
    let position = integrations.position(|(id, _)| id.short_name() == record.integration)?;
    let decision = evidence.past.decisions.iter().find(|decision| {
        !decision.reason.withholds()
            && decision.at == record.flushed_at
            && decision.is_for(&record.receiver)
            && decision.integration.map(usize::from) == Some(position)
    });
    decision.map(|decision| decision.reason)
}

/// Returns an event for each change to a wait that not every alert has.
fn delays(evidence: &AlertEvidence) -> Vec<Event> {
    use DecisionReason::{AlreadyNotified, Covered, GroupInterval, GroupWait, Peers};
    let plan = evidence.rules().plan().map(AsRef::as_ref);

    let mut events = Vec::new();
    for (_, route) in evidence.routes() {
        let receiver = &route.options.receiver;
        let held = evidence.past.decisions.iter().filter(|decision| {
            decision.reason.withholds()
                && decision.is_for(receiver)
                && evidence.is_asked_about(receiver)
        });
        let mut held = Vec::from_iter(held.rev());
        held.dedup_by_key(|decision| decision.reason);
        held.retain(|it| {
            !matches!(it.reason, GroupWait | GroupInterval | Peers | Covered | AlreadyNotified)
        });

        events.extend(held.iter().rev().map(|decision| {
            let wait = describe_decision(decision.reason, Some(&route.options), plan);
            event(
                decision.at,
                "held",
                &format!("Delayed for {receiver}"),
                &format!("Waiting for {wait}"),
            )
        }));
    }
    events
}
