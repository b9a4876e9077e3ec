//! Splits a shadow's history into firings, and classifies each.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use super::classify::{Case, Causes, Class, Target};
use crate::history::{Gap, RecordedFiring, ShadowPeriod};
use crate::model::{Fingerprint, HashedMap, LabelSet, Receipt, Timestamp, hash_labels};

/// Clients may round `startsAt` down to whole seconds.
const START_TOLERANCE: Duration = Duration::from_secs(1);

/// The result for one firing and one integration.
#[derive(Debug)]
pub(super) struct Finding<'a> {
    pub(super) class: Class,
    pub(super) labels: &'a LabelSet,
    pub(super) firing: &'a RecordedFiring,
    pub(super) target: Target<'a>,
    /// What the Alertmanagers did instead of notifying, if that is known.
    pub(super) upstream: Option<String>,
}

/// Messages to one integration that failed to render with the same error.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Unrendered<'a> {
    pub(super) target: Target<'a>,
    pub(super) error: &'a str,
    /// The time of the last such message.
    pub(super) at: Timestamp,
    /// One of its alerts.
    pub(super) labels: &'a LabelSet,
}

/// Classifies the firings that arrived within `window`, oldest first. `deadline` gives an alert's
/// deadline under the shadow's timers.
pub(super) fn findings<'a>(
    period: &'a ShadowPeriod,
    causes: &'a Causes,
    gaps: &'a [Gap],
    window: &Range<Timestamp>,
    deadline: impl Fn(&LabelSet) -> Duration,
) -> Vec<Finding<'a>> {
    let mut by_alert = HashedMap::<Vec<&(LabelSet, RecordedFiring)>>::default();
    for firing in &period.firings {
        by_alert.entry(hash_labels(&firing.0)).or_default().push(firing);
    }

    let mut findings = Vec::new();
    for (alert, firings) in by_alert {
        let records = period.records.get(&alert).map_or(&[][..], Vec::as_slice);
        let position = |at| records.partition_point(|(record, _)| record.at < at);
        let mut previous_end = None;
        for (index, (labels, firing)) in firings.iter().copied().enumerate() {
            let start = start_of(firing, previous_end);
            let end = firing.resolved_at.unwrap_or(window.end);
            // A notification can come after the firing's end, so it lasts until the next one.
            let next = firings.get(index + 1).map(|(_, next)| start_of(next, Some(end)));
            let (before_next, _) = records.split_at(next.map_or(records.len(), position));
            let (earlier, records) = before_next.split_at(position(start).min(before_next.len()));

            let case = Case {
                period: start..end,
                previous_end: previous_end.replace(end),
                predates_shadow: start + START_TOLERANCE < period.started_at,
                records,
                earlier,
                deadline: deadline(labels),
                causes,
                gaps,
            };

            let targets = case.targets().into_iter().filter(|_| start >= window.start);
            findings.extend(targets.map(|target| {
                let class = case.classify(target);
                let needs_reason = matches!(class, Class::OnlyTocsin | Class::Unknown);
                let upstream = needs_reason.then(|| upstream(&case, target)).flatten();
                Finding { class, labels, firing, target, upstream }
            }));
        }
    }

    findings.sort_by_key(|finding| (finding.firing.accepted_at, finding.labels.as_packed()));
    findings
}

/// An alert that timed out can resume with its old `startsAt`.
fn start_of(firing: &RecordedFiring, previous_end: Option<Timestamp>) -> Timestamp {
    previous_end.map_or_else(|| firing.began(), |end| firing.began().max(end))
}

fn upstream(case: &Case<'_>, target: Target<'_>) -> Option<String> {
    let own = case.last_state(target);
    let routed = case.states().filter(|record| !record.receiver.is_empty());
    let others: BTreeSet<_> = routed
        .map(|record| format!("{} {}", record.receiver, record.integration).trim().to_owned())
        .collect();
    match own {
        Some(record) if !record.receiver.is_empty() || others.is_empty() => {
            Some(record.reason.clone())
        }
        _ if others.is_empty() => None,
        _ => Some(format!("Alertmanager routes it to {}", Vec::from_iter(others).join(", "))),
    }
}

/// When each silence applied and each alert fired.
pub(super) fn causes(period: &ShadowPeriod) -> Causes {
    let mut causes = Causes::new();
    for silence in &period.silences {
        causes.entry(silence.id.to_string()).or_default().push(silence.starts_at..silence.ends_at);
    }
    for (labels, firing) in &period.firings {
        let fired = firing.accepted_at..firing.resolved_at.unwrap_or(Timestamp::MAX);
        causes.entry(Fingerprint::of(labels).to_string()).or_default().push(fired);
    }
    causes
}

/// The errors of the messages that could not be rendered.
pub(super) fn unrendered(period: &ShadowPeriod) -> Vec<Unrendered<'_>> {
    let mut found = BTreeMap::<_, Unrendered<'_>>::new();
    let alerts: HashedMap<_> =
        period.firings.iter().map(|(labels, _)| (hash_labels(labels), labels)).collect();
    for (alert, labels) in alerts {
        for (record, _) in period.records.get(&alert).into_iter().flatten() {
            let target = (&*record.receiver, &*record.integration);
            let warnings = record.warnings.iter();
            for error in warnings.filter_map(|text| text.strip_prefix(Receipt::RENDER_ERROR)) {
                if found.get(&(target, error)).is_none_or(|last| last.at < record.at) {
                    let last = Unrendered { target, error, at: record.at, labels };
                    found.insert((target, error), last);
                }
            }
        }
    }
    found.into_values().collect()
}
