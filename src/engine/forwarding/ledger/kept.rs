//! Keeps an event without `endsAt` until an Alertmanager has had it for its whole timeout.
//!
//! Alertmanager starts such an event on receipt, and nothing will resend it. So it stays pending while
//! no Alertmanager of the entry has it, even after it has timed out in tocsin.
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
//! | any | It is rejected, dropped or evicted | Given up |
//! | any | Its last push is older than `StoreLimits::end_expiry`, which is a day by default | Given up |
//!
//! Whenever a kept event is `Unsent` for every Alertmanager of the entry, it is *renewed*: its firing
//! is pending again. So after an outage, it looks new and pages.
//!
//! A replica that lacks a peer's event would close the event's group. But with a full timeout of its
//! own, it would reopen the incident that the peer closes. So it gets a *copy*, which ends when the
//! event times out at the peer. A copy may be too short for a flush, so the event stays `Unsent` there.

use std::sync::Arc;
use std::time::Duration;

use super::state::{DestinationState, Kept, MAX_QUEUE_TIME};
use super::{Ledger, RecordedOutcome};
use crate::engine::forwarding::late::state::Exposure;
use crate::engine::store::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{Alert, Change, Destination, Timestamp};

/// A request to a hung Alertmanager, with its handshake and its backoff.
const LONGEST_RETRY: Duration = Duration::from_secs(30);

impl DestinationState {
    pub(in crate::engine) fn keeps(&self, slot: AlertSlot) -> bool {
        self.kept.contains_key(&slot)
    }

    fn set_kept(&mut self, slot: AlertSlot, kept: Kept) {
        if let Kept::Until(timeout) = kept {
            self.process.next_timeout = self.process.next_timeout.min(timeout);
        }
        self.kept.insert(slot, kept);
    }

    /// The events that it has got late, and still has after their sender's end. Each with its timeout.
    pub(in crate::engine::forwarding) fn overstaying<'a>(
        &self,
        now: Timestamp,
        alerts: &'a Alerts,
    ) -> impl Iterator<Item = (&'a StoredAlert, Timestamp)> {
        self.kept.iter().filter_map(move |(slot, kept)| {
            let (Kept::Until(timeout), Some(stored)) = (*kept, alerts.at(*slot)) else {
                return None;
            };
            let end = stored.end(Audience::Sender);
            (end <= now && end + MAX_QUEUE_TIME < timeout).then_some((stored, timeout))
        })
    }

    /// The event is not delivered late either.
    fn give_up_kept(&mut self, slot: AlertSlot) {
        if self.kept.remove(&slot).is_some() {
            self.unseen.remove(&slot);
        }
    }

    /// It has restarted. Returns true if it had a kept event.
    pub(in crate::engine::forwarding) fn lose_kept(&mut self) -> bool {
        let had_any = self.kept.values().any(|it| *it != Kept::Unsent);
        self.kept.values_mut().for_each(|it| *it = Kept::Unsent);
        had_any
    }
}

impl Ledger {
    /// Returns true if the alert is a kept event for any destination.
    pub(in crate::engine) fn keeps(&self, slot: AlertSlot) -> bool {
        self.destinations.iter().any(|state| state.keeps(slot))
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
            && matches!(state.kept.get(&slot), Some(Kept::Until(_)));
        (is_resent || self.has_newest(set, slot))
            .then(|| self.timeouts(set, slot).fold(stored.end(Audience::Sender), Ord::max))
    }

    fn timeouts(&self, set: [u8; 16], slot: AlertSlot) -> impl Iterator<Item = Timestamp> {
        self.of_entry(set).filter_map(move |state| match state.kept.get(&slot)? {
            Kept::Until(timeout) => Some(*timeout),
            Kept::Unsent => None,
        })
    }

    /// The kept events that have timed out in tocsin, each with a push URL for which it is pending.
    pub(in crate::engine) fn waiting_events(
        &self,
        alerts: &Alerts,
        now: Timestamp,
    ) -> Vec<(Arc<Alert>, Arc<str>)> {
        let mut waiting = Vec::new();
        for state in &self.destinations {
            for slot in state.kept.keys().filter(|slot| state.is_pending(**slot)) {
                if let Some(stored) = alerts.at(*slot).filter(|it| it.end(Audience::Sender) <= now)
                {
                    waiting.push((Arc::clone(&stored.alert), Arc::clone(&state.destination.url)));
                }
            }
        }
        waiting
    }

    /// Keeps an event that has just been pushed, wherever it is pending or was accepted.
    pub(super) fn keep(&mut self, slot: AlertSlot, stored: &StoredAlert) {
        let timeout = stored.end(Audience::Sender);
        for state in &mut self.destinations {
            let kept = match state.kept.get(&slot) {
                _ if state.is_pending(slot) => Kept::Unsent,
                Some(Kept::Unsent) => Kept::Unsent,
                // A repeat moves the timeout at an Alertmanager that has the event.
                Some(Kept::Until(earlier)) => Kept::Until(timeout.max(*earlier)),
                None if state.has_accepted(slot) => Kept::Until(timeout),
                None => continue,
            };
            state.set_kept(slot, kept);
        }
    }

    pub(in crate::engine) fn stop_keeping(&mut self, slot: AlertSlot) {
        self.destinations.iter_mut().for_each(|state| state.give_up_kept(slot));
    }

    /// Starts the timeouts of the kept events that an Alertmanager has accepted. One that it has
    /// rejected, or that its relabeling drops, is not kept for it.
    pub(super) fn start_timeouts(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        recorded: &[RecordedOutcome],
        alerts: &Alerts,
    ) {
        let Some(index) = self.index_of(destination) else { return };
        for RecordedOutcome { id, outcome, .. } in recorded {
            let is_kept = |slot: &AlertSlot| self.destinations[index].keeps(*slot);
            let Some(slot) = alerts.slot_of_id(*id).filter(is_kept) else { continue };
            let is_at_peer =
                self.timeouts(self.destinations[index].destination.set, slot).next().is_some();

            let state = &mut self.destinations[index];
            match alerts.at(slot).filter(|_| outcome.is_delivered()) {
                // It has got a copy.
                Some(stored) if is_at_peer && stored.alert.updated_at + MAX_QUEUE_TIME < now => {}
                Some(stored) => state.set_kept(slot, Kept::Until(now + stored.validity())),
                None => state.give_up_kept(slot),
            }
        }
    }

    /// An Alertmanager has accepted a request, so its entry is done with the events that have timed out
    /// there. Returns true if there are any.
    pub(in crate::engine) fn finish_kept(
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
        for (&slot, kept) in &state.kept {
            match *kept {
                Kept::Until(timeout) if timeout <= now => {
                    // One that a start delay or a late inhibitor has kept from paging is still owed.
                    let exposure = state.unseen.get(&slot).map(|it| it.exposure);
                    done.push((
                        slot,
                        matches!(exposure, Some(Exposure::Delayed { until }) if until > timeout),
                    ));
                }
                Kept::Until(timeout) => {
                    state.process.next_timeout = state.process.next_timeout.min(timeout)
                }
                Kept::Unsent => {}
            }
        }

        let set = state.destination.set;
        for state in self.destinations.iter_mut().filter(|state| state.destination.set == set) {
            for &(slot, is_owed) in &done {
                if is_owed {
                    state.kept.remove(&slot);
                } else {
                    state.give_up_kept(slot);
                }
            }
        }
        !done.is_empty()
    }

    /// The kept events that time out at an Alertmanager before a retry could find it running.
    pub(in crate::engine) fn timing_out(
        &self,
        now: Timestamp,
        destination: &Destination,
        alerts: &Alerts,
    ) -> Vec<AlertSlot> {
        let Some(index) = self.index_of(destination) else { return Vec::new() };
        let mut found = Vec::new();
        for (&slot, kept) in &self.destinations[index].kept {
            if let (Some(stored), Kept::Until(timeout)) = (alerts.at(slot), *kept)
                && timeout <= now + (stored.validity() / 10).min(LONGEST_RETRY)
            {
                found.push(slot);
            }
        }
        found
    }

    /// An Alertmanager may never notify these events, which it has accepted.
    pub(in crate::engine) fn doubt_events(
        &mut self,
        destination: &Destination,
        slots: &[AlertSlot],
    ) {
        let Some(index) = self.index_of(destination) else { return };
        let state = &mut self.destinations[index];
        for &slot in slots {
            state.set_kept(slot, Kept::Unsent);
            state.expose(slot, Exposure::Unsent);
        }

        let set = state.destination.set;
        self.renew_events(set);
    }

    /// Makes the kept events pending again that no Alertmanager of the entry has.
    pub(in crate::engine::forwarding) fn renew_events(&mut self, set: [u8; 16]) {
        let is_lost = |slot: &AlertSlot| {
            self.of_entry(set)
                .filter_map(|state| state.kept.get(slot))
                .all(|it| *it == Kept::Unsent)
        };
        let kept = self.of_entry(set).flat_map(|state| state.kept.keys().copied());
        let lost: Vec<AlertSlot> = kept.filter(is_lost).collect();
        for state in self.destinations.iter_mut().filter(|state| state.destination.set == set) {
            for &slot in &lost {
                if state.keeps(slot) && !state.is_pending(slot) {
                    state.progress_mut(slot).withdraw_acceptance();
                    state.add_pending(slot, Change::Firing);
                }
            }
        }
    }

    /// Gives up the kept events that were pushed over `retention` ago. A pending one outlasts the grace
    /// period, because the clock may have been wrong before or since the gap.
    pub(super) fn expire_kept(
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
                .kept
                .keys()
                .filter(|slot| !alerts.at(**slot).is_some_and(|it| is_recent(**slot, it)));
            Vec::from_iter(old.copied()).into_iter().for_each(|slot| state.give_up_kept(slot));
        }
    }

    /// At startup, keeps the pending events that an older release has not kept, unless they had
    /// timed out when it `stopped_at`.
    pub(in crate::engine) fn adopt_events(&mut self, alerts: &Alerts, stopped_at: Timestamp) {
        for (slot, stored) in alerts.slots().filter(|(_, stored)| stored.alert.timeout) {
            if !stored.is_open_ended() {
                self.stop_keeping(slot);
            } else if stored.end(Audience::Sender) > stopped_at
                && self.is_pending(slot)
                && !self.keeps(slot)
            {
                self.keep(slot, stored);
            }
        }
    }

    /// Stops keeping the events that `is_over` selects.
    pub(in crate::engine) fn forget_events(&mut self, is_over: impl Fn(AlertSlot) -> bool) {
        for state in &mut self.destinations {
            state.kept.retain(|slot, _| !is_over(*slot));
        }
    }
}
