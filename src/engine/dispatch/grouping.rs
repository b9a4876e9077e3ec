//! Adds alerts to their aggregation groups, removes them, and enforces the group limit.
//!
//! Each alert joins one group under every route that it matches. A route with `group_by: ['...']`
//! can turn a storm into one group per alert. Beyond the group limit, a new group therefore waits
//! until it is *admitted*, and does not flush before that.
//!
//! A *root* is the route tree of one file: the `alertmanager.yml`, or the local routes. An alert is
//! *restored* if it was read from disk at startup, and has not been pushed since.
//!
//! A *slot* is the index of an alert in the store, or of a group in the dispatcher. A *change* is
//! an alert that starts to fire or resolves. The *backup* is the receiver that tocsin pages when
//! Alertmanager does not.

use std::sync::Arc;
use std::time::Duration;

use super::balance::record_outcome;
use super::group::{AggregationGroup, GroupSlot};
use super::local_delivery::LocalDelivery;
use super::nflog::alert_hash;
use crate::engine::action::{Action, Notice};
use crate::engine::report::Report;
use crate::engine::routing::plan::Plan;
use crate::engine::routing::root::Root;
use crate::engine::store::alerts::AlertSlot;
use crate::model::{Alert, AlertId, Change, ChangeOutcome, LabelSet, LogEntry, Timestamp};

/// How soon an alert that fires again is checked for escalation. The delay lets one check cover a
/// storm of pushes.
const RECHECK_DELAY: Duration = Duration::from_secs(1);

impl LocalDelivery {
    /// Passes an alert's merged state to a root's inhibition rules, and to the group of each matching route.
    pub(in crate::engine) fn put(
        &mut self,
        now: Timestamp,
        root: Root,
        store_slot: AlertSlot,
        id: AlertId,
        alert: &Arc<Alert>,
        change: Option<Change>,
    ) {
        let Some(plan) = self.plan.clone() else { return };
        self.inhibitor.update_in(&plan, root, id, alert);
        self.counts.inhibitor_writes += 1;
        self.counts.dispatcher_writes += 1;

        if let Some(slot) = self.dispatcher.only_group(&plan, root, store_slot, id) {
            self.insert(slot, now, id, alert, change);
            if change == Some(Change::Firing) {
                self.report_wait(slot, id, now);
            }
        } else {
            let routes = plan.routes.matching_in(root, &alert.labels);
            let mut last = None;
            for route_index in &routes {
                last = self.group_alert(&plan, *route_index, now, id, alert, change);
            }
            self.dispatcher.set_only_group(root, store_slot, last.filter(|_| routes.len() == 1));
        }

        for slot in self.dispatcher.unrouted.get(&id).cloned().unwrap_or_default() {
            if self.dispatcher.group(slot).is_some_and(|group| plan.root_of(group.role()) == root) {
                self.insert(slot, now, id, alert, change);
            }
        }
    }

    /// Stores an alert's state in a group, and brings the group's timers forward if needed.
    pub(super) fn insert(
        &mut self,
        slot: GroupSlot,
        now: Timestamp,
        id: AlertId,
        alert: &Arc<Alert>,
        change: Option<Change>,
    ) {
        let Some(group) = self.dispatcher.group_mut(slot) else { return };
        let is_routed = group.kind().is_routed();

        // This compares the new state with the one that `insert` replaces.
        let needs_check = needs_escalation_check(group, id, alert, now);
        let previous = group.insert(id, alert, change, &mut self.balance);
        if previous.is_none()
            && let Some(member) = group.member_mut(id)
        {
            member.extension = self.extensions.of(id);
        }

        if is_routed && (previous.is_none() || change == Some(Change::Firing)) {
            self.firings.begin(group, id, previous.as_deref(), change, self.grace, now);
        }
        if previous.is_none() {
            let report = || Report::Grouped { group: group.origin(), alert: Arc::clone(alert) };
            self.outbox.reports.note_event(now, report);
            if is_routed {
                self.dispatcher.end_exemption(slot);
            }
        }

        if needs_check {
            self.dispatcher.schedule_escalation(slot, Some(now + RECHECK_DELAY));
        }
        self.flush_sooner(slot, now, id, change);
    }

    /// Brings a group's flush forward after a push, if the group is waiting for its resolve to be
    /// delivered, or for its first push after a downtime.
    fn flush_sooner(
        &mut self,
        slot: GroupSlot,
        now: Timestamp,
        id: AlertId,
        change: Option<Change>,
    ) {
        let Some(group) = self.dispatcher.group_mut(slot) else { return };
        let was_waiting_for_push = std::mem::take(&mut group.awaits_change);

        if change == Some(Change::Firing)
            && group.kind().is_routed()
            && group.member(id).is_some_and(|member| !member.orphaned)
        {
            self.hurry_resolve(slot, now);
        }
        if was_waiting_for_push {
            self.dispatcher.schedule(slot, Some(now));
        }
    }

    /// The existing groups that `labels` are routed to.
    pub(in crate::engine) fn slots_of(&self, labels: &LabelSet) -> Vec<GroupSlot> {
        let roots = self.plan.iter().flat_map(|plan| plan.roots());
        roots.flat_map(|root| self.slots_in(*root, labels)).collect()
    }

    /// The existing groups that `labels` are routed to in one root.
    pub(in crate::engine) fn slots_in(&self, root: Root, labels: &LabelSet) -> Vec<GroupSlot> {
        let Some(plan) = &self.plan else { return Vec::new() };
        let routes = plan
            .routes
            .matching_in(root, labels)
            .into_iter()
            .filter_map(|route_index| Some((route_index, plan.routes.get(route_index)?)));
        routes
            .filter_map(|(route_index, route)| {
                self.dispatcher.find(route_index, &route.options.group_labels(labels))
            })
            .collect()
    }

    /// Adds an alert to its group under one route, creating the group if needed.
    pub(super) fn group_alert(
        &mut self,
        plan: &Plan,
        route_index: usize,
        now: Timestamp,
        id: AlertId,
        alert: &Arc<Alert>,
        change: Option<Change>,
    ) -> Option<GroupSlot> {
        let route = plan.routes.get(route_index)?;
        let labels = route.options.group_labels(&alert.labels);
        let found = self.dispatcher.find(route_index, &labels);
        // A resent resolve goes only to groups that know the alert, not to those that it has been
        // routed to since.
        if change.is_none()
            && !self.is_firing(id, alert, now)
            && found.is_some_and(|slot| !self.knows_alert(slot, id, alert))
        {
            return None;
        }

        let slot = found.or_else(|| self.dispatcher.create(plan, route_index, labels))?;
        let groups = self.dispatcher.len();
        let is_new =
            change == Some(Change::Firing) || self.dispatcher.group(slot)?.member(id).is_none();
        self.insert(slot, now, id, alert, change);

        let group = self.dispatcher.group(slot)?;
        if !group.admitted {
            self.counts.group_limit_reached += 1;
            self.outbox.push(Action::Notice(Notice::GroupLimitReached {
                groups,
                limit: plan.options().max_aggregation_groups,
                alert: alert.name().to_owned(),
            }));
        } else if found.is_none() {
            let at = first_flush(group, self.awaits_sources(group, now), now);
            self.dispatcher.schedule(slot, Some(at));
        }

        if is_new {
            self.report_wait(slot, id, now);
        }
        Some(slot)
    }

    /// Returns true if the alert is in the group or in one of its log entries.
    fn knows_alert(&self, slot: GroupSlot, id: AlertId, alert: &Alert) -> bool {
        let Some(group) = self.dispatcher.group(slot) else { return false };
        let hash = alert_hash(&alert.labels);
        let knows =
            |entry: &LogEntry| entry.firing.contains(&hash) || entry.resolved.contains(&hash);
        group.member(id).is_some() || group.entries(&self.nflog).any(knows)
    }

    /// Returns true if a group may still notify about the alert, so the store must keep it. Groups
    /// that are not admitted do not count.
    #[must_use]
    pub fn holds(&self, id: AlertId, labels: &LabelSet) -> bool {
        self.dispatcher.unrouted.contains_key(&id)
            || self
                .slots_of(labels)
                .into_iter()
                .filter_map(|slot| self.dispatcher.group(slot))
                .any(|group| group.admitted && group.member(id).is_some())
    }

    /// Removes an alert that left the store from the backup, the silence cache and the inhibitor.
    pub fn forget(&mut self, id: AlertId, labels: &LabelSet) {
        self.needs.iter_mut().for_each(|needs| needs.forget(id));
        self.silences.matches.alert_removed(id);
        if let Some(plan) = &self.plan {
            self.inhibitor.forget(plan, id, labels);
        }
    }

    /// Removes an alert from all groups and flushes. Its pending changes end with `outcome`.
    pub(in crate::engine) fn evict(
        &mut self,
        now: Timestamp,
        id: AlertId,
        labels: &LabelSet,
        outcome: ChangeOutcome,
    ) {
        self.forget(id, labels);
        let unrouted = self.dispatcher.unrouted.get(&id).cloned().unwrap_or_default();
        for slot in self.slots_of(labels).into_iter().chain(unrouted) {
            let Some(group) = self.dispatcher.group_mut(slot) else { continue };
            let in_flush = group.flush.iter_mut().flat_map(|flush| &mut flush.batch.alerts);
            for alert in in_flush.filter(|alert| alert.id == id) {
                record_outcome(&mut self.balance, outcome, std::mem::take(&mut alert.pending));
            }
            let Some(member) = group.member(id) else { continue };
            record_outcome(&mut self.balance, outcome, member.pending);
            group.members.retain(|member| member.id != id);
            self.dispatcher.drop_unrouted(slot, [id]);
            self.sweep_group(slot, now);
        }
    }

    /// Removes a group if it is empty, and admits waiting groups if that frees capacity.
    pub(in crate::engine) fn sweep_group(&mut self, slot: GroupSlot, now: Timestamp) {
        let gone = self
            .dispatcher
            .group(slot)
            .is_some_and(|group| group.members.is_empty() && group.flush.is_none());
        if gone {
            self.dispatcher.remove(slot);
        }
        if gone || self.dispatcher.update_exempt(slot) {
            self.admit(now);
        }
    }

    /// Admits waiting groups up to the group limit.
    pub(super) fn admit(&mut self, now: Timestamp) {
        let limit = self.options().max_aggregation_groups;
        while let Some(slot) = self.dispatcher.admit(limit) {
            if let Some(group) = self.dispatcher.group(slot) {
                let at = first_flush(group, self.awaits_sources(group, now), now);
                self.dispatcher.schedule(slot, Some(at));
                self.report_waits(slot, now);
            }
        }
    }

    /// Returns true if an old alert's inhibitor may be about to arrive, so that its new group must
    /// not flush at once. Either the store is still filling after a startup, or the group applies
    /// copies of Alertmanager's inhibition rules (`--delivery.pagers`).
    fn awaits_sources(&self, group: &AggregationGroup, now: Timestamp) -> bool {
        now < self.filled_at || (!group.role().is_local() && self.follows_pagers())
    }
}

/// Returns true if `alert` fires again, and its group has no escalation check soon. The escalation
/// may have come due while the alert was resolved, or restored with an `endsAt` in the past.
fn needs_escalation_check(
    group: &AggregationGroup,
    id: AlertId,
    alert: &Alert,
    now: Timestamp,
) -> bool {
    group.clocks.is_some()
        && !alert.is_resolved_at(now)
        && group.member(id).is_some_and(|member| member.alert.is_resolved_at(now))
        && group.escalation_check().is_none_or(|at| at > now + RECHECK_DELAY)
}

/// When a new group first flushes: after `group_wait`, or at once if an alert started longer ago
/// than that. With `awaits_sources`, the alert's own arrival counts as its start.
fn first_flush(group: &AggregationGroup, awaits_sources: bool, now: Timestamp) -> Timestamp {
    let group_wait = group.options.group_wait;
    let is_overdue = group.members.iter().any(|member| {
        let since = if awaits_sources { member.firing.began_at } else { Timestamp::ZERO };
        member.alert.starts_at.max(since) + group_wait < now
    });
    if is_overdue || group.options.is_sent_alone(&group.labels) { now } else { now + group_wait }
}
