//! The notes below the timeline: what it lacks, and what has changed since. Unlike the verdict, they
//! depend on when the question is asked.

use std::cmp::Reverse;

use super::absence::dropped_sentence;
use super::period;
use super::text::{gap_notes, list, seconds};
use crate::history::{Gap, Zone};
use crate::model::truncate_for_display;
use crate::views::explain::evidence::AlertEvidence;
use crate::views::explain::verdict::{Cause, Caveat, Doubt, Kind, Verdict};

pub(super) fn notes(
    evidence: &AlertEvidence,
    verdict: &Verdict<'_>,
    has_outcome: bool,
    zone: &Zone,
) -> Vec<String> {
    // No note repeats the verdict, which states its doubt unless an outcome replaces that.
    let stated = verdict.doubt.as_ref().filter(|_| !has_outcome);
    let mut notes = gaps(evidence, &verdict.caveats, stated, zone);

    if !matches!(verdict.kind(), Kind::Silenced) {
        notes.extend(evidence.near_misses.iter().map(|it| period::near_miss(evidence, it, zone)));
    }
    notes.extend(peers(evidence, &verdict.cause));
    notes.extend(not_resent(evidence));
    notes.extend(configuration(evidence, stated, zone));
    notes.extend(next_firing(evidence, zone));
    notes.extend(omissions(evidence));
    notes.extend(evidence.dropped.iter().map(|dropped| dropped_sentence(dropped, zone)));
    notes
}

fn gaps(
    evidence: &AlertEvidence,
    caveats: &[Caveat<'_>],
    stated: Option<&Doubt<'_>>,
    zone: &Zone,
) -> Vec<String> {
    let mut gaps = Vec::from_iter(&evidence.missing.gaps);
    // Only one downtime is named, and the longest explains the most.
    gaps.sort_by_key(|gap| match gap {
        Gap::Downtime(since, until) => Some(Reverse(until.since(*since))),
        _ => None,
    });

    gaps.retain(|gap| {
        !matches!(stated, Some(Doubt::Gap(said)) if said == gap)
            && !caveats.iter().any(|it| matches!(it, Caveat::Downtime(said) if said == gap))
    });
    gap_notes(gaps.into_iter(), zone)
}

fn peers(evidence: &AlertEvidence, cause: &Cause<'_>) -> Vec<String> {
    let mut notes = Vec::new();
    if evidence.missing.has_peers && matches!(cause, Cause::Delivered(_)) {
        notes.push(
            "Repeats that a cluster peer sent are missing here; run explain there too.".to_owned(),
        );
    }
    if evidence.missing.has_failed_peers {
        notes.push("A cluster peer is unreachable now. If it runs, it notifies too.".to_owned());
    }
    notes
}

fn not_resent(evidence: &AlertEvidence) -> Option<String> {
    let current = evidence.current.as_ref()?;
    (current.is_restored && current.restored_until.is_none()).then(|| {
        "Its sender has not resent the alert since the restart, so it may have resolved.".to_owned()
    })
}

fn configuration(evidence: &AlertEvidence, stated: Option<&Doubt<'_>>, zone: &Zone) -> Vec<String> {
    let config = &evidence.config;
    let mut notes = Vec::new();
    if let Some((at, receivers)) = &config.rerouted {
        let to = if receivers.is_empty() { "no receiver".to_owned() } else { list(receivers) };
        let at = zone.date_time(*at);
        notes.push(format!(
            "The configuration last changed at {at} and now routes this alert to {to}."
        ));
    }

    if config.has_failed_reload {
        notes.push(
            "The last reload failed, so the files on disk are not in effect. Run tocsin check-config \
             on them to see the error."
                .to_owned(),
        );
    }

    notes.extend(config.routing.disabled_escalations().iter().map(|rule| {
        let (file, line, to) = (&rule.file, rule.line, &rule.to);
        format!(
            "The escalation rule at {file}:{line} is disabled, because there is no receiver {to}."
        )
    }));

    let is_stated = matches!(stated, Some(Doubt::ConfigNotRecorded));
    if !config.is_recorded && !is_stated && !config.routing.routes.is_empty() {
        notes.push("The routes of that time were not recorded.".to_owned());
    }
    notes
}

fn next_firing(evidence: &AlertEvidence, zone: &Zone) -> Option<String> {
    let arrival = evidence.past.next_firing?.accepted_at;
    let (at, later) = (zone.date_time(arrival), seconds(arrival.since(evidence.at)));
    Some(format!("The alert fired again {later} later, at {at}."))
}

/// What a limit has left out of the response.
fn omissions(evidence: &AlertEvidence) -> Vec<String> {
    let mut notes = Vec::new();
    for (name, value) in &evidence.content.annotations {
        if value.contains("… (cut by tocsin: ") {
            let name = truncate_for_display(name);
            notes.push(format!("The annotation {name} was truncated on arrival: an alert's annotations are limited to 64 KiB."));
        }
    }
    if evidence.past.skipped > 0 {
        notes.push(format!("The timeline omits {} older notifications.", evidence.past.skipped));
    }
    notes
}
