//! Selects what to send to an Alertmanager.

use std::sync::Arc;
use std::time::Duration;

use super::Ledger;
use super::recipient::Recipient;
use super::refill::{GROUPING_DELAY, HOLD_CHECK_INTERVAL};
use crate::engine::store::alerts::{AlertSlot, Alerts, Origin, StoredAlert};
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{
    Accepted, Alert, AlertId, Change, Destination, PendingAlerts, Refill, Sequence, Timestamp,
};

/// An event that has waited this long in a queue counts as late.
const MAX_QUEUE_TIME: Duration = Duration::from_secs(10);

/// The order in which alerts get a place in a queue that cannot hold all.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Change { is_resolve: bool, at: Sequence },
    Resend { had_turn: bool, id: AlertId },
}

impl Ledger {
    /// Returns true if the alert's latest state must be sent to a destination.
    pub(super) fn is_due(
        &self,
        index: usize,
        works_since: Timestamp,
        slot: AlertSlot,
        stored: &StoredAlert,
        now: Timestamp,
    ) -> bool {
        let state = &self.destinations[index];
        if !state.progress(slot).has_something_to_send() {
            return false;
        }

        let alert = &stored.alert;
        if stored.phase == Change::Resolved {
            let is_stale = state.stale_resolves.is_some_and(|stale| stale.contains(stored));
            return state.resolves_held_until.is_none() && !is_stale;
        }

        // A timeout is never sent. The Alertmanager either has the same `endsAt` or does not know
        // the alert. The timeout of a kept event starts only at the Alertmanager.
        if alert.is_resolved_at(now) || (alert.timeout && stored.valid_until() <= now) {
            return state.keeps(slot) && !self.has_newest(state.destination.set, slot);
        }

        // An Alertmanager gives an alert without `endsAt` a full `resolve_timeout` from receipt. A
        // late retry would extend it, so it is skipped if another Alertmanager of the entry has the
        // alert.
        let would_extend = alert.timeout && alert.updated_at < works_since;
        !(would_extend && self.has_newest(state.destination.set, slot))
    }

    pub(in crate::engine) fn has_due_firing(
        &self,
        now: Timestamp,
        destination: &Destination,
        works_since: Timestamp,
        alerts: &Alerts,
    ) -> bool {
        let Some(index) = self.index_of(destination) else { return false };
        alerts.slots().any(|(slot, stored)| {
            stored.phase == Change::Firing && self.is_due(index, works_since, slot, stored, now)
        })
    }

    /// Makes the events due again that a failed request would undo, if it were applied late. `sent` has
    /// the changes that such requests carried. A rule engine resends its alerts itself.
    pub(in crate::engine) fn repeat(
        &mut self,
        destination: &Destination,
        sent: &[(AlertId, Change)],
        alerts: &Alerts,
    ) {
        let Some(index) = self.index_of(destination) else { return };
        for (id, change) in sent {
            let Some(slot) = alerts.slot_of_id(*id) else { continue };
            if alerts.at(slot).is_some_and(|stored| stored.is_event() && stored.phase != *change) {
                self.destinations[index].progress_mut(slot).mark_unsent();
            }
        }
    }

    /// Returns true if the latest state is retried or resent, and not passed on as it came.
    fn is_late(
        &self,
        index: usize,
        works_since: Timestamp,
        slot: AlertSlot,
        stored: &StoredAlert,
        now: Timestamp,
    ) -> bool {
        let (state, pushed_at) = (&self.destinations[index], stored.alert.updated_at);
        let was_sent = state.progress(slot).has_accepted_firing() || state.has_accepted(slot);
        let is_resent = was_sent && pushed_at < state.refilled_at;
        is_resent || pushed_at < works_since || now.since(pushed_at) > MAX_QUEUE_TIME
    }

    /// Returns true if any Alertmanager of the entry has accepted the alert's latest state.
    pub(super) fn has_newest(&self, set: [u8; 16], slot: AlertSlot) -> bool {
        self.of_entry(set).any(|state| state.progress(slot).has_latest_state())
    }

    /// Up to `limit` alerts that are due for a destination. Firing alerts come before resolved
    /// ones, and each kind is ordered by its last change.
    pub(in crate::engine) fn backlog(
        &mut self,
        now: Timestamp,
        to: Recipient<'_>,
        refill: Refill,
        grace: RestartGrace,
        limit: usize,
        alerts: &Alerts,
    ) -> PendingAlerts {
        let Some(index) = self.index_of(to.destination) else { return PendingAlerts::default() };

        // A hold usually ends with the refill, so the first check comes early.
        let interval = if refill == Refill::Nothing { HOLD_CHECK_INTERVAL } else { GROUPING_DELAY };
        let held_for = self.check_hold(now, index, to, grace, alerts);
        let stale_held_for = self.check_stale_resolves(now, index, alerts);
        let ask_again = held_for.or(stale_held_for).map(|held_for| held_for.min(interval));

        let mut due: Vec<(AlertSlot, &StoredAlert)> = (alerts.slots())
            .filter(|(slot, stored)| self.is_due(index, to.works_since, *slot, stored, now))
            .collect();
        let more = due.len() > limit;
        if more {
            self.take_turns(index, &mut due, limit);
        }

        due.sort_unstable_by_key(|(_, stored)| (stored.phase == Change::Resolved, stored.changed));
        PendingAlerts {
            ids: due.into_iter().map(|(_, stored)| stored.id).collect(),
            more,
            retry_after: ask_again,
        }
    }

    /// Shortens `due` to `limit` alerts. Pending changes get a place first. Resends take turns, so
    /// that none starves while they outrun the Alertmanager.
    fn take_turns(&mut self, index: usize, due: &mut Vec<(AlertSlot, &StoredAlert)>, limit: usize) {
        let state = &mut self.destinations[index];
        let rank = |(slot, stored): &(AlertSlot, &StoredAlert)| {
            if state.is_pending(*slot) {
                Rank::Change { is_resolve: stored.phase == Change::Resolved, at: stored.changed }
            } else {
                Rank::Resend { had_turn: stored.id <= state.turn, id: stored.id }
            }
        };

        due.select_nth_unstable_by_key(limit, rank);
        due.truncate(limit);
        if let Some(Rank::Resend { id, .. }) = due.iter().map(rank).max() {
            state.turn = id;
        }
    }

    /// The latest states of those of `ids` that are still due. Firing alerts come before resolved
    /// ones, and each kind is ordered by its last change. Alertmanager may flush a group before it has
    /// read the whole request, so a resend must not move an inhibitor behind its target.
    pub(in crate::engine) fn batch(
        &self,
        now: Timestamp,
        destination: &Destination,
        works_since: Timestamp,
        ids: &[AlertId],
        alerts: &Alerts,
    ) -> Vec<Accepted> {
        let Some(index) = self.index_of(destination) else { return Vec::new() };
        let mut due = Vec::with_capacity(ids.len());
        for slot in ids.iter().filter_map(|id| alerts.slot_of_id(*id)) {
            let Some(stored) = alerts.at(slot) else { continue };
            if self.is_due(index, works_since, slot, stored, now) {
                due.push((slot, stored));
            }
        }
        due.sort_unstable_by_key(|(slot, it)| (it.phase == Change::Resolved, it.changed, *slot));
        due.dedup_by_key(|(slot, _)| *slot);

        let state = |(slot, stored): (AlertSlot, &StoredAlert)| {
            let is_late_event =
                stored.is_event() && self.is_late(index, works_since, slot, stored, now);
            Accepted {
                id: stored.id,
                sequence: stored.newest,
                alert: forwarded(stored, is_late_event),
                is_late_event,
                change: self.destinations[index].is_pending(slot).then_some(stored.phase),
                path: stored.path.clone(),
            }
        };
        due.into_iter().map(state).collect()
    }
}

/// The state to send. An event without `endsAt` gets its timeout from the Alertmanager, and usually
/// its start too. With an old start, its group would be flushed before the other events arrive, and
/// those would time out before the next flush.
fn forwarded(stored: &StoredAlert, is_late: bool) -> Arc<Alert> {
    if !stored.is_open_ended() {
        return Arc::clone(&stored.alert);
    }

    let keeps_start = !is_late && matches!(stored.origin, Origin::Event { has_start: true, .. });
    let starts_at = if keeps_start { stored.alert.starts_at } else { Timestamp::ZERO };
    Arc::new(Alert { starts_at, ends_at: Timestamp::MAX, ..Alert::clone(&stored.alert) })
}
