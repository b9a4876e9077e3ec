//! An aggregation group: alerts that are notified together, and what each integration of the receiver knows of them.
//!
//! A group is known by the key of its route, its receiver and the labels its alerts share. When a reload leads an alert
//! elsewhere, it is *orphaned* here: it is no reason to notify, and in no message, until all orphaned alerts of the
//! group have been over for a `group_interval`. Then whoever was notified that they fire is notified that they are
//! resolved, under the old key. If one fires again before that, nothing is said here; nor while another group with that key
//! fires.

use std::collections::HashSet;
use std::sync::Arc;

use super::balance::{record_outcome, record_pending};
use super::batch::{FlushAlert, sort_alerts};
use super::flush::Flush;
use super::last_notification::LastNotification;
use super::marker::{AlertState, GroupMarker};
use super::member::GroupMember;
use super::nflog::Nflog;
use crate::engine::report::GroupOrigin;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::engine::routing::receiver::PlannedReceiver;
use crate::engine::routing::route::RouteOptions;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{Alert, AlertId, Balance, Change, LabelSet, Outcome, Timestamp};

/// The place of a group in the dispatcher's table; given again when the group is gone.
pub(crate) type GroupSlot = u32;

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
    pub(crate) members: Vec<GroupMember>,
    /// The integrations that could not be notified at the last flush, or not yet at this one.
    pub(crate) failing: IntegrationSet,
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
        !self.failing.is_empty() && self.admitted && self.flush.is_none()
    }

    /// Whether it has orphaned alerts, and no others.
    pub(crate) fn has_only_orphans(&self) -> bool {
        !self.members.is_empty() && self.members.iter().all(|member| member.orphaned)
    }

    /// Whether an alert fires of which an integration was not notified, although the group has flushed: a reload may have
    /// brought either of them here.
    pub(crate) fn has_unnotified_alerts(&self, grace: RestartGrace, now: Timestamp) -> bool {
        let all = self.receiver.all();
        let is_unknown = |member: &GroupMember| {
            !member.orphaned
                && !(all - member.notified).is_empty()
                && !grace.is_restored(&member.alert, now)
                && grace.is_firing(&member.alert, now)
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

    pub(crate) fn member(&self, id: AlertId) -> Option<&GroupMember> {
        self.members.get(self.index_of(id).ok()?)
    }

    pub(crate) fn member_mut(&mut self, id: AlertId) -> Option<&mut GroupMember> {
        let index = self.index_of(id).ok()?;
        self.members.get_mut(index)
    }

    fn index_of(&self, id: AlertId) -> Result<usize, usize> {
        id.place_in(&self.members, |member| member.id)
    }

    /// For which integrations the changes of its alerts are pending: here, and in the flush that has taken them along.
    pub(crate) fn pending(&self) -> Vec<(AlertId, IntegrationSet)> {
        let in_flush = self
            .flush
            .iter()
            .flat_map(|flush| &flush.batch.alerts)
            .map(|alert| (alert.id, alert.pending));
        self.members.iter().map(|member| (member.id, member.pending)).chain(in_flush).collect()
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
        let all = self.receiver.all();
        let index = self.index_of(id).unwrap_or_else(|index| {
            if self.members.is_empty() {
                self.members.reserve_exact(1);
            }
            self.members.insert(index, GroupMember::new(id, alert));
            index
        });
        let member = &mut self.members[index];
        member.alert = Arc::clone(alert);
        let Some(change) = change else { return };
        member.supersede(member.pending, change == Change::Resolved, self.failing, balance);
        member.pending = member.recipients(change, all);
        record_pending(balance, member.pending);
    }

    /// Marks the alerts that the notification log lists as firing: a peer may have notified them.
    pub(crate) fn mark_logged(&mut self, nflog: &Nflog) {
        for (bit, (integration, _)) in (0..).zip(&self.receiver.integrations) {
            let Some(entry) = nflog.get(&self.key, integration) else { continue };
            let last = LastNotification::of(Some(entry));
            for member in self.members.iter_mut().filter(|member| last.has_firing(member.hash)) {
                member.notified.insert(bit);
            }
        }
    }

    /// When all orphaned alerts will have been over for a `group_interval`; `None` without any.
    pub(super) fn orphans_due(&self, grace: RestartGrace) -> Option<Timestamp> {
        let orphans = self.members.iter().filter(|member| member.orphaned);
        let last = orphans.map(|member| grace.end_of(&member.alert)).max()?;
        Some(last + self.options.group_interval)
    }

    /// The tick after that at `at`. A group of which only orphaned alerts are left flushes when they are due.
    pub(crate) fn tick_after(&self, at: Timestamp, grace: RestartGrace) -> Timestamp {
        let next = at + self.options.group_interval;
        let due = self.orphans_due(grace).filter(|due| *due > at);
        match due {
            Some(due) if self.has_only_orphans() => next.min(due),
            _ => next,
        }
    }

    /// The alerts as a flush at `at` takes them along, in the order in which receivers see them.
    pub(crate) fn take_alerts(
        &mut self,
        with_orphans: bool,
        at: Timestamp,
        grace: RestartGrace,
    ) -> Vec<FlushAlert> {
        let all = self.receiver.all();
        // Room for four would be some 200 bytes more of the 2,400 that a group of one takes in a storm.
        let mut alerts = Vec::with_capacity(self.members.len());
        let members = self.members.iter_mut().filter(|member| !member.orphaned || with_orphans);
        alerts.extend(members.map(|member| FlushAlert::take_from(member, all, grace, at)));
        sort_alerts(&mut alerts, |alert| &alert.alert.labels);
        alerts
    }

    /// Takes back what a flush leaves open: changes that still have to be notified, and what had no answer. A change
    /// that came meanwhile supersedes the older one.
    pub(crate) fn absorb_flush(&mut self, flush: &Flush, balance: &mut Balance) {
        // The bit of an integration that a reload has removed may belong to another one by now.
        for run in flush.runs.iter().filter(|run| self.receiver.bit_of(&run.integration).is_some())
        {
            self.failing.set(run.bit, !run.succeeded());
        }
        let failing = self.failing;
        for run in flush.runs.iter().filter(|run| run.is_unconfirmed()) {
            self.unconfirmed_at = self.unconfirmed_at.max(run.started);
            for alert in run.alerts(&flush.batch) {
                if let Some(member) = self.member_mut(alert.id) {
                    member.unconfirmed.insert(run.bit);
                }
            }
        }
        for alert in flush.batch.alerts.iter().filter(|alert| !alert.pending.is_empty()) {
            let Some(member) = self.member_mut(alert.id) else {
                record_outcome(balance, Outcome::Superseded, alert.pending);
                continue;
            };
            let change = if alert.resolved { Change::Resolved } else { Change::Firing };
            let recipients = member.recipients(change, IntegrationSet::ALL);
            let still_pending = (alert.pending & recipients) - member.pending;
            member.supersede(alert.pending - still_pending, !alert.resolved, failing, balance);
            member.pending |= still_pending;
        }
    }

    /// Removes the alerts that were over when the flush, which succeeded, began and have not changed since.
    pub(crate) fn remove_resolved(&mut self, flush: &Flush) -> Vec<Arc<Alert>> {
        let resolved =
            flush.batch.alerts.iter().filter(|alert| alert.is_removable(!flush.runs.is_empty()));
        let leaves = |alert: &&FlushAlert| {
            self.member(alert.id).is_some_and(|member| {
                let unchanged =
                    member.alert.updated_at == alert.alert.updated_at && member.pending.is_empty();
                unchanged && (!member.is_known() || alert.muted.is_some())
            })
        };
        let removed: Vec<&FlushAlert> = resolved.filter(leaves).collect();
        if !removed.is_empty() {
            let ids: HashSet<AlertId> = removed.iter().map(|alert| alert.id).collect();
            self.members.retain(|member| !ids.contains(&member.id));
        }
        removed.into_iter().map(|alert| Arc::clone(&alert.alert)).collect()
    }

    /// Removes the orphaned alerts of which nobody was notified, but for those that were `sent` just now.
    pub(crate) fn remove_unnotified_orphans(
        &mut self,
        sent: &HashSet<AlertId>,
        balance: &mut Balance,
    ) {
        self.members.retain(|member| {
            let stays = !member.orphaned || member.is_known() || sent.contains(&member.id);
            if !stays {
                record_outcome(balance, Outcome::Superseded, member.pending);
            }
            stays
        });
    }
}
