//! An aggregation group: alerts that are notified together.
//!
//! A group is identified by its route's key, its receiver and its group labels.
//!
//! Its *tick* is the time at which it is next due to flush. A *change* is an alert that starts to
//! fire or resolves, and is *pending* for an integration until that has been told. A request is
//! *unconfirmed* if it got no response. An alert is *restored* if it was read from disk at startup,
//! and has not been pushed since. The *backup* is the receiver that tocsin pages when Alertmanager
//! does not.
//!
//! A *member* is an alert in the group. An *orphan* is a member that a reload has routed elsewhere,
//! and that stays until its resolve is sent. A *run* is one flush's notification to one
//! integration, and its *ticket* is its place in that integration's queue. The *balance* counts
//! each change until it has an outcome.

use std::collections::HashSet;
use std::sync::Arc;

use super::balance::{record_outcome, record_pending};
use super::batch::{FlushAlert, sort_alerts};
use super::flush::Flush;
use super::marker::GroupMarker;
use super::member::GroupMember;
use super::nflog::Nflog;
use super::scheduler::ticket::Ticket;
use crate::engine::dispatch::escalation::clocks::Clocks;
use crate::engine::mute::silence::Silences;
use crate::engine::report::GroupOrigin;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::engine::routing::receiver::PlannedReceiver;
use crate::engine::routing::role::Role;
use crate::engine::routing::route::RouteOptions;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{
    Alert, AlertId, Balance, Change, ChangeOutcome, IntegrationId, LabelSet, LogEntry, Timestamp,
};

/// A group's index in the dispatcher's table. It is reused after the group is removed.
pub(crate) type GroupSlot = u32;

/// Why a group exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum GroupKind {
    /// A route leads to it, and receivers see the group labels that an Alertmanager would send.
    Routed,
    /// A route leads to it, and its key has the backup's label.
    Backup,
    /// It belongs to an escalation rule. Alerts join it when they escalate.
    Escalation,
}

impl GroupKind {
    /// Returns true if routing leads to it. The API and the group limit ignore the other groups.
    pub(crate) fn is_routed(self) -> bool {
        self != Self::Escalation
    }

    /// No Alertmanager can resolve a backup incident or an escalation, so tocsin does, even under
    /// a silence.
    pub(super) fn resolves_when_muted(self) -> bool {
        self != Self::Routed
    }
}

#[derive(Debug)]
pub struct AggregationGroup {
    /// Increases with each new group. Groups that are due at the same time flush in this order.
    pub(crate) serial: u64,
    /// The index of its route. `None` once a reload has removed the route.
    pub(crate) route: Option<usize>,
    pub(crate) route_key: Arc<str>,
    pub(crate) route_id: Arc<str>,
    pub(crate) options: Arc<RouteOptions>,
    pub(crate) receiver: Arc<PlannedReceiver>,
    pub(crate) key: Arc<str>,
    pub(crate) labels: LabelSet,
    /// Sorted by id.
    pub(crate) members: Vec<GroupMember>,
    /// The integrations that failed in the last flush, or are queued in the current one.
    pub(crate) failing: IntegrationSet,
    /// The tickets of the runs that failed in the last flush.
    pub(crate) tickets: Box<[(IntegrationId, Ticket)]>,
    /// When the last unconfirmed request was sent. A later notification by a peer supersedes that
    /// request.
    pub(crate) unconfirmed_at: Timestamp,
    pub(crate) marker: GroupMarker,
    /// False while the group limit keeps it from flushing.
    pub(crate) admitted: bool,
    /// After the first flush, a new alert waits for the next tick instead of `group_wait`.
    pub(crate) has_flushed: bool,
    /// When its last flush began.
    pub(crate) flushed_at: Timestamp,
    /// Its tick passed during downtime with nothing pending, so it flushes when one of its alerts
    /// is next pushed.
    pub(crate) awaits_change: bool,
    /// The next tick. `None` while the group is not admitted, or has missed a tick during its
    /// flush.
    pub(crate) next_flush: Option<Timestamp>,
    pub(crate) flush: Option<Box<Flush>>,
    /// How long each alert has gone unanswered, for the escalation rules. `None` unless a clock is
    /// running.
    pub(crate) clocks: Option<Box<Clocks>>,
}

impl AggregationGroup {
    pub(crate) fn kind(&self) -> GroupKind {
        match (&self.options.escalation, self.role()) {
            (Some(_), _) => GroupKind::Escalation,
            (None, Role::Backup(_)) => GroupKind::Backup,
            (None, Role::Standalone | Role::Local(_)) => GroupKind::Routed,
        }
    }

    /// An escalation's group has the role of the group that its alerts come from.
    pub(crate) fn role(&self) -> &Role {
        &self.options.role
    }

    /// The alerts that are in it although their routes do not lead to it.
    pub(crate) fn unrouted_ids(&self) -> Vec<AlertId> {
        let members =
            self.members.iter().filter(|member| member.orphaned || !self.kind().is_routed());
        members.map(|member| member.id).collect()
    }

    /// Returns true if a notification failed and the group is waiting for its next flush.
    pub(crate) fn has_failed(&self) -> bool {
        !self.failing.is_empty() && self.admitted && self.flush.is_none()
    }

    /// Returns true if the group has flushed, but an integration has not been sent one of its
    /// firing alerts. A reload may have added either.
    pub(crate) fn has_unnotified_alerts(&self, grace: RestartGrace, now: Timestamp) -> bool {
        let all = self.receiver.all();
        let is_unknown = |member: &GroupMember| {
            !member.orphaned
                && !(all - member.told()).is_empty()
                && !grace.is_restored(&member.alert, now)
                && grace.is_firing(member, now)
        };
        self.has_flushed && self.members.iter().any(is_unknown)
    }

    #[must_use]
    pub fn labels(&self) -> &LabelSet {
        &self.labels
    }

    /// The key that identifies the group in the notification log, to peers and to receivers.
    #[cfg(test)]
    #[must_use]
    pub fn key(&self) -> &Arc<str> {
        &self.key
    }

    #[must_use]
    pub fn route_id(&self) -> &Arc<str> {
        &self.route_id
    }

    /// Identifies the group in reports.
    pub(crate) fn origin(&self) -> GroupOrigin {
        GroupOrigin {
            key: Arc::clone(&self.key),
            labels: self.labels.clone(),
            receiver: Arc::clone(&self.options.receiver),
            route: self.route,
        }
    }

    #[must_use]
    pub fn options(&self) -> &Arc<RouteOptions> {
        &self.options
    }

    /// Its alerts in order of arrival, with their state after the last flush.
    #[cfg(test)]
    pub fn alerts(
        &self,
    ) -> impl ExactSizeIterator<Item = (&Arc<Alert>, super::marker::AlertState)> {
        self.members.iter().map(|member| (&member.alert, member.state))
    }

    #[cfg(test)]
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
        id.search_in(&self.members, |member| member.id)
    }

    /// Each alert's pending integrations. An alert appears a second time if it is in the running
    /// flush.
    pub(crate) fn pending(&self) -> Vec<(AlertId, IntegrationSet)> {
        let in_flush = self
            .flush
            .iter()
            .flat_map(|flush| &flush.batch.alerts)
            .map(|alert| (alert.id, alert.pending));
        self.members.iter().map(|member| (member.id, member.pending)).chain(in_flush).collect()
    }

    /// Stores an alert's latest state. A change becomes pending for its recipients, and supersedes
    /// any older pending change. Returns the previous state.
    pub(crate) fn insert(
        &mut self,
        id: AlertId,
        alert: &Arc<Alert>,
        change: Option<Change>,
        balance: &mut Balance,
    ) -> Option<Arc<Alert>> {
        let all = self.receiver.all();
        let found = self.index_of(id);
        let index = found.unwrap_or_else(|index| {
            if self.members.is_empty() {
                self.members.reserve_exact(1);
            }
            self.members.insert(index, GroupMember::new(id, alert));
            index
        });

        let member = &mut self.members[index];
        let previous =
            found.is_ok().then(|| std::mem::replace(&mut member.alert, Arc::clone(alert)));
        if let Some(change) = change {
            member.supersede(member.pending, change == Change::Resolved, self.failing, balance);
            member.pending = member.recipients(change, all);
            record_pending(balance, member.pending);
        }
        previous
    }

    /// The log entries of its integrations.
    pub(super) fn entries<'a>(&'a self, nflog: &'a Nflog) -> impl Iterator<Item = &'a LogEntry> {
        self.receiver.integrations.iter().filter_map(|(id, _)| nflog.get(&self.key, id))
    }

    /// Copies the alerts for a flush at `at`, in notification order.
    pub(crate) fn take_alerts(
        &mut self,
        with_orphans: bool,
        at: Timestamp,
        grace: RestartGrace,
    ) -> Vec<FlushAlert> {
        let all = self.receiver.all();
        // `collect` would reserve four elements, adding 200 bytes to the 2,400 of a one-alert
        // group.
        let mut alerts = Vec::with_capacity(self.members.len());
        let members = self.members.iter_mut().filter(|member| !member.orphaned || with_orphans);
        alerts.extend(members.map(|member| FlushAlert::take_from(member, all, grace, at)));
        sort_alerts(&mut alerts, |alert| &alert.alert.labels);
        alerts
    }

    /// Takes back a flush's undelivered changes, and records its failed and unconfirmed requests. A
    /// change that arrived during the flush supersedes the older one.
    pub(crate) fn absorb_flush(&mut self, flush: &Flush, balance: &mut Balance) {
        // The bit of an integration that a reload has removed may belong to another one by now.
        for run in flush.runs.iter().filter(|run| self.receiver.bit_of(&run.integration).is_some())
        {
            self.failing.set(run.bit, !run.succeeded());
        }
        let failing = self.failing;
        if !flush.runs.is_empty() || flush.succeeded() {
            self.tickets = flush.tickets();
        }

        for run in flush.runs.iter().filter(|run| run.is_unconfirmed()) {
            self.unconfirmed_at = self.unconfirmed_at.max(run.last_unconfirmed());
            for alert in run.alerts(&flush.batch) {
                if let Some(member) = self.member_mut(alert.id) {
                    member.unconfirmed.insert(run.bit);
                }
            }
        }

        for alert in flush.batch.alerts.iter().filter(|alert| !alert.pending.is_empty()) {
            let Some(member) = self.member_mut(alert.id) else {
                record_outcome(balance, ChangeOutcome::Superseded, alert.pending);
                continue;
            };
            let change = if alert.resolved { Change::Resolved } else { Change::Firing };
            let recipients = member.recipients(change, IntegrationSet::ALL);
            let still_pending = (alert.pending & recipients) - member.pending;
            member.supersede(alert.pending - still_pending, !alert.resolved, failing, balance);
            member.pending |= still_pending;
        }
    }

    /// After a successful flush, removes the alerts that it found resolved and that have not
    /// changed since.
    pub(crate) fn remove_resolved(
        &mut self,
        flush: &Flush,
        silences: &Silences,
        now: Timestamp,
    ) -> Vec<Arc<Alert>> {
        let resolved =
            flush.batch.alerts.iter().filter(|alert| alert.is_removable(!flush.runs.is_empty()));
        let leaves = |alert: &&FlushAlert| {
            self.member(alert.id).is_some_and(|member| {
                let unchanged =
                    member.alert.updated_at == alert.alert.updated_at && member.pending.is_empty();
                // A restored alert may be pushed again, and must then still have its escalation
                // clock and its acknowledgement.
                let is_awaited = || {
                    self.has_clock(alert.id)
                        || member.firing.is_acknowledged(alert.id, silences, now)
                };
                unchanged
                    && (!member.is_known() || alert.muted.is_some())
                    && !(alert.restored && is_awaited())
            })
        };
        let removed: Vec<&FlushAlert> = resolved.filter(leaves).collect();

        if !removed.is_empty() {
            let ids: HashSet<AlertId> = removed.iter().map(|alert| alert.id).collect();
            self.members.retain(|member| !ids.contains(&member.id));
        }
        removed.into_iter().map(|alert| Arc::clone(&alert.alert)).collect()
    }

    /// Removes the alerts that may leave and that no integration knows of.
    pub(super) fn remove_unknown(
        &mut self,
        may_leave: impl Fn(&GroupMember) -> bool,
        balance: &mut Balance,
    ) {
        self.members.retain(|member| {
            let stays = member.is_known() || !may_leave(member);
            if !stays {
                record_outcome(balance, ChangeOutcome::Superseded, member.pending);
            }
            stays
        });
    }
}
