//! Updates the [`FlushState`] of a firing after each push, response and restart of an Alertmanager.
//!
//! Suppose that a firing waits 4m in tocsin's queue, is accepted, and ends 10s later, before its
//! group's flush. Without the fault it would have paged, so it is delivered *late*: tocsin sends it
//! as firing although it has ended. A firing that was *on time* and ends just as soon is not,
//! because it would not have paged without tocsin either.
//!
//! A firing is on time if it is accepted within 10s, with no failed request in between, by a process whose
//! start delay has ended. A late alert keeps its group alive for two *holds*, each a little over
//! `group_interval`. A new firing then waits for `group_interval` instead of `group_wait`, so it is not on time.
//!
//! A late firing is not sent over another sender's. But that one may be just as stale, as when a frozen
//! Alertmanager has applied the old pushes of both tocsins of a pair. So the hold runs all the same.
//!
//! A firing is *unflushed* until an Alertmanager has had it for a hold. An *entry* is one item of
//! `alerting.alertmanagers`, whose Alertmanagers are replicas. An *event* is an alert that no rule
//! engine resends, such as a cron job's.

use std::time::Duration;

use super::ended::EndedFiring;
use super::inhibitions::Inhibitions;
use super::state::{FlushState, Hold, LateStep, Unflushed};
use crate::engine::forwarding::ledger::Ledger;
use crate::engine::forwarding::ledger::progress::Progress;
use crate::engine::forwarding::ledger::state::DestinationState;
use crate::engine::store::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::model::{Alert, AlertId, Change, ChangeOutcome, Destination, ForwardOutcome, Timestamp};

impl Ledger {
    /// Follows a new firing that has been `due_since` then. An earlier one that has yet to page is
    /// not lost, because the new one takes its place.
    pub(in crate::engine::forwarding) fn track_firing(
        &mut self,
        slot: AlertSlot,
        due_since: Option<Timestamp>,
    ) {
        let is_on_time =
            |it: &&DestinationState| it.flush_state(slot).is_some_and(FlushState::is_on_time);
        let on_time = self.destinations.iter().filter(is_on_time);
        let on_time = Vec::from_iter(on_time.map(|state| state.destination.set));

        for state in &mut self.destinations {
            let had_timeout = state.timeouts.remove(&slot).is_some();
            let earlier = state.unflushed.remove(&slot);
            state.process.delivered_directly.remove(&slot);
            let late = earlier.filter(|_| !on_time.contains(&state.destination.set));
            if late.is_some() || had_timeout {
                state.record_outcome(slot, Change::Firing, ChangeOutcome::Superseded);
            }

            let Some(due_since) = due_since else { continue };
            let late = late.filter(|_| !had_timeout);
            let until = late.and_then(|it| it.flush_state.until());
            let flush_state =
                until.map_or(FlushState::Unsent, |until| FlushState::Delayed { until });
            let fired_at = late.map_or(due_since, |it| it.fired_at);
            state.unflushed.insert(slot, Unflushed { fired_at, flush_state });
        }
    }

    /// `stored` has resolved this `firing`, or has given it an earlier end.
    pub(in crate::engine::forwarding) fn end_firing(
        &mut self,
        slot: AlertSlot,
        stored: &StoredAlert,
        firing: &Alert,
    ) {
        if self.destinations.is_empty() {
            return;
        }

        let unflushed = self.destinations.iter().filter_map(|state| state.unflushed.get(&slot));
        let fired_at = unflushed.map(|it| it.fired_at).min();
        let mut ended =
            EndedFiring::new(firing, fired_at.unwrap_or(firing.starts_at), &stored.alert);
        if fired_at.is_some() && stored.phase == Change::Resolved {
            ended = ended.with_text(firing, &stored.alert);
        }
        self.ended.insert(stored.id, ended);
    }

    /// Ends the firings that the process has had for long enough. It was still `running_at` that time.
    pub(super) fn finish_flushed(
        &self,
        index: usize,
        running_at: Timestamp,
        alerts: &Alerts,
    ) -> LateStep {
        let state = &self.destinations[index];
        let flushed = state.unflushed.iter().filter_map(|(slot, Unflushed { flush_state, .. })| {
            let (until, stored) = (flush_state.until()?, alerts.at(*slot)?);
            // An event that was on time is not sent after its end, even if no flush came before.
            let has_end =
                flush_state.is_on_time() && stored.is_event() && stored.phase == Change::Firing;
            let end = if has_end { stored.end(Audience::Sender) } else { Timestamp::MAX };
            // A delayed one that has timed out may have missed its flush. The review decides.
            let is_cut_short = matches!(flush_state, FlushState::Delayed { .. })
                && stored.has_timed_out_rule()
                && stored.end(Audience::Alertmanagers) < until;
            (until.min(end) <= running_at && !is_cut_short).then_some(stored.id)
        });
        LateStep::Finish(state.destination.clone(), flushed.collect())
    }

    /// An Alertmanager has restarted. Returns true if that changes what it must be sent.
    pub(in crate::engine) fn lose_changes(&mut self, now: Timestamp, at: &Destination) -> bool {
        let Some(index) = self.index_of(at) else { return false };
        let state = &mut self.destinations[index];
        state.process.delivered_directly.clear();
        let mut has_lost_firing = state.lose_timeouts();
        for unflushed in state.unflushed.values_mut() {
            has_lost_firing |= unflushed.flush_state != FlushState::Unsent;
            unflushed.flush_state = FlushState::Unsent;
        }

        let has_lost_end = state.lose_ends();
        if has_lost_firing {
            state.health.on_lost_alerts(now);
            let set = state.destination.set;
            self.renew_events(set);
        }
        has_lost_firing || has_lost_end
    }

    /// After an outage, the holds that were running begin again, because the Alertmanager may have been
    /// frozen.
    pub(super) fn restart_holds(
        &mut self,
        now: Timestamp,
        index: usize,
        alerts: &Alerts,
    ) -> Option<LateStep> {
        let began_at = self.destinations[index].health.take_outage()?;
        self.destinations[index].ends.on_outage();

        let state = &self.destinations[index];
        let running =
            state.unflushed.iter().filter(|(_, it)| it.flush_state.until() > Some(began_at));
        let restarted = running.filter_map(|(slot, unflushed)| {
            let stored = alerts.at(*slot)?;
            let flush_state = match unflushed.flush_state.hold() {
                Some(hold) => FlushState::Holding {
                    until: state.process.flushed_by(now, hold.length()),
                    hold,
                },
                None => self.flush_state_on_receipt(now, state, unflushed, stored)?,
            };
            Some((stored.id, flush_state))
        });
        Some(LateStep::Set(state.destination.clone(), restarted.collect()))
    }

    /// What the forwarder's outcomes mean for the unflushed firings. The first acceptance of a late one
    /// becomes [`ChangeOutcome::DeliveredLate`].
    pub(in crate::engine) fn follow_firings(
        &self,
        now: Timestamp,
        destination: &Destination,
        outcomes: &mut [ForwardOutcome],
        notifies: bool,
        alerts: &Alerts,
    ) -> Vec<LateStep> {
        let Some(index) = self.index_of(destination) else { return Vec::new() };
        let state = &self.destinations[index];
        if state.unflushed.is_empty() {
            return Vec::new();
        }

        let mut inhibitions = Inhibitions::new(self.routing(destination.set), state, alerts, now);
        let (mut changed, mut dropped, mut finished) = (Vec::new(), Vec::new(), Vec::new());
        for ForwardOutcome { id, sequence, change, outcome } in outcomes {
            let Some(slot) = alerts.slot_of_id(*id) else { continue };
            let Some((unflushed, stored)) = state.unflushed.get(&slot).zip(alerts.at(slot)) else {
                continue;
            };

            // The alert may have changed during the request.
            let was_resolve = (*sequence >= stored.changed) == (stored.phase == Change::Resolved)
                && *change != Some(Change::Firing);
            let is_listed = *outcome == ChangeOutcome::Superseded;
            match (outcome.is_delivered(), was_resolve, unflushed.flush_state) {
                (_, true, _) if stored.phase == Change::Firing => {}
                (true, true, FlushState::OnTime { .. }) => finished.push(*id),
                (true, true, FlushState::Delayed { until }) if until <= now => finished.push(*id),
                (false, false, FlushState::Owed(hold)) if is_listed => {
                    let until = state.process.flushed_by(now, hold.length());
                    changed.push((*id, FlushState::Holding { until, hold }));
                }
                (false, false, FlushState::Holding { until, .. }) if is_listed && now < until => {}
                (false, ..) | (true, true, _) => dropped.push(*id),
                // A tocsin whose Alertmanagers are down tracks the firing itself.
                (true, false, _) if !notifies => finished.push(*id),
                (true, false, FlushState::Owed(hold)) => {
                    *outcome = ChangeOutcome::DeliveredLate;
                    let until = state.process.flushed_by(now, hold.length());
                    changed.push((*id, FlushState::Holding { until, hold }));
                }
                // It must not mute its targets for a whole hold, if it ends soon after a restart.
                (true, false, FlushState::Unsent)
                    if inhibitions.is_flushed_on_receipt(slot, stored) =>
                {
                    changed
                        .push((*id, FlushState::Delayed { until: now + Hold::Inhibitor.length() }));
                }
                (true, false, FlushState::Unsent) => {
                    match self.flush_state_on_receipt(now, state, unflushed, stored) {
                        Some(flush_state) => changed.push((*id, flush_state)),
                        None => finished.push(*id),
                    }
                }
                (true, false, _) => {}
            }
        }

        let at = || state.destination.clone();
        vec![
            LateStep::Set(at(), changed),
            LateStep::GiveUp(at(), dropped),
            LateStep::Finish(at(), finished),
        ]
    }

    /// The state of a firing that is accepted `now`. `None` if it reaches no integration.
    fn flush_state_on_receipt(
        &self,
        now: Timestamp,
        state: &DestinationState,
        unflushed: &Unflushed,
        stored: &StoredAlert,
    ) -> Option<FlushState> {
        let (routing, labels) = (self.routing(state.destination.set), &stored.alert.labels);
        let hold = routing.timers(labels)?.hold;
        let length = if stored.is_open_ended() { hold.min(stored.validity()) } else { hold };
        let until = state.process.flushed_by(now, length);
        let is_on_time = state.is_prompt(now, unflushed.fired_at, hold)
            && state.process.dispatches_at <= now
            && !state.process.is_restart_undetectable()
            && !state.process.has_held_group(now, hold, || routing.groups(labels));
        Some(if is_on_time { FlushState::OnTime { until } } else { FlushState::Delayed { until } })
    }

    /// A firing that the Alertmanager has is about to be held beyond its end. That counts only after a
    /// failure, or each such hold in a busy group would cause the next.
    fn note_held(&mut self, now: Timestamp, index: usize, slot: AlertSlot, alerts: &Alerts) {
        let state = &self.destinations[index];
        let Some((unflushed, stored)) = state.unflushed.get(&slot).zip(alerts.at(slot)) else {
            return;
        };
        if matches!(unflushed.flush_state, FlushState::Delayed { .. })
            && unflushed.fired_at <= state.health.failed_at()
        {
            let groups = self.routing(state.destination.set).groups(&stored.alert.labels);
            self.destinations[index].process.note_held_groups(now, groups);
        }
    }

    /// Drops the firings that ended over `max_age` ago, and forgets what nothing needs of an ended one.
    pub(in crate::engine::forwarding) fn expire_firings(
        &mut self,
        alerts: &Alerts,
        max_age: Duration,
        now: Timestamp,
    ) {
        for index in 0..self.destinations.len() {
            let mut all = std::mem::take(&mut self.destinations[index].unflushed);
            all.retain(|slot, _| {
                let is_recent =
                    |it| self.end_of(now, *slot, it).is_none_or(|at| now.since(at) < max_age);
                alerts.at(*slot).is_some_and(is_recent)
            });
            self.destinations[index].unflushed = all;
            self.destinations[index].process.expire_held_groups(now);
        }

        let ended = Vec::from_iter(self.ended.all().iter().map(|(id, it)| (*id, it.valid_until)));
        for (id, valid_until) in ended {
            match alerts.slot_of_id(id) {
                Some(slot) if self.is_unflushed(slot) => {}
                Some(slot) if now < valid_until || self.may_be_open(slot) => {
                    self.ended.drop_text(id)
                }
                _ => drop(self.ended.remove(id)),
            }
        }
    }

    /// Returns true if the alert's firing is unflushed at any destination.
    pub(in crate::engine::forwarding) fn is_unflushed(&self, slot: AlertSlot) -> bool {
        self.destinations.iter().any(|state| state.unflushed.contains_key(&slot))
    }

    /// Returns true if an entry has yet to get the alert's firing, and all its Alertmanagers are failing.
    pub(in crate::engine) fn awaits_alertmanager(&self, slot: AlertSlot) -> bool {
        let mut waiting =
            self.destinations.iter().filter(|state| state.unflushed.contains_key(&slot));
        waiting.any(|state| self.of_entry(state.destination.set).all(|it| it.health.is_failing()))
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
                self.destinations.iter_mut().for_each(|state| state.unflushed.clear());
                true
            }
            LateStep::Set(at, changed) => {
                let Some(index) = self.index_of(at) else { return false };
                for (id, flush_state) in changed {
                    let Some(slot) = alerts.slot_of_id(*id) else { continue };
                    if flush_state.hold().is_some() {
                        self.note_held(now, index, slot, alerts);
                    }
                    self.destinations[index].set_flush_state(slot, *flush_state);
                }
                !changed.is_empty()
            }
            LateStep::GiveUp(at, ids) => self.stop_tracking(ids, alerts, |it| it == at),
            LateStep::Finish(at, ids) => self.stop_tracking(ids, alerts, |it| it.set == at.set),
            LateStep::Withdraw(ids) => {
                for slot in ids.iter().filter_map(|id| alerts.slot_of_id(*id)) {
                    for state in &mut self.destinations {
                        state.record_outcome(slot, Change::Firing, ChangeOutcome::Superseded);
                    }
                }
                self.stop_tracking(ids, alerts, |_| true)
            }
            LateStep::Lost(at, ids) => self.update_ends(at, ids, alerts, Progress::lose),
            LateStep::Regained(at, ids) => self.update_ends(at, ids, alerts, Progress::regain),
            LateStep::Closed(at, ids) => self.update_ends(at, ids, alerts, Progress::close),
        }
    }

    /// These firings are not delivered late to the selected destinations.
    fn stop_tracking(
        &mut self,
        ids: &[AlertId],
        alerts: &Alerts,
        at: impl Fn(&Destination) -> bool,
    ) -> bool {
        for (id, slot) in ids.iter().filter_map(|id| Some((*id, alerts.slot_of_id(*id)?))) {
            for state in self.destinations.iter_mut().filter(|state| at(&state.destination)) {
                state.unflushed.remove(&slot);
            }
            if self.ended.bytes() > 0 && !self.is_unflushed(slot) {
                self.ended.drop_text(id);
            }
        }
        !ids.is_empty()
    }
}

impl DestinationState {
    /// No firing is on time whose hold was still running at this time.
    pub(super) fn delay_since(&self, since: Timestamp, alerts: &Alerts) -> LateStep {
        let delayed =
            self.unflushed.iter().filter_map(|(slot, unflushed)| match unflushed.flush_state {
                FlushState::OnTime { until } if since < until => {
                    Some((alerts.at(*slot)?.id, FlushState::Delayed { until }))
                }
                _ => None,
            });
        LateStep::Set(self.destination.clone(), delayed.collect())
    }

    pub(super) fn flush_state(&self, slot: AlertSlot) -> Option<FlushState> {
        self.unflushed.get(&slot).map(|it| it.flush_state)
    }

    /// One that the Alertmanager already has is sent again, with its mark and its new `endsAt`.
    pub(in crate::engine::forwarding) fn set_flush_state(
        &mut self,
        slot: AlertSlot,
        flush_state: FlushState,
    ) {
        let Some(unflushed) = self.unflushed.get_mut(&slot) else { return };
        let was_sent = std::mem::replace(&mut unflushed.flush_state, flush_state).until().is_some();
        if was_sent && flush_state.hold().is_some() {
            self.progress_mut(slot).mark_unsent();
        }
    }
}
