//! Selects what to send to an Alertmanager, and refills one that has restarted.

use std::sync::Arc;
use std::time::Duration;

use super::recipient::Recipient;
use super::state::{
    CHANGE_ACCEPTED, FIRING_PENDING, LOST_IN_RESTART, PENDING, SKIPPED, STATE_UNSENT,
};
use super::{Ledger, RecordedOutcome};
use crate::engine::store::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::engine::store::restart_grace::{GRACE_PERIOD, RestartGrace};
use crate::model::{
    Accepted, Alert, AlertId, Change, Destination, Outcome, PendingAlerts, Refill, Sequence,
    Timestamp,
};

/// How long rule engines keep resending a resolved alert.
const RESOLVE_RESEND_WINDOW: Duration = Duration::from_mins(15);
/// The longest that resolves are held back from a restarted Alertmanager.
const MAX_HOLD: Duration = Duration::from_mins(15);
/// A hold that runs out ends this much sooner. The refill starts the Alertmanager's flushes, and 15m is
/// a multiple of the usual `group_interval`. A replica that flushed just before a resolve would reopen
/// the incident that a peer closes while it waits for its turn.
const FLUSH_MARGIN: Duration = Duration::from_secs(10);
const HOLD_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time between an alert and those that must follow it. Alertmanager processes alerts
/// concurrently and flushes an old alert's group at once, so an alert can overtake one that arrived
/// just before it.
const GROUPING_DELAY: Duration = Duration::from_millis(300);
/// A direct alert that is valid for no longer than this is about to be resent.
const MAX_SKIPPED_VALIDITY: Duration = Duration::from_mins(10);

/// The order in which alerts get a place in a queue that cannot hold all.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Change { is_resolve: bool, at: Sequence },
    Resend { had_turn: bool, id: AlertId },
}

/// Returns true if no sender will resend the alert. A rule engine sets `generatorURL`, or else shows
/// itself by resending an alert that is valid for minutes.
fn is_from_script(stored: &StoredAlert, is_restored: bool) -> bool {
    let is_final = stored.phase == Change::Resolved
        || stored.validity() > GRACE_PERIOD
        || (stored.is_single_push() && !is_restored);
    is_final && stored.alert.generator_url.is_empty() && !stored.alert.timeout
}

/// Returns true if an unaccepted firing with these flags can wait for its next push.
fn may_skip(flags: u8, stored: &StoredAlert) -> bool {
    flags & PENDING == FIRING_PENDING && stored.validity() <= MAX_SKIPPED_VALIDITY
}

impl Ledger {
    /// Returns true if the alert's latest state must be sent to a destination.
    fn is_due(
        &self,
        index: usize,
        works_since: Timestamp,
        slot: AlertSlot,
        stored: &StoredAlert,
        now: Timestamp,
    ) -> bool {
        let state = &self.destinations[index];
        let flags = state.flags(slot);
        if flags & STATE_UNSENT == 0 && (flags & PENDING == 0 || flags & SKIPPED != 0) {
            return false;
        }
        let alert = &stored.alert;
        if stored.phase == Change::Resolved {
            return state.resolves_held_until.is_none();
        }
        // A timeout is never sent. The Alertmanager either has the same `endsAt` or does not know
        // the alert. The timeout of a single push starts only at the Alertmanager.
        if alert.is_resolved_at(now) {
            return state.single_pushes.contains_key(&slot)
                && !self.has_newest(state.destination.set, slot);
        }
        // An Alertmanager gives an alert without `endsAt` a full `resolve_timeout` from receipt. A
        // late retry would extend it, so it is skipped if another Alertmanager of the entry has the
        // alert.
        !alert.timeout
            || alert.updated_at >= works_since
            || !self.has_newest(state.destination.set, slot)
    }

    /// Returns true if any Alertmanager of the entry has accepted the alert's latest state.
    fn has_newest(&self, set: [u8; 16], slot: AlertSlot) -> bool {
        self.of_entry(set)
            .any(|state| state.flags(slot) & (CHANGE_ACCEPTED | STATE_UNSENT) == CHANGE_ACCEPTED)
    }

    /// Marks what a restarted Alertmanager has lost. The scripts' firing alerts are due again, and
    /// so are the other firing alerts and recent resolves received since tocsin's startup. A rule
    /// engine's restored and direct firing alerts are awaited from it.
    ///
    /// The Alertmanager has forgotten its alerts but not its notification log. A resolve that
    /// reaches it before the other alerts of its group would close their incident, so resolves are
    /// held back.
    pub(in crate::engine) fn refill(
        &mut self,
        now: Timestamp,
        to: Recipient<'_>,
        refill: Refill,
        grace: RestartGrace,
        alerts: &Alerts,
        has_ended: impl Fn(&StoredAlert) -> bool,
    ) {
        let Some(index) = self.index_of(to.destination) else { return };
        let set = self.destinations[index].destination.set;
        let mut has_lost_firing = false;
        for (slot, stored) in alerts.slots() {
            let (alert, state) = (&stored.alert, &self.destinations[index]);
            let is_restored = alert.updated_at < grace.started_at;
            let is_script =
                is_from_script(stored, is_restored) || state.single_pushes.contains_key(&slot);
            let resend = if is_script || refill != Refill::Scripts { STATE_UNSENT } else { 0 };
            let marks = match stored.phase {
                _ if is_script && refill == Refill::RuleEngines => {
                    state.flags(slot) & LOST_IN_RESTART
                }
                // Sending it would reopen an incident that another rule engine has resolved.
                _ if has_ended(stored) => 0,
                _ if to.is_direct_firing(stored) => LOST_IN_RESTART,
                Change::Firing if is_restored && !is_script && grace.is_firing(alert, now) => {
                    LOST_IN_RESTART
                }
                // Resending an alert without `endsAt` would extend it.
                Change::Firing if alert.timeout && self.has_newest(set, slot) => 0,
                Change::Firing if stored.is_firing_at(now) || (is_script && alert.timeout) => {
                    LOST_IN_RESTART | resend
                }
                _ if is_restored => 0,
                // The Alertmanager may not have notified it before it stopped.
                Change::Resolved if now.since(alert.ends_at) < RESOLVE_RESEND_WINDOW => resend,
                _ => 0,
            };
            has_lost_firing |= marks & LOST_IN_RESTART != 0;
            let state = &mut self.destinations[index];
            state.set_flags(slot, state.flags(slot) & !LOST_IN_RESTART | marks);
        }
        self.destinations[index].resolves_held_until =
            has_lost_firing.then_some(now + MAX_HOLD - FLUSH_MARGIN);
    }

    /// Stops retrying the direct firing alerts that the rule engine is about to resend, or that an
    /// Alertmanager of the entry has accepted before. Returns those that the fallback may count as
    /// accepted, and the pending changes that this has ended.
    ///
    /// Prometheus may have restarted or lost the rule since their last push. At a restarted
    /// Alertmanager, tocsin's copy would then page, or time out and close the incident. It could also
    /// overtake its inhibitor.
    pub(in crate::engine) fn skip_direct_resends(
        &mut self,
        to: Recipient<'_>,
        alerts: &Alerts,
    ) -> (Vec<AlertId>, Vec<RecordedOutcome>) {
        let (mut skipped, mut recorded) = (Vec::new(), Vec::new());
        let Some(index) = self.index_of(to.destination) else { return (skipped, recorded) };
        let set = self.destinations[index].destination.set;
        for (slot, stored) in alerts.slots().filter(|(_, stored)| to.is_direct_firing(stored)) {
            let is_accepted = self.acceptances(set, slot) > 0;
            let state = &mut self.destinations[index];
            let flags = state.flags(slot);
            if is_accepted {
                state.set_flags(slot, flags & !STATE_UNSENT);
                let (id, change, outcome) = (stored.id, Change::Firing, Outcome::Superseded);
                if state.record_outcome(slot, change, outcome) {
                    recorded.push(RecordedOutcome { id, change, outcome });
                }
                skipped.push(id);
            } else if may_skip(flags, stored) && stored.alert.updated_at < to.works_since {
                state.set_flags(slot, flags & !STATE_UNSENT | SKIPPED);
                // Only once, or an Alertmanager in a crash loop would keep the backup from paging.
                if flags & SKIPPED == 0 {
                    skipped.push(stored.id);
                }
            }
        }
        skipped.sort_unstable();
        recorded.sort_unstable_by_key(|ended| ended.id);
        (skipped, recorded)
    }

    /// Replays [`Self::skip_direct_resends`]. Of the alerts that count as `accepted`, those that are
    /// still pending were skipped.
    pub(in crate::engine) fn replay_skips(
        &mut self,
        destination: &Destination,
        accepted: &[AlertId],
        alerts: &Alerts,
    ) {
        let Some(index) = self.index_of(destination) else { return };
        let state = &mut self.destinations[index];
        for slot in accepted.iter().filter_map(|id| alerts.slot_of_id(*id)) {
            if alerts.at(slot).is_some_and(|stored| may_skip(state.flags(slot), stored)) {
                state.set_flags(slot, state.flags(slot) | SKIPPED);
            }
        }
    }

    /// Ends the hold on resolves once every lost firing alert has been accepted or rejected, or has
    /// timed out. A direct alert is awaited even after its timeout, because a restarted Prometheus
    /// sends nothing for the rule's `for`. Returns how long the hold may still last.
    fn check_hold(
        &mut self,
        now: Timestamp,
        index: usize,
        to: Recipient<'_>,
        grace: RestartGrace,
        alerts: &Alerts,
    ) -> Option<Duration> {
        let state = &self.destinations[index];
        let until = state.resolves_held_until?;
        let is_waiting = alerts.slots().any(|(slot, stored)| {
            let may_be_resent = || {
                grace.is_restored(&stored.alert, now + FLUSH_MARGIN)
                    && grace.is_firing(&stored.alert, now)
            };
            state.flags(slot) & LOST_IN_RESTART != 0
                && (may_be_resent()
                    || to.is_direct_firing(stored)
                    || (stored.is_firing_at(now) && !stored.alert.timeout)
                    || self.is_due(index, to.works_since, slot, stored, now))
        });
        let until = Some(if is_waiting { until } else { until.min(now + GROUPING_DELAY) })
            .filter(|until| *until > now);
        self.destinations[index].resolves_held_until = until;
        until.map(|until| until.since(now))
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
        let ask_again = held_for.map(|held_for| held_for.min(interval));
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

    /// The latest states of those of `ids` that are still due, in the order received.
    pub(in crate::engine) fn batch(
        &self,
        now: Timestamp,
        destination: &Destination,
        works_since: Timestamp,
        ids: &[AlertId],
        alerts: &Alerts,
    ) -> Vec<Accepted> {
        let Some(index) = self.index_of(destination) else { return Vec::new() };
        let mut batch: Vec<Accepted> = ids
            .iter()
            .filter_map(|id| {
                let slot = alerts.slot_of_id(*id)?;
                let stored = alerts
                    .at(slot)
                    .filter(|stored| self.is_due(index, works_since, slot, stored, now))?;
                let pending = self.destinations[index].flags(slot) & PENDING != 0;
                let mut alert = Arc::clone(&stored.alert);
                if stored.phase == Change::Firing && alert.is_resolved_at(now) {
                    // A single push, which has timed out only in tocsin.
                    alert = Arc::new(Alert { ends_at: Timestamp::MAX, ..Alert::clone(&alert) });
                }
                Some(Accepted {
                    id: stored.id,
                    sequence: stored.newest,
                    alert,
                    change: pending.then_some(stored.phase),
                    path: stored.path.clone(),
                })
            })
            .collect();
        batch.sort_unstable_by_key(|state| state.sequence);
        batch.dedup_by_key(|state| state.sequence);
        batch
    }
}
