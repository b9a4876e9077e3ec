//! Holds the events' resolves from before an Alertmanager's restart.
//!
//! An event can share a group with alerts that bypass tocsin. Until their sender has resent them, a
//! resolve would close the whole group's incident. Without tocsin, a *stale* resolve would never have
//! reached the new process, so it waits for those resends.
//!
//! A resolve that is pushed after tocsin found the restart does not wait for them.
//! Holding it would hide the job's next failure, or prolong an inhibition.

use std::time::Duration;

use super::Ledger;
use super::state::StaleResolves;
use crate::engine::store::alerts::Alerts;
use crate::model::{ChangeOutcome, Destination, Timestamp};

/// With default timers, Prometheus resends a firing alert at least every 2m.
const RESEND_TIME: Duration = Duration::from_secs(150);

impl Ledger {
    pub(in crate::engine) fn hold_stale_resolves(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        started_at: Timestamp,
        alerts: &Alerts,
    ) {
        let Some(index) = self.index_of(destination) else { return };
        let state = &mut self.destinations[index];

        // The first contact finds no restart, so whatever was pushed while it ran is fresh.
        let is_first_contact = state.refilled_at <= Timestamp::ZERO
            && state.balance.count(ChangeOutcome::Delivered) == 0;
        let stale =
            alerts.iter().filter(|it| !is_first_contact || it.alert.updated_at < started_at);
        let last_push = stale.map(|stored| stored.newest).max().unwrap_or_default();

        // The Alertmanager's clock may be ahead.
        let held_until = started_at.min(now) + RESEND_TIME;
        state.stale_resolves = Some(StaleResolves { last_push, held_until });
    }

    /// Ends the hold once its time is up, or nothing waits. Returns how long it may still last.
    pub(super) fn check_stale_resolves(
        &mut self,
        now: Timestamp,
        index: usize,
        alerts: &Alerts,
    ) -> Option<Duration> {
        let state = &mut self.destinations[index];
        let stale = state.stale_resolves?;
        let has_waiting = alerts.slots().any(|(slot, stored)| {
            stale.contains(stored) && state.progress(slot).has_something_to_send()
        });
        if has_waiting && now < stale.held_until {
            return Some(stale.held_until.since(now));
        }

        state.stale_resolves = None;
        None
    }
}
