//! Finds the firing alerts for which an Alertmanager's [gate](super::gate) is shut.

use super::Ledger;
use super::gate::{FLUSH_MARGIN, Passage};
use super::recipient::Recipient;
use crate::engine::store::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{Change, ChangeOutcome, Contact, Destination, GateReason, Timestamp};

impl Ledger {
    /// The gate for a request with these alerts, sorted by slot. Without any, the order of the backlog
    /// keeps resolves behind the firings.
    pub(super) fn passage(
        &self,
        now: Timestamp,
        index: usize,
        to: &Contact,
        request: Option<&[AlertSlot]>,
        alerts: &Alerts,
    ) -> Passage<'_> {
        let state = &self.destinations[index];
        let is_due_firing = |it: &(AlertSlot, &StoredAlert)| self.lacks_firing(now, index, to, *it);

        // Until the Alertmanager accepts a request, the next one may be the first to arrive.
        let may_lack_firing = || to.is_away && alerts.slots().any(|it| is_due_firing(&it));
        let shut = (state.gate.awaits(now))
            .or_else(|| may_lack_firing().then_some(GateReason::Return))
            .or_else(|| to.is_unidentified.then_some(GateReason::UnknownProcess));

        let earliest_firing = request.filter(|_| shut.is_none()).and_then(|request| {
            let others = state.pending_firings().filter(|it| request.binary_search(it).is_err());
            let others = others.filter_map(|slot| Some((slot, alerts.at(slot)?)));
            others.filter(is_due_firing).map(|(_, stored)| stored.changed).min()
        });
        Passage { gate: &state.gate, now, shut, earliest_firing }
    }

    fn lacks_firing(
        &self,
        now: Timestamp,
        index: usize,
        to: &Contact,
        (slot, stored): (AlertSlot, &StoredAlert),
    ) -> bool {
        stored.phase == Change::Firing && self.is_due(index, to.healthy_since, slot, stored, now)
    }

    /// An Alertmanager has returned. Resolves wait until it has the due firing alerts.
    pub(in crate::engine) fn await_missed(
        &mut self,
        now: Timestamp,
        to: &Contact,
        alerts: &Alerts,
    ) {
        let Some(index) = self.index_of(&to.destination) else { return };

        // A running hold keeps what it waits for.
        let is_running = self.destinations[index].gate.awaits(now).is_some();
        for (slot, stored) in alerts.slots() {
            let is_missed = self.lacks_firing(now, index, to, (slot, stored));
            let progress = self.destinations[index].progress_mut(slot);
            progress.set_awaited(is_missed || (is_running && progress.is_awaited()));
        }

        self.destinations[index].gate.on_return(now);
    }

    /// A process that `started_at` is about to be refilled.
    pub(in crate::engine) fn await_other_senders(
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
        state.gate.on_new_process(started_at.min(now), last_push);
    }

    /// Ends the holds that have nothing left to wait for. A direct alert is awaited even after its
    /// timeout, because a restarted Prometheus sends nothing for the rule's `for`.
    pub(super) fn open_gate(
        &mut self,
        now: Timestamp,
        index: usize,
        to: Recipient<'_>,
        grace: RestartGrace,
        alerts: &Alerts,
    ) {
        let state = &self.destinations[index];
        let is_awaited = |(slot, stored): (AlertSlot, &StoredAlert)| {
            if !state.progress(slot).is_awaited() {
                return false;
            }
            let alert = &stored.alert;
            let may_be_resent = !stored.is_event()
                && grace.is_restored(alert, now + FLUSH_MARGIN)
                && grace.is_firing(stored, now);
            let is_valid = stored.fires(Audience::Alertmanagers, now) && !alert.timeout;
            may_be_resent
                || is_valid
                || to.is_direct_firing(stored)
                || self.is_due(index, to.contact.healthy_since, slot, stored, now)
        };
        let is_waiting = |(slot, stored): (AlertSlot, &StoredAlert)| {
            stored.phase == Change::Resolved
                && state.gate.is_stale(stored)
                && state.progress(slot).has_something_to_send()
        };

        let has_awaited = state.gate.awaits(now).is_some() && alerts.slots().any(is_awaited);
        let has_stale =
            state.gate.has(GateReason::OtherSenders, now) && alerts.slots().any(is_waiting);
        self.destinations[index].gate.open(now, has_awaited, has_stale);
    }
}
