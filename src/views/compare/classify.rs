//! Decides, for one firing and one integration, whether the shadow and the Alertmanagers agree.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crate::history::{Gap, NotificationOutcome as Outcome, ShadowRecord};
use crate::model::{ConfirmationState as State, Timestamp};

/// A log entry is written after its notification, by another clock, so a mute that began this
/// shortly before it may not have applied yet.
const MUTE_TOLERANCE: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    Both,
    OnlyAlertmanager,
    OnlyTocsin,
    /// One side notified, but the phase of the flushes explains that.
    Timing,
    /// The evidence about one side is missing.
    Unknown,
    /// One side notified of an alert that fired before the shadow started.
    AlreadyFiring,
}

/// A receiver and an integration, such as `webhook[0]`.
pub(super) type Target<'a> = (&'a str, &'a str);

/// The periods of each silence, by ID, and the firings of each alert, by fingerprint.
pub(super) type Causes = HashMap<String, Vec<Range<Timestamp>>>;

/// One firing of an alert.
pub(super) struct Case<'a> {
    /// It ends now if the alert still fires.
    pub(super) period: Range<Timestamp>,
    pub(super) previous_end: Option<Timestamp>,
    pub(super) predates_shadow: bool,
    /// Oldest first, each with whether it lists the alert as firing.
    pub(super) records: &'a [(Arc<ShadowRecord>, bool)],
    /// The records of the alert's earlier firings.
    pub(super) earlier: &'a [(Arc<ShadowRecord>, bool)],
    /// The deadline under the shadow's timers.
    pub(super) deadline: Duration,
    pub(super) causes: &'a Causes,
    pub(super) gaps: &'a [Gap],
}

impl<'a> Case<'a> {
    /// The integrations that either side notified. Alertmanager has no escalations to compare.
    pub(super) fn targets(&self) -> BTreeSet<Target<'a>> {
        let notified = self.records.iter().filter(|(record, is_firing)| {
            *is_firing && (is_withheld(record) || self.confirmed_at(record).is_some())
        });
        notified.map(|(record, _)| target_of(record)).collect()
    }

    pub(super) fn classify(&self, target: Target<'_>) -> Class {
        let mut by_alertmanager = Vec::new();
        let mut by_shadow = Vec::new();
        // An entry from an earlier firing may stand in for a notification, but none was sent.
        let mut sent = Vec::new();
        for (record, is_firing) in self.records {
            if !is_firing || target_of(record) != target {
                continue;
            }
            if let Some(at) = self.confirmed_at(record) {
                by_alertmanager.push(at);
                if !self.is_from_earlier_firing(record) {
                    sent.push(at);
                }
            }
            if is_withheld(record) {
                by_shadow.push(record.at);
            }
        }

        if !by_alertmanager.is_empty() && (!by_shadow.is_empty() || self.continues_previous(target))
        {
            return Class::Both;
        }
        if self.predates_shadow {
            return Class::AlreadyFiring;
        }

        let (class, at) = match (by_alertmanager.first(), by_shadow.first()) {
            (Some(at), _) => (self.without_shadow(target, &sent), *at),
            (None, Some(at)) => (self.without_alertmanager(target, &by_shadow), *at),
            (None, None) => return Class::Unknown,
        };

        // The other side's notification may be in a gap of the history.
        let has_gap =
            self.gaps.iter().any(|gap| gap.touches(self.period.start, at + self.deadline));
        if has_gap && class != Class::Timing { Class::Unknown } else { class }
    }

    fn is_from_earlier_firing(&self, record: &ShadowRecord) -> bool {
        matches!(record.state, Some(State::Confirmed { at }) if at < self.period.start)
    }

    /// The Alertmanagers' last state of the integration, or else of its receiver or the alert.
    pub(super) fn last_state(&self, target: Target<'_>) -> Option<&'a ShadowRecord> {
        let applies = |record: &&ShadowRecord| {
            [target, (target.0, ""), ("", "")].contains(&target_of(record))
        };
        self.states().filter(applies).last()
    }

    pub(super) fn states(&self) -> impl Iterator<Item = &'a ShadowRecord> + use<'a> {
        self.records.iter().map(|(record, _)| &**record).filter(|record| record.state.is_some())
    }

    /// When an Alertmanager notified, according to `record`. A log entry from before the firing
    /// counts from when it was read.
    fn confirmed_at(&self, record: &ShadowRecord) -> Option<Timestamp> {
        match record.state {
            Some(State::Confirmed { at }) if at >= self.period.start => Some(at),
            Some(State::Confirmed { .. }) => Some(record.at),
            _ => (record.outcome == Outcome::UpstreamNotified).then_some(record.at),
        }
    }

    /// Returns true if the alert resolved and fired again between two of the shadow's flushes, so
    /// that its last message still holds.
    fn continues_previous(&self, target: Target<'_>) -> bool {
        let mut earlier = self.earlier.iter().rev();
        let last = earlier.find(|(record, _)| is_withheld(record) && target_of(record) == target);
        last.is_some_and(|(_, is_firing)| *is_firing)
            && self.previous_end.is_some_and(|end| self.period.start.since(end) < self.deadline)
            && self.shadow_mutes(target).next().is_none()
    }

    /// Only the Alertmanagers notified, at these times. That is a difference only if the alert was
    /// unmuted for long enough that the shadow must have flushed it.
    fn without_shadow(&self, target: Target<'_>, times: &[Timestamp]) -> Class {
        let deadline = self.shortest_deadline(target);
        // The Alertmanagers are not asked about a confirmed alert, so the shadow's mutes count for
        // them too, unless they notified in spite of one.
        let mutes: Vec<_> = self.shadow_mutes(target).flat_map(|mute| self.periods(mute)).collect();

        for &at in times {
            let ignored_a_mute =
                mutes.iter().any(|mute| mute.start + MUTE_TOLERANCE <= at && at < mute.end);
            let unmuted_for = self.period.end.since(self.unmuted_since(at, is_muted_upstream));
            if (mutes.is_empty() || ignored_a_mute) && unmuted_for >= deadline {
                return Class::OnlyAlertmanager;
            }
        }
        Class::Timing
    }

    /// The shortest deadline under the shadow's timers and the Alertmanagers'.
    fn shortest_deadline(&self, target: Target<'_>) -> Duration {
        let mut shortest = self.deadline;
        for record in self.states().filter(|record| target_of(record) == target) {
            if let Some(State::Waiting { accepted_at, deadline }) = record.state {
                shortest = shortest.min(deadline.since(accepted_at));
            }
        }
        shortest
    }

    /// Only the shadow would have notified, at these times.
    fn without_alertmanager(&self, target: Target<'_>, times: &[Timestamp]) -> Class {
        let state = self.last_state(target).and_then(|record| record.state.as_ref());
        let is_of_target = self.has_state(target);
        let is_routed =
            self.states().last().is_some_and(|last| !matches!(last.state, Some(State::Unknown(_))));
        match state {
            Some(State::Unknown(_)) if is_of_target || !is_routed => return Class::Unknown,
            Some(State::NoFailureSeen { .. }) => return Class::Unknown,
            // No phase of the flushes explains a receiver that the Alertmanagers do not route to.
            None if is_routed => return Class::OnlyTocsin,
            _ => {}
        }

        let had_time = times.iter().any(|at| self.unmuted_around(target, *at) >= self.deadline);
        let still_waits = is_of_target && matches!(state, Some(State::Waiting { .. }));
        if !had_time || still_waits {
            return Class::Timing;
        }

        let names_a_receiver = self.states().any(|record| !record.receiver.is_empty());
        if names_a_receiver { Class::OnlyTocsin } else { Class::Unknown }
    }

    /// For how long the alert fired unmuted before and after the shadow's notification at `at`.
    fn unmuted_around(&self, target: Target<'_>, at: Timestamp) -> Duration {
        let mut end = self.period.end;
        for mute in self.shadow_mutes(target).filter(|mute| mute.at > at) {
            end = end.min(mute.at);
            // The mute's cause can have begun before the flush that recorded it.
            for period in self.periods(mute).iter().filter(|period| period.end > at) {
                end = end.min(period.start.max(at));
            }
        }
        end.since(self.unmuted_since(at, is_muted_by_shadow))
    }

    fn has_state(&self, target: Target<'_>) -> bool {
        self.states().any(|record| target_of(record) == target)
    }

    /// The end of a mute is not recorded, so after one only the notification at `at` is certain.
    fn unmuted_since(&self, at: Timestamp, is_mute: fn(&ShadowRecord) -> bool) -> Timestamp {
        let was_muted = self.records.iter().any(|(record, _)| record.at <= at && is_mute(record));
        if was_muted { at } else { self.period.start }
    }

    fn shadow_mutes(&self, (receiver, _): Target<'_>) -> impl Iterator<Item = &ShadowRecord> {
        let records = self.records.iter().map(|(record, _)| &**record);
        records.filter(move |record| is_muted_by_shadow(record) && record.receiver == receiver)
    }

    /// When the cause of a mute applied. For a time interval, that counts as always.
    fn periods(&self, mute: &ShadowRecord) -> Vec<Range<Timestamp>> {
        let always = Timestamp::ZERO..Timestamp::MAX;
        self.causes.get(&mute.cause).cloned().unwrap_or_else(|| vec![always])
    }
}

fn target_of(record: &ShadowRecord) -> Target<'_> {
    (&record.receiver, &record.integration)
}

fn is_withheld(record: &ShadowRecord) -> bool {
    record.outcome == Outcome::Withheld && !record.is_escalation
}

fn is_muted_by_shadow(record: &ShadowRecord) -> bool {
    matches!(record.outcome, Outcome::Silenced | Outcome::Inhibited | Outcome::Muted)
}

fn is_muted_upstream(record: &ShadowRecord) -> bool {
    matches!(record.state, Some(State::Muted(_)))
}
