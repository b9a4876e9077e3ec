//! The notes: facts outside the record that change what the reader does next.

use std::cmp::Reverse;

use super::absence::dropped_sentence;
use super::text::{gap_notes, host, seconds};
use crate::history::{FiringRecord, Gap, Missing, NotificationRecord, Zone, matching_routes};
use crate::model::{
    Forwarding, MatchType, Silence, SilenceMatcher, name_list, quote, sentence,
    truncate_for_display,
};
use crate::views::explain::evidence::{AlertEvidence, NearMiss};

const MAX_UNUSABLE_SILENCES: usize = 2;
const MAX_WARNINGS: usize = 3;

pub(super) fn notes(evidence: &AlertEvidence, record: &FiringRecord, zone: &Zone) -> Vec<String> {
    let mut notes = doubts(evidence, record, zone);
    notes.extend(arrival(evidence, zone));
    notes.extend(lifetime(evidence, zone));
    notes.extend(warnings(evidence));

    if evidence.silences.iter().all(|(_, silence)| silence.is_acknowledgement()) {
        notes.extend(evidence.near_misses.iter().map(|miss| near_miss(evidence, miss, zone)));
        notes.extend(unusable_silences(evidence));
    }
    notes.extend(configuration(evidence, zone));

    if let Some(next) = evidence.past.next_firing {
        notes.push(format!("The alert fired again at {}.", zone.date_time(next.accepted_at)));
    }
    if evidence.past.skipped > 0 {
        notes.push(format!("The timeline omits {} older notifications.", evidence.past.skipped));
    }
    notes.extend(evidence.dropped.iter().map(|dropped| dropped_sentence(dropped, zone)));
    notes
}

/// Where a notification may have come from that the record lacks.
fn doubts(evidence: &AlertEvidence, record: &FiringRecord, zone: &Zone) -> Vec<String> {
    let (sources, (began, end)) = (&evidence.sources, evidence.period());
    let missing = evidence.missing.as_ref().filter(|_| !evidence.is_resolve_only());
    let mut notes = Vec::from_iter(
        missing.map(|it| sentence(&format!("The history is incomplete: {}", it.describe(zone)))),
    );

    // Only one downtime is named, and the longest explains the most.
    let mut gaps = Vec::from_iter(evidence.gaps.iter().filter(|gap| gap.touches(began, end)));
    gaps.retain(|gap| !matches!(missing, Some(Missing::Gap(said)) if said == *gap));
    gaps.sort_by_key(|gap| match gap {
        Gap::Downtime(since, until) => Some(Reverse(until.since(*since))),
        _ => None,
    });
    notes.extend(gap_notes(gaps.into_iter(), zone));

    if matches!(record.forwarding, Forwarding::Pending | Forwarding::Rejected | Forwarding::GivenUp)
    {
        notes.push("If its sender also pushes to an Alertmanager, that may have notified.".into());
    }
    if sources.has_failed_peers {
        notes.push("A cluster peer is unreachable now. If it runs, it notifies too.".into());
    } else if sources.has_peers {
        notes.push("A cluster peer may have notified too; run explain there.".into());
    }
    notes
}

/// Why the firing came late, or only as its resolve.
fn arrival(evidence: &AlertEvidence, zone: &Zone) -> Option<String> {
    if evidence.is_resolve_only() {
        return None;
    }
    if let Some(push) = &evidence.unauthorized {
        return Some(format!("Before the alert arrived, {}", dropped_sentence(push, zone)));
    }
    let end = evidence.times().resolved_at.filter(|_| evidence.is_first_seen_resolved())?;
    let late = seconds(evidence.times().accepted_at.since(end));
    let sender = Some(&*evidence.content.origin.sender).filter(|sender| !sender.is_empty());
    let from = sender.map(|sender| format!(" from {sender}")).unwrap_or_default();
    Some(format!("Only the alert's resolve arrived{from}, {late} after its endsAt."))
}

/// Why the alert still fires or is not repeated, although its sender has not said so.
fn lifetime(evidence: &AlertEvidence, zone: &Zone) -> Vec<String> {
    let live = &evidence.sources.live;
    let mut disagreements = live.disagreements.iter().filter(|_| evidence.is_latest());
    let mut notes = Vec::from_iter(disagreements.rfind(|it| it.labels == *evidence.labels()).map(|it| {
        let (resolved_by, fired_by) = (host(&it.resolved_by), host(&it.fired_by));
        format!("Two senders disagree: {resolved_by} resolves the alert, and {fired_by} keeps it firing.")
    }));
    let Some(current) = evidence.current() else { return notes };

    if let Some(until) = current.restored_until {
        let until = zone.time(until);
        notes.push(format!(
            "The alert timed out while tocsin was down. Unless it is resent, it ends at {until}."
        ));
    } else if current.is_in_grace && !current.alert.timeout {
        notes.push(format!(
            "The sender has not resent the alert since {}. It is firing only through \
             --alerts.timeout-grace, until {}.",
            zone.time(current.alert.updated_at),
            zone.time(current.alert.ends_at)
        ));
    } else if current.is_restored {
        notes.push("Its sender has not resent the alert since the restart.".into());
    }

    if let Some(ack) = live.acknowledgements(current).into_iter().max_by_key(|ack| ack.ends_at) {
        let (by, until) = (truncate_for_display(&ack.created_by), zone.date_time(ack.ends_at));
        notes.push(format!(
            "{by} acknowledged the alert until {until}. That stops the backup, repeats and \
             escalations, but not Alertmanager."
        ));
    }
    notes
}

/// The warnings about delivered messages, such as a failed template.
pub(super) fn warnings(evidence: &AlertEvidence) -> Vec<String> {
    let is_wanted = |record: &&NotificationRecord| {
        let is_sent = record.outcome.is_completed() && !record.omitted;
        record.firing && is_sent && evidence.is_asked_about(&record.receiver)
    };
    let mut all = Vec::new();
    for record in evidence.past.notifications.iter().rev().filter(is_wanted) {
        let (receiver, integration) = record.target();
        for text in &record.warnings {
            let warning = sentence(&format!("Warning for {receiver}/{integration}: {text}"));
            if all.len() < MAX_WARNINGS && !all.contains(&warning) {
                all.push(warning);
            }
        }
    }
    all
}

fn near_miss(evidence: &AlertEvidence, miss: &NearMiss, zone: &Zone) -> String {
    let (silence, began) = (&miss.silence, evidence.period().0);
    let name = format!("The silence {}{}", silence.id, Silence::by(&silence.created_by));

    match &miss.matcher {
        None if silence.starts_at > began => {
            format!("{name} matches, but starts only at {}.", zone.date_time(silence.starts_at))
        }
        None => {
            let before = seconds(began.since(silence.ends_at));
            format!("{name} matches, but ended {before} before the alert started.")
        }
        Some(matcher) => {
            let found = evidence.labels().get(&matcher.name).map_or_else(
                || "no such label".to_owned(),
                |value| quote(&*truncate_for_display(value)).to_string(),
            );
            let matcher = matcher.to_string();
            let matcher = truncate_for_display(&matcher);
            format!("{name} does not match: it has {matcher}, and the alert has {found}.")
        }
    }
}

/// The active silences that may match the firing alert, but cannot be applied.
fn unusable_silences(evidence: &AlertEvidence) -> Vec<String> {
    let live = &evidence.sources.live;
    // Regexes are not run: they are what cannot be applied.
    let may_match = |matcher: &SilenceMatcher| {
        let is_equal = evidence.labels().get(&matcher.name).unwrap_or_default() == matcher.value;
        matcher.kind.is_regex() || is_equal == (matcher.kind == MatchType::Equal)
    };

    let delivery = live.delivery.iter().filter(|_| evidence.current().is_some());
    let notes = delivery.flat_map(|view| view.silences().iter()).filter_map(|(silence, _)| {
        let is_candidate = silence.starts_at <= live.at
            && silence.matcher_sets.iter().any(|set| set.iter().all(may_match));
        let why = is_candidate.then(|| silence.warning(live.at))??;
        let (id, by) = (&silence.id, Silence::by(&silence.created_by));
        Some(sentence(&format!("The silence {id}{by} may be meant for this alert. {why}")))
    });
    notes.take(MAX_UNUSABLE_SILENCES).collect()
}

fn configuration(evidence: &AlertEvidence, zone: &Zone) -> Vec<String> {
    let sources = &evidence.sources;
    let then = Vec::from_iter(evidence.routes().into_iter().map(|(_, it)| &it.options.receiver));
    let routes =
        sources.rules.plan().into_iter().flat_map(|it| matching_routes(it, evidence.labels()));
    let now = Vec::from_iter(routes.map(|(_, route)| &route.options.receiver));

    let mut notes = Vec::new();
    if let Some(at) = evidence.configs.last_at.filter(|_| now != then) {
        let to = if now.is_empty() { "no receiver".to_owned() } else { name_list(&now) };
        let at = zone.date_time(at);
        notes.push(format!(
            "The configuration last changed at {at} and now routes this alert to {to}."
        ));
    }
    if sources.has_failed_reload {
        notes.push("The last reload failed, so the files on disk are not in effect.".to_owned());
    }

    let broken = evidence.rules().plan().into_iter().flat_map(|plan| plan.broken_escalations());
    for (rule, name) in broken.filter(|(rule, _)| rule.from.iter().any(|it| then.contains(&it))) {
        let (file, line) = (&rule.file, rule.line);
        notes.push(format!(
            "The escalation rule at {file}:{line} is disabled, because there is no receiver {name}."
        ));
    }
    notes
}
