//! An aggregation group: alerts that are notified together, and what each integration of the receiver knows of them.
//!
//! A group is known by the key of its route, its receiver and the labels its alerts share. When a reload leads an alert
//! elsewhere, it is *orphaned* here: it is no reason to notify, and in no message, until all orphaned alerts of the
//! group have been over for a `group_interval`. Then whoever was notified that they fire is notified that they are
//! resolved, under the old key. If one fires again before that, nothing is said here; nor while another group with that key
//! fires.

use std::collections::HashSet;
use std::sync::Arc;

use super::flush::{Flush, FlushAlert, bit_of, remap_bits, sort_alerts};
use super::marker::{AlertState, GroupMarker};
use super::memory::{LastNotified, Memory};
use super::nflog::{Nflog, alert_hash};
use super::outbox::Outbox;
use super::plan::PlannedReceiver;
use super::report::GroupOrigin;
use super::route::RouteOptions;
use super::run::RunState;
use crate::model::{Alert, AlertId, Balance, Change, LabelSet, Outcome, Timestamp};

/// An alert in a group. What concerns its integrations has one bit for each.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Member {
    pub(crate) id: AlertId,
    pub(crate) alert: Arc<Alert>,
    pub(crate) hash: u64,
    /// Its last change is pending for these.
    pub(crate) pending: u64,
    /// These were notified that it fires, and not yet that it is resolved. The notification log forgets that while the
    /// alert is muted.
    pub(crate) notified: u64,
    /// A request about it to these had no answer: they are notified of what is so now, whatever the log says.
    pub(crate) unconfirmed: u64,
    /// Its routes no longer lead here.
    pub(crate) orphaned: bool,
    pub(crate) state: AlertState,
    /// What muted it at the last flush, as a number, for reports; 0 for nothing.
    pub(crate) muted_by: u32,
}

impl Member {
    /// The integrations that may know of it as firing.
    pub(crate) fn known_to(&self) -> u64 {
        self.notified | self.unconfirmed
    }

    /// The integrations that a change concerns: of an orphaned alert nobody hears more than that it is resolved.
    fn concerned(&self, change: Change, all: u64) -> u64 {
        match (self.orphaned, change) {
            (false, _) => all,
            (true, Change::Resolved) => self.known_to(),
            (true, Change::Firing) => 0,
        }
    }

    /// A newer change supersedes what was pending. That an alert fired is unnoticed by those that could not be notified
    /// before it was resolved.
    pub(crate) fn supersede(&self, pending: u64, fired: bool, failing: u64, balance: &mut Balance) {
        let unnoticed = if fired { pending & failing & !self.known_to() } else { 0 };
        record_outcome(balance, Outcome::Unnoticed, unnoticed);
        record_outcome(balance, Outcome::Superseded, pending & !unnoticed);
    }
}

/// Alerts that are notified together.
#[derive(Debug)]
pub struct AggregationGroup {
    /// Ascending in the order of creation: groups that are due at the same time flush in this order.
    pub(crate) serial: u64,
    /// The place of its route; `None` once a reload has taken the route away.
    pub(crate) route: Option<usize>,
    pub(crate) route_key: Arc<str>,
    pub(crate) route_id: Arc<str>,
    pub(crate) options: Arc<RouteOptions>,
    pub(crate) receiver: Arc<PlannedReceiver>,
    pub(crate) key: Arc<str>,
    pub(crate) labels: LabelSet,
    /// Sorted by id.
    pub(crate) members: Vec<Member>,
    /// The integrations that could not be notified at the last flush, or not yet at this one.
    pub(crate) failing: u64,
    /// Its place in the queues, if its last flush was over before its turn came.
    pub(crate) queued_since: Option<Timestamp>,
    /// When the last request without an answer was sent. What a peer notified later is confirmed by that.
    pub(crate) unconfirmed_at: Timestamp,
    pub(crate) marker: GroupMarker,
    /// Whether it counts among the groups; otherwise it waits until there is room.
    pub(crate) admitted: bool,
    /// Whether it has flushed: the next alert waits for its tick, not for a `group_wait`.
    pub(crate) has_flushed: bool,
    /// Its tick came while we were away, and nothing is owed: it flushes as soon as one of its alerts is heard of.
    pub(crate) awaits_change: bool,
    /// The time of its tick; `None` while it waits for room, or for its flush to end.
    pub(crate) next_flush: Option<Timestamp>,
    pub(crate) flush: Option<Box<Flush>>,
}

impl AggregationGroup {
    /// Whether it waits for its next flush because a notification failed.
    pub(crate) fn has_failed(&self) -> bool {
        self.failing != 0 && self.admitted && self.flush.is_none()
    }

    /// Whether it has orphaned alerts, and no others.
    pub(crate) fn is_old(&self) -> bool {
        !self.members.is_empty() && self.members.iter().all(|member| member.orphaned)
    }

    /// Whether an alert fires of which an integration was not notified, although the group has flushed: a reload may have
    /// brought either of them here.
    pub(crate) fn has_unknown(&self, memory: Memory, now: Timestamp) -> bool {
        let all = self.all_bits();
        let is_unknown = |member: &Member| {
            !member.orphaned
                && member.notified & all != all
                && !memory.remembers(&member.alert, now)
                && memory.is_firing(&member.alert, now)
        };
        self.has_flushed && self.members.iter().any(is_unknown)
    }

    /// The labels that its alerts share.
    #[must_use]
    pub fn labels(&self) -> &LabelSet {
        &self.labels
    }

    /// The key by which the log, peers and receivers know it.
    #[cfg(test)]
    #[must_use]
    pub fn key(&self) -> &Arc<str> {
        &self.key
    }

    /// The id of its route.
    #[must_use]
    pub fn route_id(&self) -> &Arc<str> {
        &self.route_id
    }

    /// Which group it is, for reports.
    pub(crate) fn origin(&self) -> GroupOrigin {
        GroupOrigin {
            key: Arc::clone(&self.key),
            labels: self.labels.clone(),
            receiver: Arc::clone(&self.options.receiver),
            route: self.route,
        }
    }

    /// What its route says.
    #[must_use]
    pub fn options(&self) -> &Arc<RouteOptions> {
        &self.options
    }

    /// Its alerts with what the last flush made of them, in the order of their arrival.
    #[cfg(test)]
    pub fn alerts(&self) -> impl ExactSizeIterator<Item = (&Arc<Alert>, AlertState)> {
        self.members.iter().map(|member| (&member.alert, member.state))
    }

    /// Which time intervals mute it.
    #[must_use]
    pub fn marker(&self) -> &GroupMarker {
        &self.marker
    }

    pub(crate) fn member(&self, id: AlertId) -> Option<&Member> {
        self.members.get(self.place_of(id).ok()?)
    }

    pub(crate) fn member_mut(&mut self, id: AlertId) -> Option<&mut Member> {
        let place = self.place_of(id).ok()?;
        self.members.get_mut(place)
    }

    fn place_of(&self, id: AlertId) -> Result<usize, usize> {
        id.place_in(&self.members, |member| member.id)
    }

    /// For which integrations the changes of its alerts are pending: here, and in the flush that has taken them along.
    pub(crate) fn pending(&self) -> Vec<(AlertId, u64)> {
        let in_flush = self
            .flush
            .iter()
            .flat_map(|flush| &flush.content.alerts)
            .map(|alert| (alert.id, alert.pending));
        self.members.iter().map(|member| (member.id, member.pending)).chain(in_flush).collect()
    }

    /// A mask of all integrations of the receiver.
    pub(crate) fn all_bits(&self) -> u64 {
        match self.receiver.integrations.len() {
            count @ 0..64 => (1 << count) - 1,
            _ => u64::MAX,
        }
    }

    /// Puts the newest state of an alert into the group. A change is pending for every integration that it concerns;
    /// an older one that still is, is superseded.
    pub(crate) fn insert(
        &mut self,
        id: AlertId,
        alert: &Arc<Alert>,
        change: Option<Change>,
        balance: &mut Balance,
    ) {
        let all = self.all_bits();
        let place = self.place_of(id).unwrap_or_else(|place| {
            if self.members.is_empty() {
                self.members.reserve_exact(1);
            }
            let (alert, hash) = (Arc::clone(alert), alert_hash(&alert.labels));
            let state = AlertState::Unprocessed;
            let member = Member {
                id,
                alert,
                hash,
                pending: 0,
                notified: 0,
                unconfirmed: 0,
                orphaned: false,
                state,
                muted_by: 0,
            };
            self.members.insert(place, member);
            place
        });
        let member = &mut self.members[place];
        member.alert = Arc::clone(alert);
        let Some(change) = change else { return };
        member.supersede(member.pending, change == Change::Resolved, self.failing, balance);
        member.pending = member.concerned(change, all);
        balance.accepted += u64::from(member.pending.count_ones());
        balance.pending += u64::from(member.pending.count_ones());
    }

    /// Marks the alerts that the notification log lists as firing: a peer may have notified them.
    pub(crate) fn note_logged(&mut self, nflog: &Nflog) {
        for (bit, (integration, _)) in (0..).zip(&self.receiver.integrations) {
            let Some(entry) = nflog.get(&self.key, integration) else { continue };
            let last = LastNotified::of(Some(entry));
            for member in self.members.iter_mut().filter(|member| last.has_firing(member.hash)) {
                member.notified |= 1 << bit;
            }
        }
    }

    /// When all orphaned alerts will have been over for a `group_interval`; `None` without any.
    pub(super) fn orphans_due(&self, memory: Memory) -> Option<Timestamp> {
        let orphans = self.members.iter().filter(|member| member.orphaned);
        let last = orphans.map(|member| memory.end_of(&member.alert)).max()?;
        Some(last + self.options.group_interval)
    }

    /// The tick after that at `at`. A group of which only orphaned alerts are left flushes when they are due.
    pub(crate) fn tick_after(&self, at: Timestamp, memory: Memory) -> Timestamp {
        let next = at + self.options.group_interval;
        let due = self.orphans_due(memory).filter(|due| *due > at);
        match due {
            Some(due) if self.is_old() => next.min(due),
            _ => next,
        }
    }

    /// The alerts as a flush at `at` takes them along, in the order in which receivers see them.
    pub(crate) fn take_alerts(
        &mut self,
        orphans_too: bool,
        at: Timestamp,
        memory: Memory,
    ) -> Vec<FlushAlert> {
        let all = self.all_bits();
        // Room for four would be some 200 bytes more of the 2,400 that a group of one takes in a storm.
        let mut alerts = Vec::with_capacity(self.members.len());
        let members = self.members.iter_mut().filter(|member| !member.orphaned || orphans_too);
        alerts.extend(members.map(|member| FlushAlert::of(member, all, memory, at)));
        sort_alerts(&mut alerts, |alert| &alert.alert.labels);
        alerts
    }

    /// Takes back what a flush leaves open: changes that still have to be notified, and what had no answer. A change
    /// that came meanwhile supersedes the older one.
    pub(crate) fn take_back(&mut self, flush: &Flush, balance: &mut Balance) {
        // The bit of an integration that a reload has removed may belong to another one by now.
        for run in
            flush.runs.iter().filter(|run| bit_of(&self.receiver, &run.integration).is_some())
        {
            let failed = if run.state == RunState::Done(true) { 0 } else { run.mask() };
            self.failing = self.failing & !run.mask() | failed;
        }
        let failing = self.failing;
        for run in flush.runs.iter().filter(|run| run.is_unconfirmed()) {
            self.unconfirmed_at = self.unconfirmed_at.max(run.started);
            for alert in flush.content.kept().filter(|alert| run.tells(alert)) {
                if let Some(member) = self.member_mut(alert.id) {
                    member.unconfirmed |= run.mask();
                }
            }
        }
        for alert in flush.content.alerts.iter().filter(|alert| alert.pending != 0) {
            let Some(member) = self.member_mut(alert.id) else {
                record_outcome(balance, Outcome::Superseded, alert.pending);
                continue;
            };
            let change = if alert.resolved { Change::Resolved } else { Change::Firing };
            let concerned = alert.pending & member.concerned(change, u64::MAX) & !member.pending;
            member.supersede(alert.pending & !concerned, !alert.resolved, failing, balance);
            member.pending |= concerned;
        }
    }

    /// Removes the alerts that were over when the flush, which succeeded, began and have not changed since.
    pub(crate) fn remove_resolved(&mut self, flush: &Flush) -> Vec<Arc<Alert>> {
        let over =
            flush.content.alerts.iter().filter(|alert| alert.is_over(!flush.runs.is_empty()));
        let leaves = |alert: &&FlushAlert| {
            self.member(alert.id).is_some_and(|member| {
                let unchanged =
                    member.alert.updated_at == alert.alert.updated_at && member.pending == 0;
                unchanged && (member.known_to() == 0 || alert.muted.is_some())
            })
        };
        let gone: Vec<&FlushAlert> = over.filter(leaves).collect();
        if !gone.is_empty() {
            let ids: HashSet<AlertId> = gone.iter().map(|alert| alert.id).collect();
            self.members.retain(|member| !ids.contains(&member.id));
        }
        gone.into_iter().map(|alert| Arc::clone(&alert.alert)).collect()
    }

    /// Removes the orphaned alerts of which nobody was notified, but for those that were `sent` just now.
    pub(crate) fn remove_unnotified_orphans(
        &mut self,
        sent: &HashSet<AlertId>,
        balance: &mut Balance,
    ) {
        self.members.retain(|member| {
            let stays = !member.orphaned || member.known_to() != 0 || sent.contains(&member.id);
            if !stays {
                record_outcome(balance, Outcome::Superseded, member.pending);
            }
            stays
        });
    }

    /// Moves the bits of the group to those of its receiver as it is now. Says what was pending for integrations that
    /// are gone.
    pub(crate) fn change_receiver(
        &mut self,
        receiver: &Arc<PlannedReceiver>,
        balance: &mut Balance,
        outbox: &mut Outbox,
    ) {
        let old = std::mem::replace(&mut self.receiver, Arc::clone(receiver));
        let moved = |bits: &mut u64| {
            let (kept, gone) = remap_bits(*bits, &old, receiver);
            *bits = kept;
            gone
        };
        let mut lost = 0;
        for member in &mut self.members {
            lost += moved(&mut member.pending);
            moved(&mut member.notified);
            moved(&mut member.unconfirmed);
        }
        moved(&mut self.failing);
        if let Some(flush) = &mut self.flush {
            for alert in &mut flush.content.alerts {
                lost += moved(&mut alert.pending);
                moved(&mut alert.firing);
                moved(&mut alert.over);
            }
            for run in &mut flush.runs {
                match bit_of(receiver, &run.integration) {
                    Some(bit) => run.bit = bit,
                    // Nobody waits for what becomes of its request.
                    None => {
                        outbox.forget(run.delivery);
                        run.state = RunState::Done(true);
                    }
                }
            }
        }
        record_outcomes(balance, Outcome::Expired(crate::model::Expiry::DestinationGone), lost);
    }
}

/// Gives the pending changes of one alert for the integrations in `bits` this outcome.
pub(crate) fn record_outcome(balance: &mut Balance, outcome: Outcome, bits: u64) {
    record_outcomes(balance, outcome, bits.count_ones());
}

/// Gives `count` pending changes this outcome.
pub(crate) fn record_outcomes(balance: &mut Balance, outcome: Outcome, count: u32) {
    let count = u64::from(count);
    debug_assert!(balance.pending >= count, "{count} changes end as {outcome:?}: {balance:?}");
    balance.pending = balance.pending.saturating_sub(count);
    if let Some(total) = balance.outcomes.get_mut(usize::from(outcome.index())) {
        *total += count;
    }
}
