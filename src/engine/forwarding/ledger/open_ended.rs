//! Tracks an *open-ended event*, which is a script's alert without `endsAt`, until an Alertmanager has had
//! it for its whole `resolve_timeout`.
//!
//! Suppose that a script pushes one during a 10m outage. It times out in tocsin after 5m, and nothing will
//! resend it. But Alertmanager starts the timeout on receipt, so the event can still page. It stays pending
//! while no replica has it. An *entry* is the replicas of one item of `alertmanagers`.
//!
//! | From | When | To |
//! |---|---|---|
//! | | It is pushed, or an additional Alertmanager is discovered | `Unsent` |
//! | `Unsent` | The Alertmanager accepts it | `Until` its timeout there |
//! | `Until` | It is pushed again | `Until` the later timeout |
//! | `Until` | The Alertmanager restarts | `Unsent` |
//! | `Until` | The Alertmanager is failing just before that time | `Unsent` |
//! | `Until` | It accepts a request after that time | Done, for the entry |
//! | any | Its sender resolves it, or gives it an `endsAt` | Like any other firing |
//! | any | It is rejected, dropped or evicted | Dropped |
//! | any | Its last push is older than `StoreLimits::retry_resolved_for`, which is a day by default | Dropped |
//!
//! Whenever an open-ended event is `Unsent` for every Alertmanager of the entry, it is *renewed*: its firing
//! is pending again. So after an outage, it looks new and pages.
//!
//! A replica that lacks a peer's event would close the event's group. But with a full timeout of its
//! own, it would reopen the incident that the peer closes. So it gets a *copy*, which ends when the
//! event times out at the peer. A copy may be too short for a flush, so the event stays `Unsent` there.

use std::sync::Arc;
use std::time::Duration;

use super::state::{DestinationState, EventTimeout, MAX_QUEUE_TIME};
use super::{Ledger, RecordedOutcome};
use crate::engine::forwarding::late::state::FlushState;
use crate::engine::store::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{Alert, Change, Destination, Timestamp};

/// A request to a hung Alertmanager, with its handshake and its backoff.
const LONGEST_RETRY: Duration = Duration::from_secs(30);

impl DestinationState {
    /// Returns true if the alert is an open-ended event that has yet to time out there.
    pub(in crate::engine) fn tracks_timeout(&self, slot: AlertSlot) -> bool {
        self.timeouts.contains_key(&slot)
    }

    fn set_timeout(&mut self, slot: AlertSlot, event: EventTimeout) {
        if let EventTimeout::Until(timeout) = event {
            self.process.next_timeout = self.process.next_timeout.min(timeout);
        }
        self.timeouts.insert(slot, event);
    }

    /// The events that it has got late, and still has after their sender's end. Each with its timeout.
    pub(in crate::engine::forwarding) fn prolonged_events<'a>(
        &self,
        now: Timestamp,
        alerts: &'a Alerts,
    ) -> impl Iterator<Item = (&'a StoredAlert, Timestamp)> {
        self.timeouts.iter().filter_map(move |(slot, event)| {
            let (EventTimeout::Until(timeout), Some(stored)) = (*event, alerts.at(*slot)) else {
                return None;
            };
            let end = stored.end(Audience::Sender);
            (end <= now && end + MAX_QUEUE_TIME < timeout).then_some((stored, timeout))
        })
    }

    /// The event is not delivered late either.
    fn drop_event(&mut self, slot: AlertSlot) {
        if self.timeouts.remove(&slot).is_some() {
            self.unflushed.remove(&slot);
        }
    }

    /// It has restarted. Returns true if it had an open-ended event.
    pub(in crate::engine::forwarding) fn lose_timeouts(&mut self) -> bool {
        let had_any = self.timeouts.values().any(|it| *it != EventTimeout::Unsent);
        self.timeouts.values_mut().for_each(|it| *it = EventTimeout::Unsent);
        had_any
    }
}

impl Ledger {
    /// Returns true if the alert is an open-ended event that any destination has yet to time out.
    pub(in crate::engine) fn tracks_timeout(&self, slot: AlertSlot) -> bool {
        self.destinations.iter().any(|state| state.tracks_timeout(slot))
    }

    /// When an event without `endsAt` times out, if this Alertmanager is to get only a copy. That is so
    /// if a peer has its last push, or if it is resent in case of a hidden restart.
    pub(super) fn known_timeout(
        &self,
        index: usize,
        slot: AlertSlot,
        stored: &StoredAlert,
    ) -> Option<Timestamp> {
        let state = &self.destinations[index];
        let set = state.destination.set;
        let is_resent = state.process.is_restart_undetectable()
            && matches!(state.timeouts.get(&slot), Some(EventTimeout::Until(_)));
        (is_resent || self.has_newest(set, slot))
            .then(|| self.running_timeouts(set, slot).fold(stored.end(Audience::Sender), Ord::max))
    }

    fn running_timeouts(&self, set: [u8; 16], slot: AlertSlot) -> impl Iterator<Item = Timestamp> {
        self.of_entry(set).filter_map(move |state| match state.timeouts.get(&slot)? {
            EventTimeout::Until(timeout) => Some(*timeout),
            EventTimeout::Unsent => None,
        })
    }

    /// The open-ended events that have timed out in tocsin, each with a push URL for which it is pending.
    pub(in crate::engine) fn waiting_events(
        &self,
        alerts: &Alerts,
        now: Timestamp,
    ) -> Vec<(Arc<Alert>, Arc<str>)> {
        let mut waiting = Vec::new();
        for state in &self.destinations {
            for slot in state.timeouts.keys().filter(|slot| state.is_pending(**slot)) {
                if let Some(stored) = alerts.at(*slot).filter(|it| it.end(Audience::Sender) <= now)
                {
                    waiting.push((Arc::clone(&stored.alert), Arc::clone(&state.destination.url)));
                }
            }
        }
        waiting
    }

    /// Tracks an event that has just been pushed, wherever it is pending or was accepted.
    pub(super) fn track_timeout(&mut self, slot: AlertSlot, stored: &StoredAlert) {
        let timeout = stored.end(Audience::Sender);
        for state in &mut self.destinations {
            let event = match state.timeouts.get(&slot) {
                _ if state.is_pending(slot) => EventTimeout::Unsent,
                Some(EventTimeout::Unsent) => EventTimeout::Unsent,
                // A repeat moves the timeout at an Alertmanager that has the event.
                Some(EventTimeout::Until(earlier)) => EventTimeout::Until(timeout.max(*earlier)),
                None if state.has_accepted(slot) => EventTimeout::Until(timeout),
                None => continue,
            };
            state.set_timeout(slot, event);
        }
    }

    pub(in crate::engine) fn stop_tracking_timeout(&mut self, slot: AlertSlot) {
        self.destinations.iter_mut().for_each(|state| state.drop_event(slot));
    }

    /// Starts the timeouts of the open-ended events that an Alertmanager has accepted. One that it has
    /// rejected, or that its relabeling drops, is dropped for it.
    pub(super) fn start_timeouts(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        recorded: &[RecordedOutcome],
        alerts: &Alerts,
    ) {
        let Some(index) = self.index_of(destination) else { return };
        for RecordedOutcome { id, outcome, .. } in recorded {
            let is_tracked = |slot: &AlertSlot| self.destinations[index].tracks_timeout(*slot);
            let Some(slot) = alerts.slot_of_id(*id).filter(is_tracked) else { continue };
            let is_at_peer = self
                .running_timeouts(self.destinations[index].destination.set, slot)
                .next()
                .is_some();

            let state = &mut self.destinations[index];
            match alerts.at(slot).filter(|_| outcome.is_delivered()) {
                // It has got a copy.
                Some(stored) if is_at_peer && stored.alert.updated_at + MAX_QUEUE_TIME < now => {}
                Some(stored) => {
                    state.set_timeout(slot, EventTimeout::Until(now + stored.validity()))
                }
                None => state.drop_event(slot),
            }
        }
    }

    /// An Alertmanager has accepted a request, so its entry is done with the events that have timed out
    /// there. Returns true if there are any.
    pub(in crate::engine) fn finish_timed_out(
        &mut self,
        now: Timestamp,
        destination: &Destination,
    ) -> bool {
        let Some(index) = self.index_of(destination) else { return false };
        let state = &mut self.destinations[index];
        if now < state.process.next_timeout {
            return false;
        }

        let mut done = Vec::new();
        state.process.next_timeout = Timestamp::MAX;
        for (&slot, event) in &state.timeouts {
            match *event {
                EventTimeout::Until(timeout) if timeout <= now => {
                    // One that a start delay or a late inhibitor has kept from paging is still sent late.
                    let flush_state = state.unflushed.get(&slot).map(|it| it.flush_state);
                    done.push((
                        slot,
                        matches!(flush_state, Some(FlushState::Delayed { until }) if until > timeout),
                    ));
                }
                EventTimeout::Until(timeout) => {
                    state.process.next_timeout = state.process.next_timeout.min(timeout)
                }
                EventTimeout::Unsent => {}
            }
        }

        let set = state.destination.set;
        for state in self.destinations.iter_mut().filter(|state| state.destination.set == set) {
            for &(slot, may_be_late) in &done {
                if may_be_late {
                    state.timeouts.remove(&slot);
                } else {
                    state.drop_event(slot);
                }
            }
        }
        !done.is_empty()
    }

    /// The open-ended events that time out at an Alertmanager before a retry could find it running.
    pub(in crate::engine) fn timing_out(
        &self,
        now: Timestamp,
        destination: &Destination,
        alerts: &Alerts,
    ) -> Vec<AlertSlot> {
        let Some(index) = self.index_of(destination) else { return Vec::new() };
        let mut found = Vec::new();
        for (&slot, event) in &self.destinations[index].timeouts {
            if let (Some(stored), EventTimeout::Until(timeout)) = (alerts.at(slot), *event)
                && timeout <= now + (stored.validity() / 10).min(LONGEST_RETRY)
            {
                found.push(slot);
            }
        }
        found
    }

    /// An Alertmanager may never notify these events, which it has accepted.
    pub(in crate::engine) fn mark_events_unsent(
        &mut self,
        destination: &Destination,
        slots: &[AlertSlot],
    ) {
        let Some(index) = self.index_of(destination) else { return };
        let state = &mut self.destinations[index];
        for &slot in slots {
            state.set_timeout(slot, EventTimeout::Unsent);
            state.set_flush_state(slot, FlushState::Unsent);
        }

        let set = state.destination.set;
        self.renew_events(set);
    }

    /// Makes the open-ended events pending again that no Alertmanager of the entry has.
    pub(in crate::engine::forwarding) fn renew_events(&mut self, set: [u8; 16]) {
        let is_lost = |slot: &AlertSlot| {
            self.of_entry(set)
                .filter_map(|state| state.timeouts.get(slot))
                .all(|it| *it == EventTimeout::Unsent)
        };
        let tracked = self.of_entry(set).flat_map(|state| state.timeouts.keys().copied());
        let lost: Vec<AlertSlot> = tracked.filter(is_lost).collect();
        for state in self.destinations.iter_mut().filter(|state| state.destination.set == set) {
            for &slot in &lost {
                if state.tracks_timeout(slot) && !state.is_pending(slot) {
                    state.progress_mut(slot).withdraw_acceptance();
                    state.add_pending(slot, Change::Firing);
                }
            }
        }
    }

    /// Drops the open-ended events that were pushed over `retention` ago. A pending one outlasts the grace
    /// period, because the clock may have been wrong before or since the gap.
    pub(super) fn expire_timeouts(
        &mut self,
        alerts: &Alerts,
        retention: Duration,
        grace: RestartGrace,
        now: Timestamp,
    ) {
        for state in &mut self.destinations {
            let is_recent = |slot: AlertSlot, StoredAlert { alert, .. }: &StoredAlert| {
                now.since(alert.updated_at) < retention
                    || (state.is_pending(slot) && grace.is_restored(alert, now))
            };
            let old = state
                .timeouts
                .keys()
                .filter(|slot| !alerts.at(**slot).is_some_and(|it| is_recent(**slot, it)));
            Vec::from_iter(old.copied()).into_iter().for_each(|slot| state.drop_event(slot));
        }
    }

    /// At startup, tracks the pending events that an older release did not, unless they had
    /// timed out when it `stopped_at`.
    pub(in crate::engine) fn adopt_events(&mut self, alerts: &Alerts, stopped_at: Timestamp) {
        for (slot, stored) in alerts.slots().filter(|(_, stored)| stored.alert.timeout) {
            if !stored.is_open_ended() {
                self.stop_tracking_timeout(slot);
            } else if stored.end(Audience::Sender) > stopped_at
                && self.is_pending(slot)
                && !self.tracks_timeout(slot)
            {
                self.track_timeout(slot, stored);
            }
        }
    }

    /// Stops tracking the events that `is_over` selects.
    pub(in crate::engine) fn forget_events(&mut self, is_over: impl Fn(AlertSlot) -> bool) {
        for state in &mut self.destinations {
            state.timeouts.retain(|slot, _| !is_over(*slot));
        }
    }
}
