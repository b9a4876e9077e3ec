//! Delivers a firing late if it has ended before an Alertmanager had the chance to notify it.
//!
//! Suppose that an alert fires for 2m while every Alertmanager is down. Its latest state is a resolve,
//! which pages no one. So the alert is sent as firing, marked with its real end, and its resolve
//! follows after a *hold*: a little over `group_interval`, so that a flush falls within it. Nothing is late
//! while a replica works that had the firing on time.
//!
//! A firing is *unflushed* until an Alertmanager has had it for a hold. The *review* decides
//! whether it is worth sending. The *gate* makes a resolve wait while an Alertmanager may lack a
//! firing alert of its group. An *open-ended event* is a script's alert without `endsAt`.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::state::{FlushState, Hold, Unflushed};
use crate::engine::forwarding::ledger::Ledger;
use crate::engine::forwarding::ledger::gate::CHECK_INTERVAL;
use crate::engine::store::alerts::{AlertSlot, Alerts, Origin, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::model::{
    Accepted, Alert, Change, Contact, Destination, GateReason, Lateness, RESEND_TIME, Timestamp,
    Timing,
};

/// A late alert outlasts its hold, so that its resolve ends it at all replicas at once.
const RESOLVE_MARGIN: Duration = Duration::from_mins(1);
/// During a hold, an alert may arrive that the late one inhibits, or a replica may fail.
const REVIEW_INTERVAL: Duration = Duration::from_secs(5);

/// What happens instead of sending the latest state of an alert that has ended.
#[derive(Debug, Clone, Copy)]
pub(in crate::engine::forwarding) enum Late {
    Waits,
    /// It is sent as firing, until this time.
    Due(Timestamp),
    /// The resolve of its previous firing goes first.
    EarlierResolve,
}

impl Ledger {
    /// When the firing has ended, or will. An open-ended event is sent as new instead, and a rule's alert
    /// has no end until it has timed out.
    pub(super) fn end_of(
        &self,
        now: Timestamp,
        slot: AlertSlot,
        stored: &StoredAlert,
    ) -> Option<Timestamp> {
        let has_end = match (stored.phase, stored.origin) {
            (Change::Resolved, _) => return self.ended.get(stored.id).map(|it| it.ended_at),
            (_, Origin::Event { .. }) => !self.tracks_timeout(slot),
            (_, Origin::RuleEngine) => !stored.fires(Audience::Alertmanagers, now),
            (_, Origin::Switch | Origin::Backup) => false,
        };
        has_end.then(|| stored.end(Audience::Sender))
    }

    /// Returns true if an unflushed firing of the alert may have to be delivered late.
    pub(in crate::engine) fn may_deliver_late(
        &self,
        now: Timestamp,
        slot: AlertSlot,
        stored: &StoredAlert,
    ) -> bool {
        self.is_unflushed(slot) && self.end_of(now, slot, stored).is_some()
    }

    /// The firings that have ended, each with an Alertmanager that has yet to get it.
    pub fn pending_late<'a>(
        &'a self,
        alerts: &'a Alerts,
        now: Timestamp,
    ) -> impl Iterator<Item = (&'a Arc<Alert>, &'a Destination)> {
        self.destinations.iter().enumerate().flat_map(move |(index, state)| {
            let unsent = state.unflushed.iter().filter(|(_, it)| it.flush_state.until().is_none());
            unsent.filter_map(move |(slot, _)| {
                let stored = alerts.at(*slot)?;
                let (unflushed, end) = self.ended_late(now, index, *slot, stored)?;
                let is_due = !self.is_too_short(now, index, stored, unflushed.fired_at..end);
                is_due.then_some((&stored.alert, &state.destination))
            })
        })
    }

    /// The firing's states at this Alertmanager, and at those of its entry that work.
    fn flush_states(&self, index: usize, slot: AlertSlot) -> impl Iterator<Item = FlushState> {
        let own = &self.destinations[index].destination;
        let working =
            self.of_entry(own.set).filter(move |it| it.health.works() || it.destination == *own);
        working.filter_map(move |state| state.flush_state(slot))
    }

    /// An unflushed firing that has ended and is late, with its end.
    pub(super) fn ended_late(
        &self,
        now: Timestamp,
        index: usize,
        slot: AlertSlot,
        stored: &StoredAlert,
    ) -> Option<(Unflushed, Timestamp)> {
        if stored.fires(Audience::Alertmanagers, now) {
            return None;
        }

        let unflushed = *self.destinations[index].unflushed.get(&slot)?;
        let end = self.end_of(now, slot, stored)?;
        let entry = self.of_entry(self.destinations[index].destination.set);
        let mut working = entry.filter(|it| it.health.works());
        let is_flushed = working.any(|state| match state.flush_state(slot) {
            // Its resolve's status shows a restart. A late copy would undo a direct sender's resolve.
            Some(FlushState::Delayed { until }) => {
                until <= end && !state.process.is_restart_undetectable()
            }
            flush_state => flush_state.is_some_and(FlushState::is_on_time),
        });
        (!is_flushed).then_some((unflushed, end))
    }

    /// Returns true if the firing could not have paged a new group. Without Alertmanager's routes, that
    /// is known only of one whose resolve has overtaken it in the queue, with no fault.
    pub(super) fn is_too_short(
        &self,
        now: Timestamp,
        index: usize,
        stored: &StoredAlert,
        firing: Range<Timestamp>,
    ) -> bool {
        let state = &self.destinations[index];
        let routing = self.routing(state.destination.set);
        if routing.plan.is_none() {
            return !state.health.is_failing()
                && state.is_prompt(now, firing.start, Duration::ZERO);
        }
        routing
            .timers(&stored.alert.labels)
            .is_none_or(|it| firing.end.since(firing.start) < it.wait)
    }

    /// `None` if the alert is sent as usual.
    pub(in crate::engine::forwarding) fn late(
        &self,
        now: Timestamp,
        index: usize,
        to: &Contact,
        slot: AlertSlot,
        stored: &StoredAlert,
    ) -> Option<Late> {
        if let Some(earlier) = self.earlier_resolve(now, index, to, slot) {
            return Some(earlier);
        }

        let state = &self.destinations[index];
        let (Unflushed { fired_at, flush_state }, end) =
            self.ended_late(now, index, slot, stored)?;
        let Some(hold) = flush_state.hold() else {
            // The resolve of a short firing need not wait for the review.
            return (!self.is_too_short(now, index, stored, fired_at..end)).then_some(Late::Waits);
        };

        let until = self.flush_states(index, slot).filter_map(FlushState::until).min();
        let until = until.unwrap_or_else(|| state.process.flushed_by(now, hold.length()));
        let was_accepted = flush_state.until().is_some();
        let is_unsent = !was_accepted || state.progress(slot).is_unsent();
        let is_due = match stored.phase {
            Change::Firing => is_unsent && now < until,
            // At the end of the hold, one more request shows that the Alertmanager has run throughout.
            Change::Resolved => is_unsent || flush_state.until().is_some_and(|own| own <= now),
        };

        // The gate may hold an inhibitor's resolve for minutes, so it times out or is ended here. Only
        // an end in the past shortens an alert that Alertmanager has.
        let ends_at = if hold == Hold::Inhibitor && was_accepted {
            end
        } else if stored.phase == Change::Firing || hold == Hold::Inhibitor {
            until.max(now + Hold::Inhibitor.length())
        } else {
            state.gate.reasons(now).map(|it| it.1).fold(until.max(now), Ord::max) + RESOLVE_MARGIN
        };

        // A replica that gets the resolve later than another would open the incident again.
        let would_outlast = !was_accepted
            && stored.phase == Change::Resolved
            && state.gate.reasons(now).any(|(reason, _)| {
                reason == GateReason::OtherSenders || self.lacks_group(index, stored)
            })
            && self.flush_states(index, slot).any(|it| it.until().is_some());

        // The first request after an outage has the alerts that really fire. Without the status, the
        // forwarder cannot check whether the alert fires again.
        let is_ready = !to.is_away && !to.is_unidentified;

        // Alone in its group at a restarted Alertmanager, it would close that incident when it ends.
        let would_be_alone = || {
            !was_accepted
                && now < state.process.refilled_at + RESEND_TIME
                && state.gate.has(GateReason::Restart, now)
                && self.lacks_group(index, stored)
        };
        let is_sent = is_due && is_ready && !would_outlast && !would_be_alone();
        Some(if is_sent { Late::Due(ends_at) } else { Late::Waits })
    }

    /// The alert as firing until `ends_at`.
    pub(in crate::engine::forwarding) fn late_state(
        &self,
        now: Timestamp,
        index: usize,
        (slot, stored): (AlertSlot, &StoredAlert),
        ends_at: Timestamp,
    ) -> Option<Accepted> {
        let (unflushed, ended_at) = self.ended_late(now, index, slot, stored)?;
        let firing = match self.ended.get(stored.id).filter(|_| stored.phase == Change::Resolved) {
            Some(ended) => ended.restore(&stored.alert),
            None => Alert::clone(&stored.alert),
        };
        let lateness = if stored.has_timed_out_rule() {
            Lateness::LastReported(stored.alert.updated_at)
        } else {
            Lateness::Ended(ended_at)
        };

        let starts_at = firing.starts_at.min(unflushed.fired_at);
        let alert = Alert { starts_at, ends_at, timeout: false, ..firing }.marked_late(lateness);
        Some(Accepted {
            id: stored.id,
            sequence: stored.newest,
            alert: Arc::new(alert),
            change: Some(Change::Firing),
            path: stored.path.clone(),
            timing: Timing::Ended(self.firing_end(stored)),
        })
    }

    /// How soon a late firing or its resolve may become due.
    pub(in crate::engine::forwarding) fn next_late_check(
        &self,
        now: Timestamp,
        index: usize,
        alerts: &Alerts,
    ) -> Option<Duration> {
        let next = |(&slot, unflushed): (&AlertSlot, &Unflushed)| {
            let end = self.end_of(now, slot, alerts.at(slot)?)?;
            if now < end {
                return (end < unflushed.flush_state.until()?).then(|| end.since(now));
            }
            let until = self.flush_states(index, slot).filter_map(FlushState::until).min();
            let left = until.map_or(Duration::ZERO, |until| until.since(now));
            Some(left.clamp(CHECK_INTERVAL, REVIEW_INTERVAL))
        };
        let state = &self.destinations[index];
        let routing = self.routing(state.destination.set);
        let mutes =
            state.prolonged_events(now, alerts).any(|it| routing.is_inhibitor(&it.0.alert.labels));
        let unflushed = state.unflushed.iter().filter(|(_, it)| !it.flush_state.is_on_time());
        let earlier =
            state.ends.earlier.values().any(|it| it.is_active()).then_some(CHECK_INTERVAL);
        unflushed.filter_map(next).chain(mutes.then_some(REVIEW_INTERVAL)).chain(earlier).min()
    }
}

impl StoredAlert {
    /// For an alert that has ended: returns true if its rule engine has only stopped sending it.
    pub(super) fn has_timed_out_rule(&self) -> bool {
        self.phase == Change::Firing && self.origin == Origin::RuleEngine
    }
}
