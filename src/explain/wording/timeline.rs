//! Renders the events of a firing, and what happens next.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use super::text::{Event, capitalize, event, host, list, seconds};
use super::{forwards, period, reasons, upstream_events};
use crate::engine::{NotifyStatus, links_to_rule};
use crate::explain::evidence::{AlertEvidence, Mode, Routing};
use crate::explain::response::{self, Next, Position};
use crate::history::{
    AlertContent, MAX_RESPONSE_CHARS, NotificationOutcome, NotificationRecord, Origin,
    RecordedFiring, Zone, describe_attempts,
};
use crate::model::{EscalateWhen, Escalation, Silence, Timestamp, quote};

/// Until a resolve arrives, tocsin may page for the alert.
const LATE_RESOLVE: Duration = Duration::from_secs(5);

/// If more integrations than this have the same outcome in one flush, they share one event.
const MAX_SEPARATE_TARGETS: usize = 5;

/// Returns the events, newest first.
pub(super) fn events(evidence: &AlertEvidence, zone: &Zone) -> Vec<response::Event> {
    let mut events = notifications(evidence, zone);
    events.extend(forwards::events(evidence));
    let upstream = evidence.alertmanagers.silences.iter().map(|(_, silence)| silence);
    let silences: BTreeMap<_, _> =
        upstream.chain(&evidence.silences).map(|it| (&it.id, it)).collect();
    events.extend(silences.values().flat_map(|silence| silence_events(evidence, silence)));
    events.extend(upstream_events::events(evidence, zone));
    events.extend(reasons::held_events(evidence));
    events.extend(evidence.alertmanagers.outages.iter().flat_map(period::outage_events));
    events.extend(reloads(evidence));
    events.extend(changes(evidence));
    events.sort_by_key(|(at, _)| Reverse(*at));
    events.into_iter().map(|(_, event)| event).collect()
}

/// Returns what will happen if nothing changes, in order.
pub(super) fn next(evidence: &AlertEvidence) -> Vec<Next> {
    let is_shadow = evidence.config.routing.mode == Mode::Shadow;
    let current = evidence.current.as_ref().filter(|current| current.mute.is_none() && !is_shadow);
    let Some(current) = current else { return Vec::new() };

    let expiry = if current.statuses.is_empty() {
        "Time out in tocsin, unless its sender resends it"
    } else if current
        .statuses
        .iter()
        .all(|found| matches!(found.status, NotifyStatus::Pending { .. }))
    {
        "Drop the alert without a notification, unless its sender resends it"
    } else {
        "Resolve, unless its sender resends it"
    };
    let mut next = Vec::from_iter(current.restored_until.map(|at| (at, expiry.to_owned())));

    for found in &current.statuses {
        let name = &found.receiver;
        let (at, text) = match found.status {
            NotifyStatus::Notified { .. }
                if evidence.is_stranded()
                    && let Some(acknowledgement) = &current.acknowledgement =>
            {
                let text = format!("The acknowledgement ends: notify {name} at the next flush");
                (Some(acknowledgement.ends_at), text)
            }
            NotifyStatus::Notified { next, .. } | NotifyStatus::NotifiedBefore { next, .. } => {
                (next, format!("Notify {name} again if still firing"))
            }
            NotifyStatus::Pending { .. } if current.restored_until.is_some() => continue,
            NotifyStatus::Pending { next } if current.is_restored => {
                (next, format!("Notify {name} if still firing"))
            }
            NotifyStatus::Pending { next } => (next, format!("Notify {name}")),
            NotifyStatus::PeersFirst { next } => {
                (next, format!("Notify {name}, unless a peer has"))
            }
            NotifyStatus::Failed { next, .. } => {
                (next, format!("Retry {name}/{}", found.integration))
            }
            NotifyStatus::Withheld { .. } | NotifyStatus::Queued | NotifyStatus::Forwarded => {
                continue;
            }
        };
        next.extend(at.map(|at| (at, text)));
    }

    next.extend(current.escalations.iter().map(|next| {
        let Escalation { to, when, file, line, .. } = &*next.rule;
        let unless = match when {
            EscalateWhen::Undelivered => "delivered",
            EscalateWhen::Unacknowledged => "acknowledged",
            EscalateWhen::Acknowledged => "unacknowledged",
        };
        (next.at, format!("Escalate to {to} unless {unless} ({file}:{line})"))
    }));

    next.sort();
    next.dedup();
    next.into_iter().map(|(at, text)| Next { at: at.to_rfc3339_millis(), text }).collect()
}

/// Returns when the alert ended, arrived and started.
fn changes(evidence: &AlertEvidence) -> Vec<Event> {
    let Some(last) = evidence.firing() else { return Vec::new() };
    let mut changes = Vec::new();
    for firing in [last].into_iter().chain(evidence.interrupted()) {
        changes.extend(firing.resolved_at.map(|at| end(evidence, firing, at)));
        if !firing.received_at[0].is_zero() {
            let detail = arrival(&evidence.content);
            changes.push(event(firing.accepted_at, "accepted", "Accepted by tocsin", &detail));
        }
    }
    if evidence.is_resolve_only() {
        return changes;
    }

    // An event's link need not lead to its sender.
    let link = &evidence.content.generator_url;
    let source = Some(host(link)).filter(|host| !host.is_empty() && links_to_rule(link));
    let ahead = Some(last.pushed_start().since(last.starts_at)).filter(|ahead| ahead.as_secs() > 0);
    let parts = [
        source.map(|host| format!("Pushed by {host}")),
        ahead.map(|ahead| {
            format!(
                "It fires on arrival, although its startsAt is {} in the future",
                seconds(ahead)
            )
        }),
    ];
    let detail = parts.into_iter().flatten().collect::<Vec<_>>().join("; ");
    changes.push(event(last.began(), "firing", "Started firing", &detail));
    changes
}

/// Returns the start and the end of a silence or an acknowledgement, if tocsin had the firing alert
/// then.
fn silence_events(evidence: &AlertEvidence, silence: &Silence) -> Vec<Event> {
    let Silence { starts_at, ends_at, created_by: by, comment, .. } = silence;
    let (kind, start, end) = if silence.is_acknowledgement() {
        ("acknowledged", format!("Acknowledged by {by}"), format!("Acknowledgement by {by} ended"))
    } else {
        ("silenced", format!("Silence by {by} started"), format!("Silence by {by} ended"))
    };
    let (end, how) = match successor(evidence, silence) {
        Some(next) => (format!("Silence by {by} continues"), format!("As silence {}", next.id)),
        None if silence.updated_at >= *ends_at => (end, "Removed early".to_owned()),
        None => (end, "Expired".to_owned()),
    };
    let arrived = evidence.firing().map_or(evidence.began, |firing| firing.accepted_at);
    let until = evidence.ended().unwrap_or(evidence.at);
    let events = [
        (*starts_at >= arrived).then(|| event(*starts_at, kind, &start, comment)),
        (arrived..until).contains(ends_at).then(|| event(*ends_at, "ended", &end, &how)),
    ];
    let mut events: Vec<Event> = events.into_iter().flatten().collect();
    if !silence.is_acknowledgement() {
        events.iter_mut().for_each(|(_, event)| event.silence = Some(silence.id.to_string()));
    }
    events
}

/// A handover or an edit replaces a silence with one that has another ID.
fn successor<'a>(evidence: &'a AlertEvidence, old: &Silence) -> Option<&'a Silence> {
    let upstream = evidence.alertmanagers.silences.iter().map(|(_, silence)| silence);
    upstream.chain(&evidence.silences).map(|silence| &**silence).find(|new| {
        !old.is_acknowledgement()
            && !new.is_acknowledgement()
            && (new.starts_at..new.ends_at).contains(&old.ends_at)
            && (&new.created_by, &new.matcher_sets) == (&old.created_by, &old.matcher_sets)
    })
}

fn end(evidence: &AlertEvidence, firing: &RecordedFiring, at: Timestamp) -> Event {
    if firing.timed_out && evidence.missing.was_down_at(at) {
        event(at, "resolved", "Timed out", "tocsin was down, and so received no resend")
    } else if firing.timed_out {
        event(at, "resolved", "Timed out", "Its sender did not resend it")
    } else if firing.received_at[1].is_zero() {
        event(
            at,
            "resolved",
            "No longer firing",
            "The history does not record when or how it ended",
        )
    } else if firing.received_at[1].since(at) > LATE_RESOLVE {
        let delay = seconds(firing.received_at[1].since(at));
        event(at, "resolved", "Resolved", &format!("tocsin received the resolve {delay} later"))
    } else {
        event(at, "resolved", "Resolved", "")
    }
}

/// Formats `Saved on disk; from Prometheus/3.5.3 at 127.0.0.1; cluster="eu1" added`.
fn arrival(content: &AlertContent) -> String {
    let Origin { sender, labels } = &content.origin;
    let mut parts = vec!["Saved on disk".to_owned()];
    parts.extend((!sender.is_empty()).then(|| format!("from {sender}")));
    if let Some(pushed) = labels {
        parts.extend(content.labels.beside(pushed).filter_map(|(name, value, old)| match old {
            None => Some(format!("{name}={} added", quote(value))),
            Some(old) => {
                (old != value).then(|| format!("{name}={} was {}", quote(value), quote(old)))
            }
        }));
        let removed = pushed.beside(&content.labels).filter(|(.., new)| new.is_none());
        parts.extend(removed.map(|(name, value, _)| format!("{name}={} removed", quote(value))));
    }
    parts.join("; ")
}

/// Returns the reloads that changed the routing while the alert was firing. Even one that leaves its
/// receivers alone can make it notify early.
fn reloads(evidence: &AlertEvidence) -> Vec<Event> {
    let arrived = evidence.firing().map(|firing| firing.accepted_at).unwrap_or_default();
    let changes = evidence.config.periods.windows(2).filter_map(|pair| {
        let [(at, new), (_, old)] = pair else { return None };
        let group_by = |routing: &Routing| {
            Vec::from_iter(
                routing.routes.iter().map(|route| route.options.group_labels(evidence.labels())),
            )
        };
        let is_regrouped = group_by(new) != group_by(old);

        let [new, old] = [new, old].map(|routing| match routing.receivers() {
            receivers if receivers.is_empty() => "no receiver".to_owned(),
            receivers => list(&receivers),
        });
        let detail = if new == old && is_regrouped {
            format!("Still routed to {new}, but group_by moved it to another group")
        } else if new == old && evidence.config.routing.mode == Mode::Fallback {
            // Finding the Alertmanagers changes the configuration too.
            return None;
        } else if new == old {
            format!("Still routed to {new}")
        } else {
            format!("Routed to {new} instead of {old}")
        };
        (*at >= arrived).then(|| event(*at, "configured", "Configuration changed", &detail))
    });
    changes.collect()
}

fn notifications(evidence: &AlertEvidence, zone: &Zone) -> Vec<Event> {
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
    let of_resolve = if record.firing { "" } else { " of the resolve" };
    let (kind, text) = match record.outcome {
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
        muted if evidence.config.routing.mode == Mode::Fallback => {
            (muted.as_str(), format!("tocsin found it {}", record.reason))
        }
        muted => (muted.as_str(), capitalize(&record.reason)),
    };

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
    if record.outcome == NotificationOutcome::Failed {
        let (count, first) = (record.attempts, zone.time(record.flushed_at));
        parts.extend((count > 1).then(|| format!("{count} attempts since {first}")));
    } else {
        let late = record.at.since(record.flushed_at);
        parts.extend(describe_attempts(record.attempts, late, &record.last_error));
        let before =
            evidence.past.notifications.iter().filter(|other| {
                other.has_same_target(record) && other.flushed_at < record.flushed_at
            });
        let failed = before.take_while(|other| {
            other.outcome == NotificationOutcome::Failed && other.firing == record.firing
        });
        let late = failed.last().map(|first| seconds(record.at.since(first.flushed_at)));
        parts.extend(late.map(|late| format!("{late} after the first attempt")));
    }

    if repeats > 0 {
        parts.push(format!("identical failures not shown: {repeats}"));
    }
    if record.fallback {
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
