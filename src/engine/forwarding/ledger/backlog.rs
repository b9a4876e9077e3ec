//! Selects what to send to an Alertmanager.

use std::sync::Arc;

use super::Ledger;
use super::exposure::Exposure;
use super::gate::{CHECK_INTERVAL, GROUPING_DELAY};
use super::late::Late;
use super::recipient::Recipient;
use super::state::MAX_QUEUE_TIME;
use crate::engine::forwarding::routing::MAX_HOLD;
use crate::engine::store::alerts::{AlertSlot, Alerts, Origin, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{
    Accepted, Alert, AlertId, Change, Contact, Destination, DueStates, Fetch, GateReason, Held,
    PendingAlerts, Refill, Sequence, Timestamp, Timing, Urgency,
};

/// An alert's place among those of its urgency. Resends take turns, so that none starves while they
/// outrun the Alertmanager.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Change(Sequence),
    /// A late firing follows the alerts that really fire.
    Late(Sequence),
    Resend {
        had_turn: bool,
    },
}

impl Ledger {
    /// Returns true if the alert's latest state must be sent to a destination, once the gate lets it.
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
            return true;
        }

        // A timeout is never sent. The Alertmanager either has the same `endsAt` or does not know
        // the alert. The timeout of a kept event starts only at the Alertmanager.
        if !stored.fires(Audience::Alertmanagers, now)
            || (alert.timeout && stored.end(Audience::Sender) <= now)
        {
            return state.keeps(slot) && !self.has_newest(state.destination.set, slot);
        }

        // An Alertmanager gives an alert without `endsAt` a full `resolve_timeout` from receipt. A
        // late retry would extend it, so it is skipped if another Alertmanager of the entry has the
        // alert.
        let would_extend = alert.timeout && alert.updated_at < works_since;
        !(would_extend && self.has_newest(state.destination.set, slot))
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

    /// The most urgent alerts that are due for a destination.
    pub(in crate::engine) fn backlog(
        &mut self,
        now: Timestamp,
        to: Recipient<'_>,
        fetch: &Fetch,
        grace: RestartGrace,
        alerts: &Alerts,
    ) -> PendingAlerts {
        let Contact { destination, healthy_since, .. } = to.contact;
        let Some(index) = self.index_of(destination) else { return PendingAlerts::default() };
        self.open_gate(now, index, to, grace, alerts);

        let passage = self.passage(now, index, to.contact, None, alerts);
        let (mut due, mut held) = (Vec::new(), None);
        for (slot, stored) in alerts.slots() {
            if let Some(late) = self.late(now, index, to.contact, slot, stored) {
                if let Late::Due(_) = late {
                    due.push(((Urgency::Firing, Place::Late(stored.changed)), stored.id));
                }
                continue;
            }
            if !self.is_due(index, *healthy_since, slot, stored, now) {
                continue;
            }
            match passage.holds(stored) {
                Some(reason) => held = Some(reason),
                None => due.push((self.rank(now, index, fetch, slot, stored), stored.id)),
            }
        }

        let left = (due.len() > fetch.limit).then(|| due.select_nth_unstable(fetch.limit).1.0.0);
        due.truncate(fetch.limit);
        due.sort_unstable();

        // A hold usually ends with the refill, so the first check comes early.
        let interval =
            if fetch.refill == Refill::Nothing { CHECK_INTERVAL } else { GROUPING_DELAY };
        let late = self.next_late_check(now, index, alerts).map(Held::for_late_firing);
        let held = Held::both(passage.report(held, interval), late);
        let alerts = due.into_iter().map(|((urgency, _), id)| (id, urgency)).collect();
        PendingAlerts { alerts, left, held }
    }

    fn rank(
        &self,
        now: Timestamp,
        index: usize,
        fetch: &Fetch,
        slot: AlertSlot,
        stored: &StoredAlert,
    ) -> (Urgency, Place) {
        let state = &self.destinations[index];
        let is_lost = state.progress(slot).is_awaited() && state.gate.has(GateReason::Restart, now);
        if (state.is_pending(slot) || is_lost)
            && !fetch.timed_out.contains(&(stored.id, stored.phase))
        {
            (Urgency::of(Some(stored.phase)), Place::Change(stored.changed))
        } else {
            (Urgency::Resend, Place::Resend { had_turn: stored.id <= fetch.turn })
        }
    }

    /// The latest states of those of `ids` that are still due. Firing alerts come before resolved
    /// ones, and each kind is ordered by its last change. Alertmanager may flush a group before it has
    /// read the whole request, so a resend must not move an inhibitor behind its target.
    pub(in crate::engine) fn batch(
        &self,
        now: Timestamp,
        to: &Contact,
        ids: &[AlertId],
        alerts: &Alerts,
    ) -> DueStates {
        let Some(index) = self.index_of(&to.destination) else { return DueStates::default() };
        let works_since = to.healthy_since;
        let (mut due, mut ended, mut has_late) = (Vec::with_capacity(ids.len()), Vec::new(), false);
        for slot in ids.iter().filter_map(|id| alerts.slot_of_id(*id)) {
            let Some(stored) = alerts.at(slot) else { continue };
            let late = self.late(now, index, to, slot, stored);
            has_late |= late.is_some();
            match late {
                Some(Late::Due(until)) => ended.extend(self.late_state(index, slot, stored, until)),
                None if self.is_due(index, works_since, slot, stored, now) => {
                    due.push((slot, stored))
                }
                Some(Late::Waits) | None => {}
            }
        }
        due.sort_unstable_by_key(|(slot, it)| (it.phase == Change::Resolved, it.changed, *slot));
        due.dedup_by_key(|(slot, _)| *slot);
        let held = self.hold_resolves(now, index, to, &mut due, alerts);

        let resolves_from = due.partition_point(|(_, stored)| stored.phase == Change::Firing);
        let mut states = Vec::with_capacity(due.len() + ended.len());
        for (slot, stored) in due {
            let is_late = stored.is_event() && self.is_late(index, works_since, slot, stored, now);
            // An event that is not on time may end before it is notified, which no push announces.
            has_late |= stored.fixed_end().is_some()
                && self.destinations[index].owed(slot).is_some_and(|(unseen, fired_at)| {
                    unseen.exposure == Exposure::Unsent
                        && !self.destinations[index].is_prompt(now, fired_at, MAX_HOLD)
                });
            states.push(Accepted {
                id: stored.id,
                sequence: stored.newest,
                alert: forwarded(stored, is_late),
                timing: if is_late { Timing::LateEvent } else { Timing::AsPushed },
                change: self.destinations[index].is_pending(slot).then_some(stored.phase),
                path: stored.path.clone(),
            });
        }
        states.splice(resolves_from..resolves_from, ended);

        let late = has_late.then(|| Held::for_late_firing(CHECK_INTERVAL));
        DueStates { states, held: Held::both(held, late) }
    }

    /// Takes the resolves out of a request that the gate holds.
    fn hold_resolves(
        &self,
        now: Timestamp,
        index: usize,
        to: &Contact,
        due: &mut Vec<(AlertSlot, &StoredAlert)>,
        alerts: &Alerts,
    ) -> Option<Held> {
        if due.iter().all(|(_, stored)| stored.phase == Change::Firing) {
            return None;
        }

        let mut slots = Vec::from_iter(due.iter().map(|(slot, _)| *slot));
        slots.sort_unstable();
        let passage = self.passage(now, index, to, Some(&slots), alerts);
        let reason = due.iter().filter_map(|(_, stored)| passage.holds(stored)).min()?;
        due.retain(|(_, stored)| passage.holds(stored).is_none());
        passage.report(Some(reason), CHECK_INTERVAL)
    }
}

/// The state to send. An event without `endsAt` gets its timeout from the Alertmanager, and usually
/// its start too. With an old start, its group would be flushed before the other events arrive, and
/// those would time out before the next flush.
fn forwarded(stored: &StoredAlert, is_late: bool) -> Arc<Alert> {
    if !stored.is_open_ended() {
        return stored.state(Audience::Alertmanagers);
    }

    let keeps_start = !is_late && matches!(stored.origin, Origin::Event { has_start: true, .. });
    let starts_at = if keeps_start { stored.alert.starts_at } else { Timestamp::ZERO };
    Arc::new(Alert { starts_at, ends_at: Timestamp::MAX, ..Alert::clone(&stored.alert) })
}
