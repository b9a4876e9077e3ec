//! Renders the events of a firing.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use super::text::{Event, event, host, seconds};
use super::{forwarding, notifications, upstream_events};
use crate::engine::links_to_rule;
use crate::history::{AlertContent, Gap, Origin, RecordedFiring, Rules, Zone, matching_routes};
use crate::model::{Silence, Timestamp, name_list, quote};
use crate::views::explain::evidence::AlertEvidence;
use crate::views::explain::response;

/// Until a resolve arrives, tocsin may page for the alert.
const LATE_RESOLVE: Duration = Duration::from_secs(5);

/// Returns the events, newest first.
pub(super) fn events(evidence: &AlertEvidence, zone: &Zone) -> Vec<response::Event> {
    let mut events = notifications::events(evidence, zone);
    events.extend(forwarding::events(evidence));
    events.extend(silences(evidence));
    events.extend(upstream_events::events(evidence, zone));
    events.extend(reloads(evidence));
    events.extend(changes(evidence));
    events.sort_by_key(|(at, _)| Reverse(*at));
    events.into_iter().map(|(_, event)| event).collect()
}

/// Returns when the alert ended, arrived and started.
fn changes(evidence: &AlertEvidence) -> Vec<Event> {
    let mut changes = Vec::new();
    for part in evidence.firing.parts.iter().rev() {
        changes.extend(part.resolved_at.map(|at| end(evidence, part, at)));
        if !part.received_at[0].is_zero() {
            let detail = arrival(&evidence.content);
            changes.push(event(part.accepted_at, "accepted", "Accepted by tocsin", &detail));
        }
    }

    if !evidence.is_resolve_only() {
        // An event's link need not lead to its sender.
        let link = &evidence.content.generator_url;
        let source = Some(host(link)).filter(|host| !host.is_empty() && links_to_rule(link));
        let detail = source.map(|host| format!("Pushed by {host}")).unwrap_or_default();
        changes.push(event(evidence.period().0, "firing", "Started firing", &detail));
    }
    changes
}

/// Returns the starts and ends of silences and acknowledgements, while tocsin had the firing alert.
fn silences(evidence: &AlertEvidence) -> Vec<Event> {
    let all = BTreeMap::from_iter(evidence.silences.iter().map(|(_, it)| (&it.id, &**it)));
    let (arrived, until) = (evidence.times().accepted_at, evidence.period().1);

    let mut events = Vec::new();
    for silence in all.values() {
        let Silence { id, starts_at, ends_at, created_by, comment, .. } = silence;
        let by = Silence::by(created_by);
        let (kind, start, end) = if silence.is_acknowledgement() {
            ("acknowledged", format!("Acknowledged{by}"), format!("Acknowledgement{by} ended"))
        } else {
            ("silenced", format!("Silence{by} started"), format!("Silence{by} ended"))
        };
        let how = if silence.updated_at >= *ends_at { "Removed early" } else { "Expired" };

        // One silence can have several IDs, and starts with the first of them.
        let is_continuation = all.values().any(|other| {
            (continues(silence, other) || continues(other, silence))
                && (other.starts_at, &other.id) < (*starts_at, id)
        });
        let is_continued = all.values().any(|other| continues(other, silence));
        let has_ended = (arrived..until).contains(ends_at) && !is_continued;

        let start = (*starts_at >= arrived && !is_continuation)
            .then(|| event(*starts_at, kind, &start, comment));
        for (at, mut event) in
            start.into_iter().chain(has_ended.then(|| event(*ends_at, "ended", &end, how)))
        {
            event.silence = (!silence.is_acknowledgement()).then(|| id.to_string());
            events.push((at, event));
        }
    }
    events
}

/// A handover or an edit replaces a silence with one that has another ID.
fn continues(new: &Silence, old: &Silence) -> bool {
    !old.is_acknowledgement()
        && !new.is_acknowledgement()
        && (new.starts_at..new.ends_at).contains(&old.ends_at)
        && (&new.created_by, &new.matcher_sets) == (&old.created_by, &old.matcher_sets)
}

fn end(evidence: &AlertEvidence, firing: &RecordedFiring, at: Timestamp) -> Event {
    let was_down = |gap: &Gap| matches!(gap, Gap::Downtime(..)) && gap.touches(at, at);
    let delay = firing.received_at[1].since(at);
    let late = format!("tocsin received the resolve {} later", seconds(delay));

    let (text, detail) = if firing.timed_out && evidence.gaps.iter().any(was_down) {
        ("Timed out", "tocsin was down, and so received no resend")
    } else if firing.timed_out {
        ("Timed out", "Its sender did not resend it")
    } else if firing.received_at[1].is_zero() {
        ("No longer firing", "The history does not record when or how it ended")
    } else {
        ("Resolved", if delay > LATE_RESOLVE { &late } else { "" })
    };
    event(at, "resolved", text, detail)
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

/// Returns the reloads that have changed the firing alert's receivers.
fn reloads(evidence: &AlertEvidence) -> Vec<Event> {
    let receivers = |rules: &Rules| {
        let routes = rules.plan().into_iter().flat_map(|it| matching_routes(it, evidence.labels()));
        match Vec::from_iter(routes.map(|(_, route)| &route.options.receiver)) {
            names if names.is_empty() => "no receiver".to_owned(),
            names => name_list(&names),
        }
    };

    let changes = evidence.configs.periods.array_windows().filter_map(|[(at, new), (_, old)]| {
        let (new, old) = (receivers(new), receivers(old));
        let detail = format!("Routed to {new} instead of {old}");
        (new != old && *at >= evidence.times().accepted_at)
            .then(|| event(*at, "configured", "Configuration changed", &detail))
    });
    changes.collect()
}
