//! Decides which figures the history can support, so that missing evidence is never shown as 0.

use std::cmp::Reverse;
use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use super::Request;
use super::response::Pair;
use crate::engine::Mode;
use crate::history::{Activity, ConfigHistory, Gap, Observed, Rules};
use crate::model::Timestamp;

/// Confirmation normally has a state for an alert within this time.
const CONFIRMATION_LAG: Duration = Duration::from_mins(10);
/// A shorter downtime is an ordinary restart, and gets no note.
const MIN_DOWNTIME: Duration = Duration::from_mins(5);
const MAX_GAP_NOTES: usize = 3;

/// A figure of the current period and of the previous one.
pub(super) type Counts = [u64; 2];
pub(super) const CURRENT: usize = 0;
const PREVIOUS: usize = 1;

/// The periods in which one kind of event is known.
#[derive(Debug, Clone, Default)]
pub(super) struct Periods {
    current: Option<RangeInclusive<Timestamp>>,
    /// Known only if it is covered from its start. A part would not be comparable.
    previous: Option<Range<Timestamp>>,
}

impl Periods {
    /// Returns the index of an event's period in [`Counts`].
    pub(super) fn of(&self, at: Timestamp) -> Option<usize> {
        if self.current.as_ref().is_some_and(|period| period.contains(&at)) {
            return Some(CURRENT);
        }
        self.previous.as_ref().filter(|period| period.contains(&at)).map(|_| PREVIOUS)
    }

    /// Leaves out the time before `from`.
    fn since(&self, from: Timestamp) -> Self {
        Self {
            current: self.current.as_ref().map(|period| from.max(*period.start())..=*period.end()),
            previous: self.previous.clone().filter(|period| from <= period.start),
        }
    }

    pub(super) fn count(&self, times: impl Iterator<Item = Timestamp>) -> Counts {
        let mut counts = Counts::default();
        times.filter_map(|at| self.of(at)).for_each(|period| counts[period] += 1);
        counts
    }

    pub(super) fn pair(&self, [current, previous]: Counts) -> Pair {
        Pair {
            current: self.current.is_some().then_some(current),
            previous: self.previous.is_some().then_some(previous),
        }
    }
}

#[derive(Debug)]
pub(super) struct RecordedPeriod {
    pub(super) alerts: Periods,
    pub(super) pages: Periods,
    pub(super) forwarding: Periods,
    /// What the figures leave out, as sentences.
    pub(super) notes: Vec<String>,
}

impl RecordedPeriod {
    pub(super) fn new(
        request: &Request,
        activity: &Activity,
        gaps: &[Gap],
        configs: &ConfigHistory,
    ) -> Self {
        let (previous_since, since, until) =
            (request.previous_since(), request.since, request.until);
        let began_at = gaps.iter().fold(activity.began_at.unwrap_or(until), |at, gap| match gap {
            Gap::Removed(before) => at.max(*before),
            _ => at,
        });
        let is_missing = |from: Timestamp, to: Timestamp| {
            gaps.iter()
                .filter_map(|gap| span(gap, until))
                .any(|gap| gap.start <= from && to <= gap.end)
        };
        let alerts = Periods {
            current: (began_at < until && !is_missing(since, until))
                .then(|| since.max(began_at)..=until),
            previous: (began_at <= previous_since && !is_missing(previous_since, since))
                .then_some(previous_since..since),
        };

        let seen_from =
            [true_since(delivers, request, configs), confirming_since(request, activity)];
        let seen_from = seen_from.into_iter().flatten().min();
        let is_seen = |period: &RangeInclusive<Timestamp>| {
            seen_from.is_some_and(|from| from < until)
                || activity.notifications.iter().any(|record| period.contains(&record.at))
        };
        let pages = Periods {
            current: alerts.current.clone().filter(is_seen),
            previous: (alerts.previous.clone())
                .filter(|_| seen_from.is_some_and(|from| from <= previous_since)),
        };

        let forwarding = true_since(Rules::forwards, request, configs);
        let forwarding = forwarding.map(|from| alerts.since(from)).unwrap_or_default();

        let starts = [
            (began_at > previous_since).then_some(("The history begins at", began_at)),
            (seen_from.filter(|from| *from > began_at.max(previous_since)))
                .map(|from| ("tocsin sees all pages only since", from)),
        ];
        let starts = starts.into_iter().flatten().map(|(text, at)| start_note(request, text, at));
        let notes = starts.chain(deployment_notes(request, activity));
        Self { alerts, pages, forwarding, notes: notes.chain(gap_notes(request, gaps)).collect() }
    }
}

/// Returns true if tocsin sends every notification itself.
pub(super) fn delivers(rules: &Rules) -> bool {
    Mode::of(rules.plan().map(AsRef::as_ref)) == Mode::Always
}

/// Since when all configurations have passed `test`, if the one at the end of the period does.
fn true_since(
    test: fn(&Rules) -> bool,
    request: &Request,
    configs: &ConfigHistory,
) -> Option<Timestamp> {
    if configs.periods.is_empty() {
        return test(&request.rules).then_some(Timestamp::ZERO);
    }
    match configs.periods.iter().position(|(_, rules)| !test(rules)) {
        Some(other) => configs.periods[..other].last().map(|(at, _)| *at),
        None => Some(Timestamp::ZERO),
    }
}

/// The history does not record `--delivery.confirm`. It was off or did not work if alerts got no
/// state.
fn confirming_since(request: &Request, activity: &Activity) -> Option<Timestamp> {
    if !request.confirms {
        return None;
    }
    let is_early =
        |at: Timestamp| activity.confirmed_since.is_none_or(|first| at + CONFIRMATION_LAG < first);
    let mut arrivals = activity.firings.iter().map(|(_, firing)| firing.accepted_at);
    if arrivals.any(|at| request.both_periods().contains(&at) && is_early(at)) {
        activity.confirmed_since
    } else {
        Some(Timestamp::ZERO)
    }
}

fn start_note(request: &Request, text: &str, at: Timestamp) -> String {
    let effect = if at >= request.until {
        "after this period"
    } else if at > request.since {
        "so this period is incomplete and the previous one is unknown"
    } else {
        "so the previous period is unknown"
    };
    format!("{text} {}, {effect}.", request.zone.format(at, "%Y-%m-%d %H:%M %Z"))
}

fn deployment_notes(request: &Request, activity: &Activity) -> impl Iterator<Item = String> {
    let notes = [
        (
            request.rules.plan().is_some_and(|plan| plan.options().shadow),
            "This tocsin is a shadow. The notifications that it withheld are not pages.",
        ),
        (
            request.rules.forwards() && !request.confirms,
            // Without receivers, `--delivery.pagers` fails the check.
            match request.rules.plan() {
                Some(_) => {
                    "tocsin cannot see Alertmanager's notifications without --delivery.pagers."
                }
                None => {
                    "tocsin cannot see Alertmanager's notifications without --delivery.confirm."
                }
            },
        ),
        (
            activity.has_unconfirmed
                || (request.confirms && confirming_since(request, activity).is_none()),
            "Confirmation could not tell what an Alertmanager did with some alerts. Their pages \
             may be missing.",
        ),
        (
            activity.observed.iter().any(Observed::is_by_counters),
            "Without Alertmanager's notification log, tocsin sees only its failures. The pages that \
             it delivered are at most probable, and not among the recorded pages.",
        ),
        (
            request.has_peers,
            "This tocsin is one peer of a cluster. It sees only the new alerts of the other peers' \
             pages, and not their repeats, delays or failures.",
        ),
    ];
    notes.into_iter().filter(|(applies, _)| *applies).map(|(_, note)| note.to_owned())
}

/// The time without records, for a gap that is worth a note.
fn span(gap: &Gap, until: Timestamp) -> Option<Range<Timestamp>> {
    match gap {
        Gap::Removed(_) => None,
        Gap::Downtime(since, end) => (end.since(*since) >= MIN_DOWNTIME).then_some(*since..*end),
        Gap::Dropped(since, end) => Some(*since..*end),
        Gap::Queued(since, _) => Some(*since..until),
    }
}

/// Describes the longest gaps.
fn gap_notes(request: &Request, gaps: &[Gap]) -> Vec<String> {
    let gaps = gaps.iter().filter(|gap| gap.touches(request.previous_since(), request.until));
    let notable = |gap: &Gap| match gap {
        Gap::Downtime(since, end) if request.confirms && gap.may_hide_a_firing() => {
            Some(*since..*end)
        }
        _ => span(gap, request.until),
    };
    let mut gaps: Vec<_> = gaps.filter_map(|gap| Some((notable(gap)?, gap))).collect();
    gaps.sort_by_key(|(span, _)| Reverse(span.end.since(span.start)));
    let more = gaps.len().saturating_sub(MAX_GAP_NOTES);
    let note = |gap: &Gap| format!("The history has a gap: {}.", gap.describe(&request.zone));
    let notes = gaps.iter().map(|(_, gap)| note(gap));
    let more = (more > 0).then(|| format!("Shorter gaps that are not listed: {more}."));
    notes.take(MAX_GAP_NOTES).chain(more).collect()
}
