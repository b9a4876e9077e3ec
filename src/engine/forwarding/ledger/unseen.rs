//! Tracks each firing until an Alertmanager has had the chance to notify it.
//!
//! That an Alertmanager has accepted an alert does not mean that it has notified anyone. It may stop
//! before the group's next flush, or the alert may end before then. So a firing is *unseen* until one
//! process of the entry has had it for long enough, and has accepted a request afterwards.
//!
//! | From | When | To |
//! |---|---|---|
//! | | The alert fires, or an additional Alertmanager is discovered | `Unsent` |
//! | `Unsent` | The Alertmanager accepts it | `Shown`, until its group has been flushed |
//! | `Shown` | The Alertmanager restarts | `Unsent` |
//! | `Shown` | It accepts a request after that time, or the resolve of a firing that was on time | Seen, for the entry |
//! | `Unsent` | It rejects the alert, or relabeling drops it | Given up |
//! | any | A full store evicts the alert | Given up |
//!
//! [`super::late`] delivers an unseen firing that has ended.
//!
//! An event without `endsAt` is *kept*: Alertmanager starts it on receipt, and nothing will resend it.
//! So it stays pending while no Alertmanager of the entry has it, even after it has timed out in
//! tocsin. It is `Shown` until its timeout there, and has these transitions too:
//!
//! | From | When | To |
//! |---|---|---|
//! | `Shown` | It is pushed again | `Shown`, until the later timeout |
//! | `Shown` | The Alertmanager is failing just before that time, and the page is not confirmed | `Unsent` |
//! | any | Its sender resolves it, or gives it an `endsAt` | Like any other firing |
//! | any | The backup's review finds it muted until its timeout | Given up |
//! | any | Its last push is older than `StoreLimits::end_expiry`, which is a day by default | Given up |
//!
//! Whenever a kept event is `Unsent` for every Alertmanager of the entry, it is *renewed*: its firing
//! is pending again. So after an outage, it looks new and pages.

use std::sync::Arc;
use std::time::Duration;

use super::exposure::{Exposure, Unseen};
use super::{Ledger, RecordedOutcome};
use crate::engine::store::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{Alert, Change, Destination, Timestamp};

/// A request to a hung Alertmanager, with its handshake and its backoff.
const LONGEST_RETRY: Duration = Duration::from_secs(30);
/// Nothing waits for a firing that is on time, so a storm of them is scanned only this often.
const SCAN_PAUSE_PER_FIRING: Duration = Duration::from_millis(1);
const MAX_SCAN_PAUSE: Duration = Duration::from_secs(30);

impl Ledger {
    /// Returns true if the alert is a kept event for any destination.
    pub(in crate::engine) fn keeps(&self, slot: AlertSlot) -> bool {
        self.destinations.iter().any(|state| state.keeps(slot))
    }

    /// The kept events that have timed out in tocsin, each with a push URL for which it is pending.
    pub(in crate::engine) fn late_events(
        &self,
        alerts: &Alerts,
        now: Timestamp,
    ) -> Vec<(Arc<Alert>, Arc<str>)> {
        let mut late = Vec::new();
        for state in &self.destinations {
            for (slot, _) in state.kept_events().filter(|(slot, _)| state.is_pending(*slot)) {
                if let Some(stored) = alerts.at(slot).filter(|it| it.end(Audience::Sender) <= now) {
                    late.push((Arc::clone(&stored.alert), Arc::clone(&state.destination.url)));
                }
            }
        }
        late
    }

    /// Keeps an event that has just been pushed, wherever it is pending or was accepted.
    pub(super) fn keep(&mut self, slot: AlertSlot, stored: &StoredAlert) {
        let timeout = stored.end(Audience::Sender);
        for state in &mut self.destinations {
            let known = state.unseen.get(&slot).copied();
            let exposure = match known.map(|it| it.exposure) {
                _ if state.is_pending(slot) => Exposure::Unsent,
                Some(Exposure::Unsent) => Exposure::Unsent,
                // A repeat moves the timeout at an Alertmanager that has the event.
                Some(Exposure::Shown { since, until, is_on_time }) => {
                    Exposure::Shown { since, until: until.max(timeout), is_on_time }
                }
                None if state.has_accepted(slot) => Exposure::of_kept(Some(timeout)),
                None => continue,
            };

            let fired_at = known.and_then(|it| it.fired_at);
            state.set_unseen(slot, Unseen { fired_at, ..Unseen::kept(exposure) });
        }
    }

    pub(in crate::engine) fn stop_keeping(&mut self, slot: AlertSlot) {
        for state in self.destinations.iter_mut().filter(|state| state.keeps(slot)) {
            state.unseen.remove(&slot);
        }
    }

    /// A sender has given an end to an event that had this `timeout`.
    pub(super) fn end_kept_event(&mut self, slot: AlertSlot, timeout: Duration) {
        for state in self.destinations.iter_mut().filter(|state| state.keeps(slot)) {
            let Some(mut unseen) = state.unseen.remove(&slot).filter(|it| it.fired_at.is_some())
            else {
                continue;
            };

            // Its repeats have moved the timeout, but not its first flush.
            if let Exposure::Shown { since, until, .. } = &mut unseen.exposure {
                *until = (*since + timeout).min(*until);
            }
            state.set_unseen(slot, Unseen { is_kept: false, ..unseen });
        }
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
        let state = &mut self.destinations[index];
        for RecordedOutcome { id, outcome, .. } in recorded {
            let Some(slot) = alerts.slot_of_id(*id) else { continue };
            let (Some(exposure), Some(stored)) = (state.kept(slot), alerts.at(slot)) else {
                continue;
            };

            if outcome.is_delivered() {
                let (until, is_on_time) = (now + stored.validity(), exposure.is_on_time());
                state.expose(slot, Exposure::Shown { since: now, until, is_on_time });
            } else {
                state.unseen.remove(&slot);
            }
        }
    }

    /// An Alertmanager has accepted a request, so its entry is done with the firings that it has had
    /// for long enough. Returns true if there are any. A replay cannot know when the scans were due.
    pub(in crate::engine) fn finish_unseen(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        alerts: &Alerts,
        is_replaying: bool,
    ) -> bool {
        let Some(index) = self.index_of(destination) else { return false };
        let state = &mut self.destinations[index];
        if now < state.next_scan && !is_replaying {
            return false;
        }

        let count = u32::try_from(state.unseen.len()).unwrap_or(u32::MAX);
        let pause = (SCAN_PAUSE_PER_FIRING * count).min(MAX_SCAN_PAUSE);
        let (mut seen, mut next_scan) = (Vec::new(), Timestamp::MAX);
        for (&slot, unseen) in &state.unseen {
            match alerts.at(slot).and_then(|stored| unseen.seen_at(stored)) {
                Some(at) if at <= now => seen.push(slot),
                Some(at) if unseen.exposure.is_on_time() => {
                    next_scan = next_scan.min(at.max(now + pause));
                }
                Some(at) => next_scan = next_scan.min(at),
                None => {}
            }
        }
        state.next_scan = next_scan;

        let set = state.destination.set;
        for state in self.destinations.iter_mut().filter(|state| state.destination.set == set) {
            seen.iter().for_each(|slot| _ = state.unseen.remove(slot));
        }
        !seen.is_empty()
    }

    /// An Alertmanager has restarted. Returns true if it had an unseen firing.
    pub(in crate::engine) fn lose_unseen(&mut self, now: Timestamp, at: &Destination) -> bool {
        let Some(index) = self.index_of(at) else { return false };
        let state = &mut self.destinations[index];
        let mut has_lost = false;
        for unseen in state.unseen.values_mut() {
            has_lost |= unseen.exposure != Exposure::Unsent;
            unseen.exposure = Exposure::Unsent;
        }

        if has_lost {
            state.failed_at = now;
            let set = state.destination.set;
            self.renew_events(set);
        }
        has_lost
    }

    /// The kept events that time out at an Alertmanager before a retry could find it running.
    pub(in crate::engine) fn timing_out<'a>(
        &self,
        now: Timestamp,
        destination: &Destination,
        alerts: &'a Alerts,
    ) -> Vec<(AlertSlot, &'a StoredAlert)> {
        let Some(index) = self.index_of(destination) else { return Vec::new() };
        let mut found = Vec::new();
        for (slot, exposure) in self.destinations[index].kept_events() {
            if let (Some(stored), Some(timeout)) = (alerts.at(slot), exposure.until())
                && timeout <= now + (stored.validity() / 10).min(LONGEST_RETRY)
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
        slots.iter().for_each(|slot| state.expose(*slot, Exposure::Unsent));

        let set = state.destination.set;
        self.renew_events(set);
    }

    /// Makes the kept events pending again that no Alertmanager of the entry has.
    pub(super) fn renew_events(&mut self, set: [u8; 16]) {
        let is_lost = |slot: &AlertSlot| {
            self.of_entry(set)
                .filter_map(|state| state.kept(*slot))
                .all(|it| it == Exposure::Unsent)
        };
        let kept = self.of_entry(set).flat_map(|state| state.kept_events().map(|(slot, _)| slot));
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

    /// Gives up the kept events that were pushed over `retention` ago, and the firings that ended over
    /// `max_age` ago. A pending event outlasts the grace period, because the clock may have been wrong
    /// before or since the gap.
    pub(super) fn expire_unseen(
        &mut self,
        alerts: &Alerts,
        (retention, max_age): (Duration, Duration),
        grace: RestartGrace,
        now: Timestamp,
    ) {
        for index in 0..self.destinations.len() {
            let mut all = std::mem::take(&mut self.destinations[index].unseen);
            all.retain(|slot, unseen| {
                let Some(stored @ StoredAlert { alert, .. }) = alerts.at(*slot) else {
                    return false;
                };
                if !unseen.is_kept {
                    return self.end_of(stored).is_none_or(|end| now.since(end) < max_age);
                }
                now.since(alert.updated_at) < retention
                    || (self.destinations[index].is_pending(*slot) && grace.is_restored(alert, now))
            });
            self.destinations[index].unseen = all;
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
            state.unseen.retain(|slot, _| !is_over(*slot));
        }
    }
}
