//! Renders the events of a firing.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use super::text::{Event, event, host, list, seconds};
use super::{forwards, notifications, period, reasons, upstream_events};
use crate::engine::links_to_rule;
use crate::history::{AlertContent, Origin, RecordedFiring, Zone};
use crate::model::{Silence, Timestamp, quote};
use crate::views::explain::evidence::{AlertEvidence, Mode, Routing};
use crate::views::explain::response;

/// Until a resolve arrives, tocsin may page for the alert.
const LATE_RESOLVE: Duration = Duration::from_secs(5);

/// Returns the events, newest first.
pub(super) fn events(evidence: &AlertEvidence, zone: &Zone) -> Vec<response::Event> {
    let mut events = notifications::events(evidence, zone);
    events.extend(forwards::events(evidence));
    let silences: BTreeMap<_, _> = all_silences(evidence).map(|it| (&it.id, it)).collect();
    events.extend(silences.values().flat_map(|silence| silence_events(evidence, silence)));
    events.extend(upstream_events::events(evidence, zone));
    events.extend(reasons::held_events(evidence));
    events.extend(evidence.alertmanagers.outages.iter().flat_map(period::outage_events));
    events.extend(reloads(evidence));
    events.extend(changes(evidence));
    events.sort_by_key(|(at, _)| Reverse(*at));
    events.into_iter().map(|(_, event)| event).collect()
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
    let Silence { starts_at, ends_at, created_by, comment, .. } = silence;
    let by = Silence::by(created_by);
    let (kind, start, end) = if silence.is_acknowledgement() {
        ("acknowledged", format!("Acknowledged{by}"), format!("Acknowledgement{by} ended"))
    } else {
        ("silenced", format!("Silence{by} started"), format!("Silence{by} ended"))
    };
    let next = all_silences(evidence).find(|new| continues(new, silence));
    let (end, how) = match next {
        Some(next) => (format!("Silence{by} continues"), format!("As silence {}", next.id)),
        None if silence.updated_at >= *ends_at => (end, "Removed early".to_owned()),
        None => (end, "Expired".to_owned()),
    };
    let arrived = evidence.firing().map_or(evidence.began, |firing| firing.accepted_at);
    let until = evidence.ended().unwrap_or(evidence.at);

    // One author's silence is one silence, under however many IDs.
    let is_same = |other: &Silence| other.created_by == *created_by;
    let has_begun = all_silences(evidence).filter(|other| is_same(other)).any(|other| {
        (continues(silence, other) || continues(other, silence))
            && (other.starts_at, &other.id) < (*starts_at, &silence.id)
    });
    let has_ended = (arrived..until).contains(ends_at) && !next.is_some_and(is_same);
    let events = [
        (*starts_at >= arrived && !has_begun).then(|| event(*starts_at, kind, &start, comment)),
        has_ended.then(|| event(*ends_at, "ended", &end, &how)),
    ];
    let mut events: Vec<Event> = events.into_iter().flatten().collect();
    if !silence.is_acknowledgement() {
        events.iter_mut().for_each(|(_, event)| event.silence = Some(silence.id.to_string()));
    }
    events
}

fn all_silences(evidence: &AlertEvidence) -> impl Iterator<Item = &Silence> {
    let upstream = evidence.alertmanagers.silences.iter().map(|(_, silence)| silence);
    upstream.chain(&evidence.silences).map(|silence| &**silence)
}

/// A handover or an edit replaces a silence with one that has another ID.
fn continues(new: &Silence, old: &Silence) -> bool {
    !old.is_acknowledgement()
        && !new.is_acknowledgement()
        && (new.starts_at..new.ends_at).contains(&old.ends_at)
        && new.matcher_sets == old.matcher_sets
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
        } else if new == old && evidence.config.routing.mode == Mode::Backup {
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
