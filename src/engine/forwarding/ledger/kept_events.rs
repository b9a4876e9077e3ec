//! Keeps an event without `endsAt`, however often it was pushed.
//!
//! Its timeout starts when an Alertmanager accepts it, and nothing will resend it. So it stays
//! pending while no Alertmanager of the entry has it, even after it has timed out in tocsin. It is
//! kept until one of them was seen running at the end of that timeout, because a restart or an
//! outage before then may have lost its page.
//!
//! A kept event has one [`Kept`] state for each Alertmanager:
//!
//! | From | When | To |
//! |---|---|---|
//! | | The event fires, or an additional Alertmanager is discovered | `Unsent` |
//! | `Unsent` | The Alertmanager accepts it | `AcceptedUntil` its timeout there |
//! | `AcceptedUntil` | It is pushed again | `AcceptedUntil` the later timeout |
//! | `AcceptedUntil` | The Alertmanager restarts | `Unsent` |
//! | `AcceptedUntil` | The Alertmanager is failing just before that time, and the page is not confirmed | `Unsent` |
//! | any | An Alertmanager of the entry accepts a request after its own `AcceptedUntil` | Done |
//! | any | Its sender resolves it, or gives it an `endsAt` | Not kept, like any other alert |
//! | `Unsent` | The Alertmanager rejects it, or relabeling drops it | Given up |
//! | any | The backup's review finds it muted until its timeout | Given up |
//! | any | Its last push is older than `StoreLimits::end_expiry`, which is a day by default | Given up |
//! | any | It has timed out in tocsin, and a full store evicts it | Given up |
//!
//! Whenever it is `Unsent` for every remaining Alertmanager of the entry, it is *renewed*: its firing
//! is pending again, and so is sent again.
//!
//! Alertmanager starts such an event when it receives it. So after an outage, an old event looks
//! new and pages, even if its sender has long stopped repeating it.

use std::sync::Arc;
use std::time::Duration;

use super::kept_event_state::Kept;
use super::{Ledger, RecordedOutcome};
use crate::engine::store::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{Alert, Change, ChangeOutcome, Destination, Timestamp};

/// A request to a hung Alertmanager, with its handshake and its backoff.
const LONGEST_RETRY: Duration = Duration::from_secs(30);

impl Ledger {
    /// Returns true if the alert is kept for any destination.
    pub(in crate::engine) fn keeps(&self, slot: AlertSlot) -> bool {
        self.destinations.iter().any(|state| state.keeps(slot))
    }

    /// The kept alerts that have timed out in tocsin, each with a push URL for which it is pending.
    pub(in crate::engine) fn late_events(
        &self,
        alerts: &Alerts,
        now: Timestamp,
    ) -> Vec<(Arc<Alert>, Arc<str>)> {
        let mut late = Vec::new();
        for state in &self.destinations {
            for &slot in state.kept_events.keys().filter(|slot| state.is_pending(**slot)) {
                if let Some(stored) = alerts.at(slot).filter(|it| it.valid_until() <= now) {
                    late.push((Arc::clone(&stored.alert), Arc::clone(&state.destination.url)));
                }
            }
        }
        late
    }

    /// Keeps an event that has just been pushed, wherever it is pending or was accepted.
    pub(super) fn keep(&mut self, slot: AlertSlot, stored: &StoredAlert) {
        for state in &mut self.destinations {
            let kept = match state.kept_events.get(&slot).copied() {
                _ if state.is_pending(slot) => Kept::Unsent,
                Some(Kept::Unsent) => Kept::Unsent,
                // A repeat moves the timeout at an Alertmanager that has the event.
                Some(Kept::AcceptedUntil(at)) => Kept::AcceptedUntil(at.max(stored.valid_until())),
                None if state.has_accepted(slot) => Kept::AcceptedUntil(stored.valid_until()),
                None => continue,
            };
            state.kept_events.insert(slot, kept);
        }
    }

    pub(in crate::engine) fn stop_keeping(&mut self, slot: AlertSlot) {
        for state in self.destinations.iter_mut().filter(|state| !state.kept_events.is_empty()) {
            state.kept_events.remove(&slot);
        }
    }

    /// Starts the timeouts of the alerts that an Alertmanager has accepted. One that it has rejected,
    /// or that its relabeling drops, is not kept for it.
    pub(super) fn start_timeouts(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        recorded: &[RecordedOutcome],
        alerts: &Alerts,
    ) {
        let Some(index) = self.index_of(destination) else { return };
        let kept = &mut self.destinations[index].kept_events;
        if kept.is_empty() {
            return;
        }

        for RecordedOutcome { id, outcome, .. } in recorded {
            let Some(slot) = alerts.slot_of_id(*id) else { continue };
            if *outcome != ChangeOutcome::Delivered {
                kept.remove(&slot);
            } else if let (Some(event), Some(stored)) = (kept.get_mut(&slot), alerts.at(slot)) {
                *event = Kept::AcceptedUntil(now + stored.validity());
            }
        }
    }

    /// An Alertmanager is running at `now`, so its entry is done with the alerts that have timed out
    /// there. Returns true if there are any.
    pub(in crate::engine) fn finish_timeouts(
        &mut self,
        now: Timestamp,
        destination: &Destination,
    ) -> bool {
        let Some(index) = self.index_of(destination) else { return false };
        let state = &mut self.destinations[index];
        // A storm's requests must not each scan its alerts.
        let second = Timestamp::from_unix(now.unix_seconds(), 0);
        if std::mem::replace(&mut state.seen_at, second) == second {
            return false;
        }

        let set = state.destination.set;
        let ended = state.kept_events.iter().filter(|(_, kept)| kept.times_out_by(second));
        let ended: Vec<AlertSlot> = ended.map(|(slot, _)| *slot).collect();
        for state in self.destinations.iter_mut().filter(|state| state.destination.set == set) {
            for slot in &ended {
                state.kept_events.remove(slot);
            }
        }
        !ended.is_empty()
    }

    /// An Alertmanager has restarted. Returns true if it had a kept alert.
    pub(in crate::engine) fn lose_events(&mut self, destination: &Destination) -> bool {
        let Some(index) = self.index_of(destination) else { return false };
        let state = &mut self.destinations[index];
        let mut has_lost = false;
        for kept in state.kept_events.values_mut() {
            has_lost |= *kept != Kept::Unsent;
            *kept = Kept::Unsent;
        }

        if has_lost {
            let set = state.destination.set;
            self.renew_events(set);
        }
        has_lost
    }

    /// The events that time out at an Alertmanager before a retry could find it running.
    pub(in crate::engine) fn timing_out<'a>(
        &self,
        now: Timestamp,
        destination: &Destination,
        alerts: &'a Alerts,
    ) -> Vec<(AlertSlot, &'a StoredAlert)> {
        let Some(index) = self.index_of(destination) else { return Vec::new() };
        let mut found = Vec::new();
        for (&slot, kept) in &self.destinations[index].kept_events {
            if let Some(stored) = alerts.at(slot)
                && kept.times_out_by(now + (stored.validity() / 10).min(LONGEST_RETRY))
            {
                found.push((slot, stored));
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
        state.kept_events.extend(slots.iter().map(|slot| (*slot, Kept::Unsent)));

        let set = state.destination.set;
        self.renew_events(set);
    }

    /// Makes the kept alerts pending again that no Alertmanager of the entry has.
    pub(super) fn renew_events(&mut self, set: [u8; 16]) {
        let is_lost = |slot: &AlertSlot| {
            let mut states = self.of_entry(set).filter_map(|state| state.kept_events.get(slot));
            states.all(|kept| *kept == Kept::Unsent)
        };
        let kept = self.of_entry(set).flat_map(|state| state.kept_events.keys().copied());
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

    /// Stops keeping the events that were pushed over `retention` ago. A pending one outlasts the
    /// grace period, because the clock may have been wrong before or since the gap.
    pub(super) fn expire_events(
        &mut self,
        alerts: &Alerts,
        retention: Duration,
        grace: RestartGrace,
        now: Timestamp,
    ) {
        for state in &mut self.destinations {
            let mut kept = std::mem::take(&mut state.kept_events);
            kept.retain(|slot, _| {
                let Some(StoredAlert { alert, .. }) = alerts.at(*slot) else { return false };
                now.since(alert.updated_at) < retention
                    || (state.is_pending(*slot) && grace.is_restored(alert, now))
            });
            state.kept_events = kept;
        }
    }

    /// At startup, keeps the pending events that an older release has not kept, unless they had
    /// timed out when it `stopped_at`.
    pub(in crate::engine) fn adopt_events(&mut self, alerts: &Alerts, stopped_at: Timestamp) {
        for (slot, stored) in alerts.slots().filter(|(_, stored)| stored.alert.timeout) {
            if !stored.is_open_ended() {
                self.stop_keeping(slot);
            } else if stored.valid_until() > stopped_at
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
            state.kept_events.retain(|slot, _| !is_over(*slot));
        }
    }
}
