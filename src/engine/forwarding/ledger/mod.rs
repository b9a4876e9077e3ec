//! The forwarding ledger: what is pending for each Alertmanager, and what it has accepted.
//!
//! Prometheus drops an alert if its request fails, and relies on the next resend. A script's alert
//! has none, and neither has a firing that ends meanwhile. So tocsin remembers what each
//! Alertmanager lacks, and retries it.
//!
//! A *destination* is one Alertmanager of one *entry*, which is an item of `alertmanagers` in `prometheus.yml`.
//! Each destination has a [`Progress`] for each stored alert, and a [`Balance`]. A *change* is an
//! alert firing or resolving. It is pending from the push until it gets exactly one outcome, so
//! `accepted = outcomes + pending` holds after every step.
//!
//! Only an alert's latest state is sent, so a newer change supersedes an older one. A firing stays
//! pending next to its resolve for a short time, because its request may still be in flight.
//!
//! | when | outcome of the pending changes |
//! |---|---|
//! | the latest state gets an outcome | the same; an earlier firing is superseded or unnoticed |
//! | the alert fires again | superseded or unnoticed |
//! | the alert resolved a minute ago | a firing is superseded or unnoticed |
//! | a firing alert's `endsAt` passes | expired (too late) or unnoticed |
//! | either of those, but the firing is open-ended or may be delivered late | none yet |
//! | a resolve is older than `StoreLimits::retry_resolved_for`, and an event's firing would be over | expired (too late) |
//! | the Alertmanager is removed, and its entry has others | superseded |
//! | the Alertmanager restarts, and another has accepted the direct firing | superseded |
//! | the entry is removed, and has no successor | expired (destination gone) |
//!
//! A firing is *unnoticed* if no Alertmanager of the entry has accepted it.
//!
//! An entry always has a state. When its last Alertmanager disappears, that state passes to the
//! next one. Until it discovers its first, a destination with an empty URL holds the pending
//! changes.
//!
//! An *event* is an alert that only tocsin can resend, such as a script's. [`refill`] sends it again
//! to a restarted Alertmanager. [`open_ended`] has the rules for one without `endsAt`.

mod awaited;
mod backlog;
mod discovery;
pub(super) mod gate;
mod gate_check;
pub(super) mod health;
pub(crate) mod lost_events;
mod open_ended;
pub(super) mod process;
pub(crate) mod progress;
pub(crate) mod recipient;
mod refill;
mod rejected;
pub(crate) mod removed;
pub(crate) mod state;
mod status_wait;
pub(crate) mod unnoticed;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use self::health::Health;
use self::lost_events::{Loss, LostEvents};
use self::progress::Progress;
use self::removed::Removed;
use self::state::DestinationState;
use self::unnoticed::Unnoticed;
use super::late::ended::Ended;
use super::late::only_paths::OnlyPaths;
use super::late::state::{FlushState, Unflushed};
use super::routing::Routing;
use crate::engine::store::alerts::{AlertSlot, Alerts, PutResult, StoredAlert};
use crate::engine::store::constant_rules::ConstantRules;
use crate::engine::store::ends::Audience;
use crate::engine::store::limits::StoreLimits;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{
    AlertId, Balance, Change, ChangeOutcome, Destination, Expiry, ForwardOutcome, RejectedAlert,
    Timestamp,
};

/// How long after a resolve the request that carried the firing may still succeed.
const LATE_RESPONSE_WINDOW: Duration = Duration::from_secs(60);

/// A change and its outcome, as the journal records them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RecordedOutcome {
    pub(crate) id: AlertId,
    pub(crate) change: Change,
    pub(crate) outcome: ChangeOutcome,
}

#[derive(Debug, Clone, Default)]
pub struct Ledger {
    pub(super) destinations: Vec<DestinationState>,
    /// For the last change of the entries: each destination that it has replaced, with one that has its
    /// state. Not durable.
    successors: Vec<(Destination, Destination)>,
    /// The combined balance of removed destinations.
    gone: Balance,
    rejected: VecDeque<RejectedAlert>,
    pub(in crate::engine) unnoticed: Option<Unnoticed>,
    pub(in crate::engine) lost_events: LostEvents,
    pub(in crate::engine) ended: Ended,
    /// Since when firings are tracked for late delivery.
    pub(in crate::engine) tracks_since: Option<Timestamp>,
    pub(in crate::engine) only_paths: OnlyPaths,
    /// Oldest first.
    pub(in crate::engine) removed: Vec<Removed>,
    /// From the last poll. Not durable.
    pub(in crate::engine) constant_rules: ConstantRules,
}

impl Ledger {
    /// The total balance. It includes removed destinations, so its counters never decrease.
    #[must_use]
    pub fn balance(&self) -> Balance {
        let mut sum = self.gone;
        for state in &self.destinations {
            sum.add(&state.balance);
        }
        sum
    }

    /// Each destination's balance, sorted by destination.
    pub fn balances(&self) -> impl Iterator<Item = (&Destination, &Balance)> {
        self.destinations.iter().map(|state| (&state.destination, &state.balance))
    }

    /// The permanently rejected alerts, oldest first.
    pub fn rejected(&self) -> impl Iterator<Item = &RejectedAlert> {
        self.rejected.iter()
    }

    pub(in crate::engine) fn restore(
        destinations: Vec<DestinationState>,
        gone: Balance,
        rejected: VecDeque<RejectedAlert>,
    ) -> Self {
        let mut ledger = Self { destinations, gone, rejected, ..Self::default() };
        ledger.sort();
        ledger
    }

    fn sort(&mut self) {
        self.destinations.sort_by(|left, right| left.destination.cmp(&right.destination));
    }

    pub(in crate::engine) fn destinations(&self) -> &[DestinationState] {
        &self.destinations
    }

    pub(in crate::engine) fn destinations_mut(&mut self) -> &mut [DestinationState] {
        &mut self.destinations
    }

    pub(in crate::engine) fn gone(&self) -> &Balance {
        &self.gone
    }

    /// The push URLs of the Alertmanagers whose resolves are held back.
    pub(in crate::engine) fn holding_resolves(&self, now: Timestamp) -> Vec<Arc<str>> {
        let holding = self.destinations.iter().filter(|it| it.gate.reasons(now).next().is_some());
        holding.map(|state| Arc::clone(&state.destination.url)).collect()
    }

    pub(super) fn of_entry(&self, set: [u8; 16]) -> impl Iterator<Item = &DestinationState> {
        self.destinations.iter().filter(move |state| state.destination.set == set)
    }

    pub(in crate::engine) fn set_routing(&mut self, of: &Destination, routing: Arc<Routing>) {
        if let Some(index) = self.index_of(of) {
            self.destinations[index].process.routing = Some(routing);
        }
    }

    /// An entry's Alertmanagers usually have one configuration.
    pub(super) fn routing(&self, set: [u8; 16]) -> &Routing {
        let known = self.of_entry(set).filter_map(|state| state.process.routing.as_deref());
        known.min_by_key(|routing| routing.plan.is_none()).unwrap_or(Routing::UNKNOWN)
    }

    /// The configuration of each entry.
    pub(in crate::engine) fn routings(&self) -> impl Iterator<Item = &Routing> {
        let entries = self.destinations.chunk_by(|a, b| a.destination.set == b.destination.set);
        entries.map(|entry| self.routing(entry[0].destination.set))
    }

    /// The outcome of a firing that one Alertmanager missed: `noticed` if any Alertmanager of the
    /// entry accepted it, and otherwise unnoticed.
    fn outcome_of_firing(
        &self,
        set: [u8; 16],
        slot: AlertSlot,
        noticed: ChangeOutcome,
    ) -> ChangeOutcome {
        if self.acceptances(set, slot) > 0 { noticed } else { ChangeOutcome::Unnoticed }
    }

    /// How many Alertmanagers of an entry have accepted the alert as firing.
    pub(in crate::engine) fn acceptances(&self, set: [u8; 16], slot: AlertSlot) -> usize {
        self.of_entry(set).filter(|state| state.progress(slot).has_accepted_firing()).count()
    }

    /// Ends an alert's pending firing unless it is an open-ended event that has yet to time out. It gets
    /// `noticed`, or counts as unnoticed.
    fn close_firing(
        &mut self,
        now: Timestamp,
        alerts: &Alerts,
        slot: AlertSlot,
        noticed: ChangeOutcome,
    ) {
        for index in 0..self.destinations.len() {
            let state = &self.destinations[index];
            if !state.progress(slot).is_pending(Change::Firing) || state.tracks_timeout(slot) {
                continue;
            }

            let set = state.destination.set;
            let outcome = self.outcome_of_firing(set, slot, noticed);
            self.destinations[index].record_outcome(slot, Change::Firing, outcome);
            if outcome == ChangeOutcome::Unnoticed
                && let Some(stored) = alerts.at(slot)
            {
                self.note_unnoticed(set, slot, alerts);
                self.note_if_lost(now, set, slot, stored, Loss::Undelivered);
            }
        }
    }

    /// Ends an alert's pending resolve at every destination.
    fn close_resolve(&mut self, slot: AlertSlot, outcome: ChangeOutcome) {
        for state in &mut self.destinations {
            if state.progress(slot).is_pending(Change::Resolved) {
                state.record_outcome(slot, Change::Resolved, outcome);
            }
        }
    }

    /// Marks a new state as due for every destination. A firing that may be delivered late has been
    /// `due_since` then.
    pub(in crate::engine) fn accept(
        &mut self,
        put: &PutResult,
        due_since: Option<Timestamp>,
        alerts: &Alerts,
    ) {
        let PutResult { slot, change, .. } = *put;
        let Some(stored) = alerts.at(slot) else { return };
        match (change, &put.previous) {
            (Some(Change::Firing), _) => self.begin_firing(slot, stored, due_since, alerts),
            (Some(Change::Resolved), Some(firing)) => self.end_firing(slot, stored, firing),
            (None, Some(old))
                if stored
                    .fixed_end()
                    .is_some_and(|_| stored.end(Audience::Routes) < old.ends_at) =>
            {
                self.end_firing(slot, stored, old);
                self.destinations.iter_mut().for_each(|state| state.progress_mut(slot).lose());
            }
            _ => {}
        }

        self.destinations.iter_mut().for_each(|state| state.accept(slot, change));
        if stored.is_open_ended() {
            self.track_timeout(slot, stored);
        } else if put.previous.as_ref().is_some_and(|it| it.timeout) {
            self.destinations.iter_mut().for_each(|state| _ = state.timeouts.remove(&slot));
        }
        if change.is_none() && stored.phase == Change::Resolved {
            self.review_repeated_resolve(slot, stored);
        }
    }

    /// Like [`Self::accept`], for the resolve of a firing that tocsin has missed.
    pub(in crate::engine) fn accept_missed(&mut self, slot: AlertSlot, alerts: &Alerts) {
        let Some(stored) = alerts.at(slot) else { return };
        self.begin_firing(slot, stored, Some(stored.alert.starts_at), alerts);
        self.end_firing(slot, stored, &stored.alert);
        for state in &mut self.destinations {
            state.accept(slot, Some(Change::Firing));
            state.accept(slot, Some(Change::Resolved));
        }
    }

    /// Ends the alert's earlier changes.
    fn begin_firing(
        &mut self,
        slot: AlertSlot,
        stored: &StoredAlert,
        due_since: Option<Timestamp>,
        alerts: &Alerts,
    ) {
        self.note_earlier_resolve(slot, stored);
        self.track_firing(slot, due_since);
        self.close_firing(stored.alert.updated_at, alerts, slot, ChangeOutcome::Superseded);
        self.close_resolve(slot, ChangeOutcome::Superseded);
        self.ended.remove(stored.id);
    }

    /// A request to an Alertmanager has ended.
    pub(in crate::engine) fn note_attempt(
        &mut self,
        now: Timestamp,
        to: &Destination,
        accepted: bool,
    ) {
        let Some(index) = self.index_of(to) else { return };
        let state = &mut self.destinations[index];
        if accepted {
            state.health.on_accepted(now);
        } else {
            state.health.on_failed(now);
            state.gate.on_failed_request(now);
        }
    }

    /// Records for the backup that no destination has accepted an alert's latest push.
    pub(in crate::engine) fn set_unaccepted(&mut self, slot: AlertSlot) {
        for state in &mut self.destinations {
            state.progress_mut(slot).set_push_accepted(false);
        }
    }

    pub(in crate::engine) fn set_accepted(&mut self, index: usize, slot: AlertSlot) {
        if let Some(state) = self.destinations.get_mut(index) {
            state.progress_mut(slot).set_push_accepted(true);
        }
    }

    /// Treats a firing alert's latest push as accepted wherever an earlier push of this firing was.
    /// Returns true if there is such a destination.
    pub(in crate::engine) fn excuse_resend(&mut self, slot: AlertSlot) -> bool {
        let mut is_excused = false;
        for state in self.destinations.iter_mut().filter(|state| state.has_accepted(slot)) {
            state.progress_mut(slot).set_push_accepted(true);
            is_excused = true;
        }
        is_excused
    }

    /// The backup is off, so nothing would mark these pushes as accepted.
    pub(in crate::engine) fn forget_unaccepted(&mut self) {
        self.all_progress().for_each(|progress| progress.set_push_accepted(true));
    }

    fn all_progress(&mut self) -> impl Iterator<Item = &mut Progress> {
        self.destinations.iter_mut().flat_map(|state| &mut state.progress)
    }

    pub(in crate::engine) fn index_of(&self, destination: &Destination) -> Option<usize> {
        let index =
            |of: &Destination| self.destinations.iter().position(|it| it.destination == *of);
        // A request that was in flight when its entry changed belongs to the successor, if there is only one.
        index(destination).or_else(|| {
            let mut successors = self.successors.iter().filter(|(old, _)| old == destination);
            index(&successors.next().filter(|_| successors.next().is_none())?.1)
        })
    }

    /// The destinations whose states this one has inherited when their entries changed.
    pub(in crate::engine) fn predecessors(&self, of: &Destination) -> Vec<&Destination> {
        self.successors.iter().filter(|(_, new)| new == of).map(|(old, _)| old).collect()
    }

    /// Applies the forwarder's outcomes, and returns the changes that they ended.
    pub(in crate::engine) fn record_outcomes(
        &mut self,
        destination: &Destination,
        outcomes: &[ForwardOutcome],
        alerts: &Alerts,
    ) -> Vec<RecordedOutcome> {
        let mut all = Vec::new();
        let Some(index) = self.index_of(destination) else { return all };
        for outcome in outcomes {
            let Some(slot) = alerts.slot_of_id(outcome.id) else { continue };
            let Some(stored) = alerts.at(slot) else { continue };

            let ended = self.ended_changes(index, slot, stored, outcome);
            for (change, outcome) in ended.into_iter().flatten() {
                if self.destinations[index].record_outcome(slot, change, outcome) {
                    all.push(RecordedOutcome { id: stored.id, change, outcome });
                    if outcome == ChangeOutcome::Unnoticed {
                        self.note_unnoticed(self.destinations[index].destination.set, slot, alerts);
                    }
                }
            }

            let progress = self.destinations[index].progress_mut(slot);
            progress.set_awaited(false);
            progress.set_resolve_due(false);
            // A push that arrived during the request must still be sent.
            if outcome.sequence >= stored.newest {
                progress.clear_unsent();
            }
        }
        all
    }

    /// Updates the rejected alerts and the events, once these outcomes are recorded or replayed.
    pub(in crate::engine) fn follow_outcomes(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        recorded: &[RecordedOutcome],
        alerts: &Alerts,
    ) {
        self.remove_from_rejected(destination, recorded, alerts);
        self.start_timeouts(now, destination, recorded, alerts);
        self.review_losses(now, destination, recorded, alerts);
        if let Some(index) = self.index_of(destination)
            && recorded.iter().any(|it| it.outcome == ChangeOutcome::DeliveredLate)
        {
            self.destinations[index].late_at = now;
        }
    }

    /// The changes that the outcome of one state ends, each with its own outcome.
    fn ended_changes(
        &self,
        index: usize,
        slot: AlertSlot,
        stored: &StoredAlert,
        reported: &ForwardOutcome,
    ) -> [Option<(Change, ChangeOutcome)>; 2] {
        let outcome = reported.outcome;
        let was_firing =
            stored.phase == Change::Resolved && reported.change == Some(Change::Firing);
        if reported.sequence < stored.changed || was_firing {
            // The alert changed during the request or was sent late, so its latest change stays pending.
            return [was_firing.then_some((Change::Firing, outcome)), None];
        }
        if stored.phase == Change::Firing {
            // An invented resolve is no change.
            let is_invented = self.destinations[index].progress(slot).is_resolve_due();
            return [(!is_invented).then_some((Change::Firing, outcome)), None];
        }

        // A firing that is still pending will never be sent after its resolve.
        let firing = match outcome {
            ChangeOutcome::Suppressed(_) => outcome,
            _ => self.outcome_of_firing(
                self.destinations[index].destination.set,
                slot,
                ChangeOutcome::Superseded,
            ),
        };
        [Some((Change::Firing, firing)), Some((Change::Resolved, outcome))]
    }

    /// Applies an outcome from the journal.
    pub(in crate::engine) fn record_outcome(
        &mut self,
        destination: &Destination,
        recorded: &RecordedOutcome,
        alerts: &Alerts,
    ) -> bool {
        let Some(slot) = alerts.slot_of_id(recorded.id) else { return false };
        let index = self.index_of(destination);
        index.is_some_and(|index| {
            self.destinations[index].record_outcome(slot, recorded.change, recorded.outcome)
        })
    }

    /// Ends the pending changes that are too old to send.
    pub(in crate::engine) fn expire(
        &mut self,
        alerts: &Alerts,
        limits: &StoreLimits,
        grace: RestartGrace,
        now: Timestamp,
    ) {
        let retry_resolved_for = limits.retry_resolved_for;
        self.expire_timeouts(alerts, retry_resolved_for, grace, now);
        self.expire_ends(alerts, retry_resolved_for, now);
        self.expire_firings(alerts, limits.late_max_age, now);
        self.expire_removed(alerts, now);
        if self.destinations.iter().all(|state| state.balance.pending == 0) {
            return;
        }

        let too_late = ChangeOutcome::Expired(Expiry::TooLate);
        for (slot, stored) in
            alerts.slots().filter(|(_, stored)| !stored.fires(Audience::Alertmanagers, now))
        {
            let resolved_for = now.since(stored.resolved_at());
            let is_valid_there = self.ended.get(stored.id).is_some_and(|it| now < it.valid_until);
            match stored.phase {
                _ if self.may_deliver_late(now, slot, stored) => {}
                Change::Firing => self.close_firing(now, alerts, slot, too_late),
                Change::Resolved if resolved_for >= retry_resolved_for && !is_valid_there => {
                    self.close_firing(now, alerts, slot, ChangeOutcome::Superseded);
                    self.close_resolve(slot, too_late);
                }
                Change::Resolved if resolved_for >= LATE_RESPONSE_WINDOW => {
                    self.close_firing(now, alerts, slot, ChangeOutcome::Superseded);
                }
                Change::Resolved => {}
            }
        }
    }

    pub(in crate::engine) fn set_clock_back(&mut self, by: Duration) {
        self.lost_events.values_mut().for_each(|lost| lost.at = lost.at - by);
        self.ended.set_clock_back(by);
        self.only_paths.set_clock_back(by);
        self.tracks_since = self.tracks_since.map(|since| since - by);
        self.destinations.iter_mut().for_each(|state| state.set_clock_back(by));
    }

    /// Called at startup. Resends are no longer due, and what began in the downtime is not on time.
    pub(in crate::engine) fn end_downtime(&mut self, now: Timestamp) {
        self.all_progress().for_each(Progress::clear_unsent);
        for state in &mut self.destinations {
            state.health = Health::at_startup(now);

            // A delayed firing whose hold has run out unconfirmed may have spent it in an outage.
            let is_overdue = |it: &Unflushed| matches!(it.flush_state, FlushState::Delayed { until } if until <= now);
            if state.unflushed.values().any(is_overdue) {
                state.health.note_outage(Timestamp::ZERO);
            }
        }
    }

    /// Returns true if a change of this alert is pending for any destination.
    pub(in crate::engine) fn is_pending(&self, slot: AlertSlot) -> bool {
        self.destinations.iter().any(|state| state.is_pending(slot))
    }

    /// Returns true if any Alertmanager has accepted the alert's latest change.
    pub(in crate::engine) fn is_accepted(&self, slot: AlertSlot) -> bool {
        self.destinations.iter().any(|state| state.has_accepted(slot))
    }

    /// Forgets an alert that leaves the store. Its pending changes end with `outcome`.
    pub(in crate::engine) fn release(
        &mut self,
        now: Timestamp,
        slot: AlertSlot,
        outcome: ChangeOutcome,
        alerts: &Alerts,
    ) {
        for state in &mut self.destinations {
            state.unflushed.remove(&slot);
            state.timeouts.remove(&slot);
            state.ends.forget(slot);
        }
        self.close_firing(now, alerts, slot, outcome);
        self.close_resolve(slot, outcome);
        for state in &mut self.destinations {
            *state.progress_mut(slot) = Progress::default();
        }
        if let Some(stored) = alerts.at(slot) {
            self.only_paths.on_eviction(stored);
            self.ended.remove(stored.id);
        }
    }
}

#[cfg(test)]
mod tests;
