//! Adds alerts to their aggregation groups, removes them, and enforces the group limit.

use std::sync::Arc;

use super::balance::record_outcome;
use super::group::{AggregationGroup, GroupSlot};
use super::local_delivery::LocalDelivery;
use super::nflog::alert_hash;
use crate::engine::action::{Action, Notice};
use crate::engine::report::Report;
use crate::engine::routing::plan::Plan;
use crate::engine::store::alerts::AlertSlot;
use crate::model::{Alert, AlertId, Change, LabelSet, LogEntry, Outcome, Timestamp};

impl LocalDelivery {
    /// Takes the newest state of an alert, as the store has merged it: into the inhibitor and into
    /// the group of every route that it reaches.
    pub(in crate::engine) fn put(
        &mut self,
        now: Timestamp,
        (store_slot, id): (AlertSlot, AlertId),
        alert: &Arc<Alert>,
        change: Option<Change>,
    ) {
        let Some(plan) = self.plan.clone() else { return };
        self.inhibitor.update(&plan, id, alert);
        self.counts.inhibitor_writes += 1;
        self.counts.dispatcher_writes += 1;
        if let Some(slot) = self.dispatcher.only_group(store_slot, id) {
            self.insert(slot, now, id, alert, change);
        } else {
            let routes = plan.routes.matching(&alert.labels);
            let mut last = None;
            for route_index in &routes {
                last = self.group_alert(&plan, *route_index, now, id, alert, change);
            }
            self.dispatcher.set_only_group(store_slot, last.filter(|_| routes.len() == 1));
        }
        for slot in self.dispatcher.orphans.get(&id).cloned().unwrap_or_default() {
            self.insert(slot, now, id, alert, change);
        }
    }

    /// Puts the newest state of an alert into a group; one that waited for a change flushes now.
    fn insert(
        &mut self,
        slot: GroupSlot,
        now: Timestamp,
        id: AlertId,
        alert: &Arc<Alert>,
        change: Option<Change>,
    ) {
        let Some(group) = self.dispatcher.group_mut(slot) else { return };
        let before = group.members.len();
        group.insert(id, alert, change, &mut self.balance);
        let is_awaited = std::mem::take(&mut group.awaits_change);
        if group.members.len() > before {
            let report = || Report::Grouped { group: group.origin(), alert: Arc::clone(alert) };
            self.outbox.reports.note_event(now, report);
            self.dispatcher.orphan_only.remove(&slot);
        }
        if is_awaited {
            self.dispatcher.schedule(slot, Some(now));
        }
    }

    /// The groups that an alert's routes lead to, of those that there are.
    pub(in crate::engine) fn slots_of(&self, labels: &LabelSet) -> Vec<GroupSlot> {
        let Some(plan) = &self.plan else { return Vec::new() };
        let routes = plan
            .routes
            .matching(labels)
            .into_iter()
            .filter_map(|route_index| Some((route_index, plan.routes.get(route_index)?)));
        routes
            .filter_map(|(route_index, route)| {
                self.dispatcher.find(route_index, &route.options.group_labels(labels))
            })
            .collect()
    }

    /// Puts an alert into its group under the route at `place`, and says which that is.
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
        // A repeat of what is over is for those who have heard of the alert, not for whom it is
        // routed to since.
        if change.is_none()
            && !self.grace.is_firing(alert, now)
            && found.is_some_and(|slot| !self.knows_alert(slot, id, alert))
        {
            return None;
        }
        let slot = found.or_else(|| self.dispatcher.create(plan, route_index, labels))?;
        let groups = self.dispatcher.len();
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
            let at = first_flush(group, now);
            self.dispatcher.schedule(slot, Some(at));
        }
        Some(slot)
    }

    /// Whether an alert is in a group, or its receiver was notified of it.
    fn knows_alert(&self, slot: GroupSlot, id: AlertId, alert: &Alert) -> bool {
        let Some(group) = self.dispatcher.group(slot) else { return false };
        let hash = alert_hash(&alert.labels);
        let knows =
            |entry: &LogEntry| entry.firing.contains(&hash) || entry.resolved.contains(&hash);
        let mut integrations = group.receiver.integrations.iter();
        group.member(id).is_some()
            || integrations
                .any(|(integration, _)| self.nflog.get(&group.key, integration).is_some_and(knows))
    }

    /// Whether a group still has something to say of the alert, so that the store must keep it. One
    /// that waits for room says nothing of what is over.
    #[must_use]
    pub fn holds(&self, id: AlertId, labels: &LabelSet) -> bool {
        self.dispatcher.orphans.contains_key(&id)
            || self
                .slots_of(labels)
                .into_iter()
                .filter_map(|slot| self.dispatcher.group(slot))
                .any(|group| group.admitted && group.member(id).is_some())
    }

    /// Takes note that an alert left the store.
    pub fn forget(&mut self, id: AlertId, labels: &LabelSet) {
        self.coverage.iter_mut().for_each(|coverage| coverage.forget(id));
        self.silences.matches.alert_removed(id);
        if let Some(plan) = &self.plan {
            self.inhibitor.forget(plan, id, labels);
        }
    }

    /// Removes an alert everywhere; what is pending of it ends as `outcome`.
    pub(in crate::engine) fn evict(
        &mut self,
        now: Timestamp,
        id: AlertId,
        labels: &LabelSet,
        outcome: Outcome,
    ) {
        self.forget(id, labels);
        let orphaned = self.dispatcher.orphans.get(&id).cloned().unwrap_or_default();
        for slot in self.slots_of(labels).into_iter().chain(orphaned) {
            let Some(group) = self.dispatcher.group_mut(slot) else { continue };
            let in_flush = group.flush.iter_mut().flat_map(|flush| &mut flush.batch.alerts);
            for alert in in_flush.filter(|alert| alert.id == id) {
                record_outcome(&mut self.balance, outcome, std::mem::take(&mut alert.pending));
            }
            let Some(member) = group.member(id) else { continue };
            record_outcome(&mut self.balance, outcome, member.pending);
            group.members.retain(|member| member.id != id);
            self.dispatcher.drop_orphans(slot, [id]);
            self.sweep_group(slot, now);
        }
    }

    /// Removes a group that has lost its alerts, and lets those in that wait for room.
    pub(in crate::engine) fn sweep_group(&mut self, slot: GroupSlot, now: Timestamp) {
        let gone = self
            .dispatcher
            .group(slot)
            .is_some_and(|group| group.members.is_empty() && group.flush.is_none());
        if gone {
            self.dispatcher.remove(slot);
        }
        if gone || self.dispatcher.update_orphan_only(slot) {
            self.admit(now);
        }
    }

    /// Lets groups in that wait for room, as far as there is room.
    pub(super) fn admit(&mut self, now: Timestamp) {
        let limit = self.options().max_aggregation_groups;
        while let Some(slot) = self.dispatcher.admit(limit) {
            if let Some(group) = self.dispatcher.group(slot) {
                let at = first_flush(group, now);
                self.dispatcher.schedule(slot, Some(at));
            }
        }
    }
}

/// When a group that is new at `now` flushes first: at once, if its first alert fires for longer
/// than the group would wait.
pub(super) fn first_flush(group: &AggregationGroup, now: Timestamp) -> Timestamp {
    let group_wait = group.options.group_wait;
    let is_overdue = group.members.iter().any(|member| member.alert.starts_at + group_wait < now);
    if is_overdue { now } else { now + group_wait }
}
