//! Delivers a firing late if it has ended before an Alertmanager had the chance to notify it.
//!
//! Suppose that an alert fires for 2m while every Alertmanager is down. Its latest state is a resolve,
//! which pages no one. So the alert is sent as firing, marked with its real end. Its resolve follows
//! after a *hold*, within which Alertmanager flushes any group.
//!
//! - Nothing is late while a replica works that had the firing *on time*: within 10s, and with no failed
//!   request in between.
//! - A late alert keeps its group alive for two holds, during which a new firing waits for
//!   `group_interval` instead of `group_wait`. So that one is not on time either.
//! - A firing that a healthy Alertmanager would not have notified is given up: one that is shorter than
//!   `group_wait`, reaches no integration, or is muted throughout. The forwarder checks the silences.
//! - A late alert that inhibits another is held for only 1s. Its old start flushes a new group at once.

use std::sync::Arc;
use std::time::Duration;

use super::Ledger;
use super::exposure::{Exposure, LateStep, Unseen};
use super::gate::CHECK_INTERVAL;
use super::state::DestinationState;
use crate::engine::forwarding::inhibitions::Inhibitions;
use crate::engine::store::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::model::{
    Accepted, Alert, Change, ChangeOutcome, Contact, Destination, ForwardOutcome, Timestamp, Timing,
};

const INHIBITOR_HOLD: Duration = Duration::from_secs(1);
/// A late alert outlasts its hold, so that its resolve ends it at all replicas at once.
const RESOLVE_MARGIN: Duration = Duration::from_mins(1);
/// During a hold, an alert may arrive that the late one inhibits, or a replica may fail.
const REVIEW_INTERVAL: Duration = Duration::from_secs(5);

/// What happens instead of sending the latest state of an alert that has ended.
#[derive(Debug, Clone, Copy)]
pub(super) enum Late {
    Waits,
    /// It is sent as firing, until this time.
    Due(Timestamp),
}

impl Ledger {
    /// When the sender has ended the firing, or will. A rule engine's timeout is no end, because the
    /// alert may still fire.
    pub(super) fn end_of(&self, stored: &StoredAlert) -> Option<Timestamp> {
        match stored.phase {
            Change::Firing => stored.fixed_end(),
            Change::Resolved => self.ended.get(&stored.id).map(|ended| ended.ended_at),
        }
    }

    /// Returns true if an unseen firing of the alert may have to be delivered late.
    pub(in crate::engine) fn may_owe(&self, slot: AlertSlot, stored: &StoredAlert) -> bool {
        self.destinations.iter().any(|state| state.owed(slot).is_some())
            && self.end_of(stored).is_some()
    }

    /// Like [`Self::may_owe`], but false for a firing that is too short by the routes known now.
    pub(super) fn expects_late(&self, slot: AlertSlot, stored: &StoredAlert) -> bool {
        let Some(end) = self.end_of(stored) else { return false };
        self.destinations.iter().enumerate().any(|(index, state)| {
            state
                .owed(slot)
                .is_some_and(|(_, at)| self.is_long_enough(index, stored, end.since(at)))
        })
    }

    /// The firings that have ended, each with an Alertmanager that has yet to get it.
    pub fn pending_late<'a>(
        &'a self,
        alerts: &'a Alerts,
        now: Timestamp,
    ) -> impl Iterator<Item = (&'a Arc<Alert>, &'a Destination)> {
        self.destinations.iter().enumerate().flat_map(move |(index, state)| {
            let unsent = state.unseen.iter().filter(|(_, it)| it.exposure == Exposure::Unsent);
            unsent.filter_map(move |(slot, _)| {
                let stored = alerts.at(*slot)?;
                let (_, from, to) = self.ended_late(now, index, *slot, stored)?;
                let is_due = self.is_long_enough(index, stored, to.since(from));
                is_due.then_some((&stored.alert, &state.destination))
            })
        })
    }

    pub(in crate::engine) fn has_unseen(&self, at: &Destination) -> bool {
        let state = self.index_of(at).map(|index| &self.destinations[index]);
        state.is_some_and(|state| state.unseen.values().any(|it| it.fired_at.is_some()))
    }

    /// The firing's states at this Alertmanager, and at those of its entry that work.
    fn exposures(&self, index: usize, slot: AlertSlot) -> impl Iterator<Item = Exposure> {
        let own = &self.destinations[index].destination;
        let working =
            self.of_entry(own.set).filter(move |it| !it.is_failing || it.destination == *own);
        working.filter_map(move |state| Some(state.unseen.get(&slot)?.exposure))
    }

    /// An unseen firing that has ended and is late, with its start and end.
    fn ended_late(
        &self,
        now: Timestamp,
        index: usize,
        slot: AlertSlot,
        stored: &StoredAlert,
    ) -> Option<(Unseen, Timestamp, Timestamp)> {
        if stored.fires(Audience::Alertmanagers, now) {
            return None;
        }

        let (unseen, fired_at) = self.destinations[index].owed(slot)?;
        let end = self.end_of(stored)?;
        let is_late = !self.exposures(index, slot).any(Exposure::is_on_time);
        is_late.then_some((unseen, fired_at, end))
    }

    fn is_long_enough(&self, index: usize, stored: &StoredAlert, length: Duration) -> bool {
        let routing = self.routing(self.destinations[index].destination.set);
        routing.timers(&stored.alert.labels).is_some_and(|timers| length >= timers.wait)
    }

    /// `None` if the alert is sent as usual.
    pub(super) fn late(
        &self,
        now: Timestamp,
        index: usize,
        to: &Contact,
        slot: AlertSlot,
        stored: &StoredAlert,
    ) -> Option<Late> {
        let state = &self.destinations[index];
        let (unseen, fired_at, end) = self.ended_late(now, index, slot, stored)?;
        let Some(hold) = unseen.hold else {
            // The resolve of a short firing need not wait for the review.
            return self.is_long_enough(index, stored, end.since(fired_at)).then_some(Late::Waits);
        };

        let until = self.exposures(index, slot).filter_map(Exposure::until).min();
        let until = until.unwrap_or_else(|| now + hold);
        let is_unsent = unseen.exposure == Exposure::Unsent || state.progress(slot).is_unsent();
        let is_due = match stored.phase {
            Change::Firing => is_unsent && now < until,
            // At the end of the hold, one more request shows that the Alertmanager has run throughout.
            Change::Resolved => is_unsent || unseen.exposure.until().is_some_and(|own| own <= now),
        };

        // The gate may hold an inhibitor's resolve for minutes, so it times out or is ended here. Only
        // an end in the past shortens an alert that Alertmanager has.
        let is_shown = unseen.exposure != Exposure::Unsent;
        let ends_at = if hold == INHIBITOR_HOLD && is_shown {
            end
        } else if stored.phase == Change::Firing || hold == INHIBITOR_HOLD {
            until.max(now + INHIBITOR_HOLD)
        } else {
            state.gate.reasons(now).map(|it| it.1).fold(until.max(now), Ord::max) + RESOLVE_MARGIN
        };

        // A replica that gets the resolve later than another would open the incident again.
        let would_outlast = !is_shown
            && state.gate.reasons(now).next().is_some()
            && self.exposures(index, slot).any(|it| it != Exposure::Unsent);

        // The first request after an outage has the alerts that really fire. Without the status, the
        // forwarder cannot check whether the alert fires again.
        let is_ready = !to.is_away && !to.is_unidentified;
        Some(if is_due && is_ready && !would_outlast { Late::Due(ends_at) } else { Late::Waits })
    }

    /// The alert as firing until `ends_at`.
    pub(super) fn late_state(
        &self,
        index: usize,
        slot: AlertSlot,
        stored: &StoredAlert,
        ends_at: Timestamp,
    ) -> Option<Accepted> {
        let ((_, fired_at), ended_at) =
            (self.destinations[index].owed(slot)?, self.end_of(stored)?);
        let firing = match self.ended.get(&stored.id) {
            Some(ended) => ended.restore(&stored.alert),
            None => Alert::clone(&stored.alert),
        };

        let starts_at = firing.starts_at.min(fired_at);
        let alert = Alert { starts_at, ends_at, timeout: false, ..firing }.marked_late(ended_at);
        Some(Accepted {
            id: stored.id,
            sequence: stored.newest,
            alert: Arc::new(alert),
            change: Some(Change::Firing),
            path: stored.path.clone(),
            timing: Timing::Ended(ended_at),
        })
    }

    /// Decides which of the firings that have ended are worth sending, and for how long.
    pub(in crate::engine) fn review_late(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        alerts: &Alerts,
    ) -> Vec<LateStep> {
        let Some(index) = self.index_of(destination) else { return Vec::new() };
        let (state, routing) = (&self.destinations[index], self.routing(destination.set));
        let is_owed = |slot| state.unseen.contains_key(&slot);
        let mut inhibitions = Inhibitions::new(routing, alerts, now, &is_owed);

        let (mut holds, mut given_up, mut shortened) = (Vec::new(), Vec::new(), Vec::new());
        for (slot, stored) in state.unseen.keys().filter_map(|it| Some((*it, alerts.at(*it)?))) {
            let Some((unseen, from, to)) = self.ended_late(now, index, slot, stored) else {
                continue;
            };

            let labels = &stored.alert.labels;
            let Some(timers) = routing.timers(labels).filter(|timers| {
                unseen.hold.is_some()
                    || (to.since(from) >= timers.wait
                        && !routing.mutes_by_time(labels, from, to)
                        && !inhibitions.covers(labels, from + timers.wait, to - timers.wait))
            }) else {
                given_up.push(stored.id);
                continue;
            };

            let inhibits = inhibitions.has_target(labels);
            let hold = if inhibits { INHIBITOR_HOLD } else { timers.hold };
            holds.push((slot, hold, unseen.hold != Some(hold)));
            if let Exposure::Shown { since, until, is_on_time } = unseen.exposure
                && inhibits
                && until > now + hold
            {
                shortened
                    .push((stored.id, Exposure::Shown { since, until: now + hold, is_on_time }));
            }
        }

        // One that the Alertmanager already has is sent again, with its mark and its new `endsAt`.
        let state = &mut self.destinations[index];
        for (slot, hold, _) in holds.into_iter().filter(|(.., has_changed)| *has_changed) {
            state.unseen.entry(slot).and_modify(|unseen| unseen.hold = Some(hold));
            state.progress_mut(slot).mark_unsent();
        }
        let destination = &state.destination;
        vec![
            LateStep::Finish(destination.clone(), given_up),
            LateStep::Expose(destination.clone(), shortened),
        ]
    }

    /// How soon a late firing or its resolve may become due.
    pub(super) fn next_late_check(
        &self,
        now: Timestamp,
        index: usize,
        alerts: &Alerts,
    ) -> Option<Duration> {
        let next = |(&slot, unseen): (&AlertSlot, &Unseen)| {
            let end = self.end_of(alerts.at(slot)?)?;
            if now < end {
                return (end < unseen.exposure.until()?).then(|| end.since(now));
            }
            let until = self.exposures(index, slot).filter_map(Exposure::until).min();
            let left = until.map_or(Duration::ZERO, |until| until.since(now));
            Some(left.clamp(CHECK_INTERVAL, REVIEW_INTERVAL))
        };
        let unseen = self.destinations[index].unseen.iter();
        unseen.filter(|(_, it)| !it.is_kept && !it.exposure.is_on_time()).filter_map(next).min()
    }

    /// What the forwarder's outcomes mean for the unseen firings. The first acceptance of a late one
    /// becomes [`ChangeOutcome::DeliveredLate`].
    pub(in crate::engine) fn follow_unseen(
        &self,
        now: Timestamp,
        destination: &Destination,
        outcomes: &mut [ForwardOutcome],
        notifies: bool,
        alerts: &Alerts,
    ) -> Vec<LateStep> {
        let Some(index) = self.index_of(destination) else { return Vec::new() };
        let state = &self.destinations[index];
        if state.unseen.is_empty() {
            return Vec::new();
        }

        let (mut exposed, mut given_up, mut finished) = (Vec::new(), Vec::new(), Vec::new());
        for ForwardOutcome { id, sequence, change, outcome } in outcomes {
            let Some(slot) = alerts.slot_of_id(*id) else { continue };
            let Some(unseen) = state.unseen.get(&slot).filter(|it| it.fired_at.is_some()) else {
                continue;
            };
            let Some(stored) = alerts.at(slot) else { continue };

            // The alert may have changed during the request.
            let was_resolve = (*sequence >= stored.changed) == (stored.phase == Change::Resolved)
                && *change != Some(Change::Firing);
            match (outcome.is_delivered(), was_resolve) {
                (_, true) if stored.phase == Change::Firing => {}
                (false, _) => given_up.push(*id),
                (true, true) if unseen.exposure.is_on_time() => finished.push(*id),
                (true, true) => given_up.push(*id),
                // A tocsin whose Alertmanagers are down tracks the firing itself.
                (true, false) if !notifies => finished.push(*id),
                (true, false) if unseen.exposure == Exposure::Unsent => {
                    if unseen.hold.is_some() {
                        *outcome = ChangeOutcome::DeliveredLate;
                    }
                    match self.exposure_from(now, state, *unseen, stored) {
                        Some(exposure) => exposed.push((*id, exposure)),
                        None => finished.push(*id),
                    }
                }
                (true, false) => {}
            }
        }

        let at = || state.destination.clone();
        vec![
            LateStep::Expose(at(), exposed),
            LateStep::GiveUp(at(), given_up),
            LateStep::Finish(at(), finished),
        ]
    }

    /// The exposure of a firing that is accepted `now`. `None` if it reaches no integration.
    fn exposure_from(
        &self,
        now: Timestamp,
        state: &DestinationState,
        unseen: Unseen,
        stored: &StoredAlert,
    ) -> Option<Exposure> {
        let (fired_at, routing) = (unseen.fired_at?, self.routing(state.destination.set));
        let hold = routing.timers(&stored.alert.labels)?.hold;
        let is_on_time = unseen.hold.is_none() && state.is_prompt(now, fired_at, hold);

        let length = if unseen.is_kept { stored.validity() } else { unseen.hold.unwrap_or(hold) };
        Some(Exposure::Shown { since: now, until: now + length, is_on_time })
    }

    /// Applies a step, as it is decided or replayed. Returns false if it is empty.
    pub(in crate::engine) fn apply_late(
        &mut self,
        now: Timestamp,
        step: &LateStep,
        alerts: &Alerts,
    ) -> bool {
        match step {
            LateStep::Switch(is_on) => {
                self.tracks_since = is_on.then_some(now);
                for state in &mut self.destinations {
                    Vec::from_iter(state.unseen.keys().copied())
                        .iter()
                        .for_each(|it| state.forgive(*it));
                }
                true
            }
            LateStep::Expose(at, exposed) => {
                let Some(index) = self.index_of(at) else { return false };
                for (id, exposure) in exposed {
                    if let (Some(slot), Some(stored)) =
                        (alerts.slot_of_id(*id), alerts.get_by_id(*id))
                    {
                        self.destinations[index].expose(slot, *exposure);
                        self.destinations[index].scan_at_end(stored);
                    }
                }
                !exposed.is_empty()
            }
            LateStep::GiveUp(at, ids) | LateStep::Finish(at, ids) => {
                let is_for_entry = matches!(step, LateStep::Finish(..));
                for state in self.destinations.iter_mut().filter(|state| {
                    state.destination.set == at.set && (is_for_entry || state.destination == *at)
                }) {
                    ids.iter()
                        .filter_map(|id| alerts.slot_of_id(*id))
                        .for_each(|it| state.forgive(it));
                }
                !ids.is_empty()
            }
        }
    }
}
