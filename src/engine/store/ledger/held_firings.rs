//! Holds back the direct firings that a restarted Alertmanager has missed.
//!
//! tocsin leaves the older direct alerts to Prometheus, and one of those may inhibit the missed
//! firing. Sent ahead of it, the firing would page at once.

use std::time::Duration;

use super::Ledger;
use super::recipient::Recipient;
use super::state::{DestinationState, FIRING_HELD, FIRING_PENDING, FirstHold, LOST_IN_RESTART};
use crate::engine::store::alerts::{Alerts, StoredAlert};
use crate::model::{AlertId, Timestamp};

/// Prometheus resends every alert within this time, unless its rule runs less than once a minute.
pub(in crate::engine) const MAX_FIRING_HOLD: Duration = Duration::from_mins(2);
/// The time between an alert and those that must follow it. Alertmanager processes alerts
/// concurrently and flushes an old alert's group at once, so an alert can overtake one that arrived
/// just before it.
pub(super) const GROUPING_DELAY: Duration = Duration::from_millis(300);

impl FirstHold {
    /// A timeout is never sent, so the hold also ends with a quarter of the alert's validity left.
    fn lasts(self, stored: &StoredAlert, now: Timestamp) -> bool {
        let validity = stored.alert.ends_at.since(stored.alert.updated_at);
        let until = (self.at + MAX_FIRING_HOLD).min(stored.alert.ends_at - validity / 4);
        (self.at..until).contains(&now)
    }
}

/// Returns true if the Alertmanager lacks a direct alert that tocsin will not retry.
fn awaits_resends(state: &DestinationState, to: Recipient<'_>, alerts: &Alerts) -> bool {
    alerts.slots().any(|(slot, stored)| {
        state.flags(slot) & (LOST_IN_RESTART | FIRING_PENDING) == LOST_IN_RESTART
            && to.is_direct_firing(stored)
    })
}

impl Ledger {
    /// Follows [`Self::refill`]. Returns the alerts that are held for the first time.
    ///
    /// Holds are not durable. A firing from before tocsin `started_at` is not held, or a crash loop
    /// of tocsin would hold it forever.
    pub(in crate::engine) fn hold_firings(
        &mut self,
        now: Timestamp,
        to: Recipient<'_>,
        started_at: Timestamp,
        alerts: &Alerts,
    ) -> Vec<AlertId> {
        self.first_holds.retain(|(_, id), hold| {
            alerts.get_by_id(*id).is_some_and(|stored| stored.changed == hold.firing)
        });
        let mut held = Vec::new();
        let Some(index) = self.index_of(to.destination) else { return held };
        let state = &mut self.destinations[index];
        if !awaits_resends(state, to, alerts) {
            return held;
        }
        state.firings_held_until = Some(now + MAX_FIRING_HOLD);
        for (slot, stored) in alerts.slots() {
            let missed = LOST_IN_RESTART | FIRING_PENDING;
            if state.flags(slot) & missed != missed
                || !to.is_direct_firing(stored)
                || stored.alert.starts_at < started_at
            {
                continue;
            }
            state.set_flags(slot, state.flags(slot) | FIRING_HELD);
            self.first_holds.entry((state.destination.set, stored.id)).or_insert_with(|| {
                held.push(stored.id);
                FirstHold { firing: stored.changed, at: now }
            });
        }
        held
    }

    /// Releases the firings that have waited long enough, and all once the other alerts are resent.
    pub(super) fn release_firings(
        &mut self,
        now: Timestamp,
        index: usize,
        to: Recipient<'_>,
        alerts: &Alerts,
    ) {
        let state = &mut self.destinations[index];
        let Some(mut until) = state.firings_held_until.take() else { return };
        if !awaits_resends(state, to, alerts) {
            until = until.min(now + GROUPING_DELAY);
        }
        for (slot, stored) in alerts.slots() {
            if state.flags(slot) & FIRING_HELD == 0 {
                continue;
            }
            let hold = self.first_holds.get(&(state.destination.set, stored.id));
            if now < until && hold.is_some_and(|hold| hold.lasts(stored, now)) {
                state.firings_held_until = Some(until);
            } else {
                state.set_flags(slot, state.flags(slot) & !FIRING_HELD);
            }
        }
    }
}
