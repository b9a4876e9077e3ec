//! Escalates alerts when they are due, or when a peer has escalated them.
//!
//! Suppose that a rule escalates from `team` to `lead` after 15m. An alert's *clock* starts in its
//! own group, the *source group*, at 03:00. At 03:15 the alert joins a *derived group*, which has
//! the same labels and notifies `lead`. That group belongs to a *derived route*: a hidden copy of
//! the source group's route, with the rule's receiver.
//!
//! In a cluster, a peer may have escalated first. tocsin then *adopts* the alerts that the peer's
//! notification log entry lists, so that it can send their resolve if that peer is gone.
//!
//! Mutes and acknowledgements are left to the derived group's flush. Looking them up here would
//! bypass the limit on the time spent matching silences.

use std::collections::HashSet;
use std::sync::Arc;

use crate::engine::dispatch::firing::GroupFiring;
use crate::engine::dispatch::flush::Phase;
use crate::engine::dispatch::group::GroupSlot;
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::engine::dispatch::member::GroupMember;
use crate::engine::dispatch::receipts::Receipts;
use crate::engine::routing::plan::Plan;
use crate::engine::routing::route::Route;
use crate::model::{AlertId, Change, EscalateWhen, Timestamp};

impl LocalDelivery {
    /// Call this when a flush has run its muting stages, which update the group's clocks, and again
    /// when it starts its first requests.
    pub(in crate::engine::dispatch) fn escalate_after_flush(
        &mut self,
        source: GroupSlot,
        now: Timestamp,
    ) {
        if let Some((plan, route_index)) = self.source_route(source)
            && let Some(group) = self.dispatcher.group(source)
            && group.members.iter().any(|member| self.nflog.may_be_escalated(member.hash))
        {
            for derived in plan.routes.get(route_index).into_iter().flat_map(|route| &route.derived)
            {
                self.adopt(&plan, source, *derived, now);
            }
        }
        self.escalate_due(source, now);
    }

    /// Escalates a source group's due alerts, and schedules its next check.
    pub(in crate::engine::dispatch) fn escalate_due(&mut self, source: GroupSlot, now: Timestamp) {
        let Some(group) = self.dispatcher.group(source) else { return };
        let Some(clocks) = &group.clocks else { return };

        // `oldest` and `is_delivered` rule out most rules without a pass over the alerts for each.
        let oldest = clocks.started.iter().map(|(_, started)| *started).min().unwrap_or(now);
        let all = group.receiver.all();
        let is_delivered = group.members.iter().all(|member| member.has_paged(all));

        let mut next = Timestamp::MAX;
        if let Some((plan, route_index)) = self.source_route(source)
            && let Some(route) = plan.routes.get(route_index)
        {
            for (index, derived) in plan.routes.derived_from(route) {
                let Some(rule) = &derived.options.escalation else { continue };
                if is_delivered && rule.when == EscalateWhen::Undelivered {
                    continue;
                }
                let earliest = oldest + rule.after;
                if earliest > now && rule.when != EscalateWhen::Acknowledged {
                    next = next.min(earliest);
                    continue;
                }
                let (due, later) = self.due_alerts(source, derived, now);
                self.join(&plan, source, index, due, Some(Change::Firing), now);
                next = next.min(later.unwrap_or(next));
            }
        }

        self.dispatcher.schedule_escalation(source, (next < Timestamp::MAX).then_some(next));
    }

    /// The alerts that are due for a derived group, sorted by id. `None` for any other group.
    pub(in crate::engine::dispatch) fn due_for(
        &mut self,
        slot: GroupSlot,
        now: Timestamp,
    ) -> Option<Vec<AlertId>> {
        self.dispatcher.group(slot)?.options.escalation.as_ref()?;
        let Some((plan, source, index)) = self.source_of(slot) else { return Some(Vec::new()) };
        let acknowledged = if self.dispatcher.group(slot)?.announces_acknowledgements() {
            HashSet::new()
        } else {
            self.review_escalated(source, slot, now)
        };
        self.pause_off_shift(&plan, slot, now);
        let mut due = self.due_alerts(source, plan.routes.get(index)?, now).0;
        due.retain(|id| !acknowledged.contains(id));
        for id in &due {
            if let Some(firing) = self.newly_due(source, slot, *id, now) {
                self.dispatcher.group_mut(slot)?.set_firing(*id, firing);
            }
        }
        Some(due)
    }

    /// Outside a rule's time intervals, makes its pages due again for when the shift returns.
    fn pause_off_shift(&mut self, plan: &Plan, slot: GroupSlot, now: Timestamp) {
        let Some(group) = self.dispatcher.group_mut(slot) else { return };
        let is_active = group.options.escalation.as_ref().is_none_or(|it| plan.is_active(it, now));
        if !is_active && !group.announces_acknowledgements() {
            group.members.iter_mut().for_each(|member| member.firing.make_due(now));
        }
    }

    /// Reviews a derived group's alerts in their source group, because an acknowledgement may have
    /// begun or ended since that was flushed. Returns those that are acknowledged.
    fn review_escalated(
        &mut self,
        source: GroupSlot,
        slot: GroupSlot,
        now: Timestamp,
    ) -> HashSet<AlertId> {
        let members = self.dispatcher.group(slot).into_iter().flat_map(|group| &group.members);
        let ids: Vec<AlertId> = members.map(|member| member.id).collect();
        let mut acknowledged = HashSet::new();
        let (Some(plan), Some(group)) = (&self.plan, self.dispatcher.group_mut(source)) else {
            return acknowledged;
        };
        let root = plan.root_of(group.role());
        for id in ids {
            let member = group.member(id).filter(|member| !member.alert.is_resolved_at(now));
            let member =
                member.filter(|member| !self.silences.mutes(root, id, &member.alert.labels, now));
            let Some(member) = member else { continue };
            let firing = self.firings.review(group, member, &self.silences, &self.nflog, now);
            acknowledged.extend(firing.is_acknowledged(id, &self.silences, now).then_some(id));
            group.set_firing(id, firing);
        }
        acknowledged
    }

    /// The firing that an alert needs in a derived group, if its page has become due again.
    fn newly_due(
        &mut self,
        source: GroupSlot,
        slot: GroupSlot,
        id: AlertId,
        now: Timestamp,
    ) -> Option<GroupFiring> {
        let old = self.dispatcher.group(slot)?.member(id)?.firing;
        self.derived_firing(source, slot, id, now).filter(|new| new.due_since > old.due_since)
    }

    /// An alert's firing as the receiver of a derived group sees it.
    fn derived_firing(
        &mut self,
        source: GroupSlot,
        slot: GroupSlot,
        id: AlertId,
        now: Timestamp,
    ) -> Option<GroupFiring> {
        let mut firing = self.dispatcher.group(source)?.member(id)?.firing.escalated();
        if self.dispatcher.group(slot)?.announces_acknowledgements() {
            firing.due_since = self.acknowledged_at(source, id, now).unwrap_or_default();
        }
        Some(firing)
    }

    /// Completes a derived group with the alerts that a peer has escalated. Without them, its flush
    /// could report as resolved an incident that is still open.
    pub(in crate::engine::dispatch) fn adopt_for(&mut self, slot: GroupSlot, now: Timestamp) {
        if let Some((plan, source, index)) = self.source_of(slot) {
            self.adopt(&plan, source, index, now);
        }
    }

    /// The plan and the index of a group's route, if that route has rules.
    fn source_route(&self, slot: GroupSlot) -> Option<(Arc<Plan>, usize)> {
        let (plan, index) = (self.plan.as_ref()?, self.dispatcher.group(slot)?.route?);
        (!plan.routes.get(index)?.derived.is_empty()).then(|| (Arc::clone(plan), index))
    }

    /// The plan, the source group and the derived route of a derived group.
    fn source_of(&self, slot: GroupSlot) -> Option<(Arc<Plan>, GroupSlot, usize)> {
        let (plan, group) = (self.plan.as_ref()?, self.dispatcher.group(slot)?);
        let index = group.route?;
        let source = self.dispatcher.find(plan.routes.get(index)?.source?, &group.labels)?;
        Some((Arc::clone(plan), source, index))
    }

    /// The alerts of a source group that are due for a derived route, and when the next one is.
    fn due_alerts(
        &mut self,
        source: GroupSlot,
        route: &Route,
        now: Timestamp,
    ) -> (Vec<AlertId>, Option<Timestamp>) {
        let (mut due, mut next) = (Vec::new(), None);
        let rule = route.options.escalation.as_deref();
        let rule =
            rule.filter(|rule| self.plan.as_ref().is_some_and(|plan| plan.is_active(rule, now)));
        let (Some(group), Some(rule)) = (self.dispatcher.group_mut(source), rule) else {
            return (due, next);
        };

        if rule.when == EscalateWhen::Acknowledged {
            return (self.acknowledged_alerts(source, route, now), None);
        }
        if rule.when == EscalateWhen::Undelivered && group.deadlines(route).any(|(_, at)| at <= now)
        {
            // A peer may have delivered it.
            group.mark_logged(&self.nflog);
        }

        for (member, at) in group.deadlines(route) {
            if at > now {
                next = next.into_iter().chain([at]).min();
            } else if group.was_attempted(member) && !member.alert.is_resolved_at(now) {
                // As for any first notification, an alert that was read from disk at startup counts
                // only until its own `endsAt`.
                due.push(member.id);
            }
        }
        (due, next)
    }

    /// Adds the alerts that the log lists as firing under a derived route. Their resolve then
    /// reaches the receiver even if the peer that escalated them is gone.
    fn adopt(&mut self, plan: &Plan, source: GroupSlot, route_index: usize, now: Timestamp) {
        let (Some(group), Some(route)) =
            (self.dispatcher.group(source), plan.routes.get(route_index))
        else {
            return;
        };

        let members = group
            .members
            .iter()
            .filter(|member| !member.orphaned && route.matchers.matches(&member.alert.labels));
        let derived = self.dispatcher.find(route_index, &group.labels);
        let key = match derived.and_then(|slot| self.dispatcher.group(slot)) {
            Some(derived) => Arc::clone(&derived.key),
            None => route.options.key(&route.key, &group.labels),
        };
        let integrations = plan
            .receiver(&route.options.receiver)
            .into_iter()
            .flat_map(|receiver| &receiver.integrations);
        let entries = integrations.filter_map(|(id, _)| self.nflog.get(&key, id));
        let logged: HashSet<u64> =
            entries.flat_map(|entry| Receipts::open_in(entry, &key, &self.firings)).collect();

        let ids = members
            .filter(|member| logged.contains(&member.hash))
            .map(|member| member.id)
            .collect();
        if let Some(slot) = self.join(plan, source, route_index, ids, None, now) {
            self.abandon_wait(slot);
        }
    }

    /// Ends a flush that is waiting for peers, so that a complete one can replace it.
    fn abandon_wait(&mut self, slot: GroupSlot) {
        let flush = self.dispatcher.group(slot).and_then(|group| group.flush.as_ref());
        if flush.is_some_and(|flush| matches!(flush.phase, Phase::Waiting(_)))
            && let Some(mut flush) = self.dispatcher.take_flush(slot)
            && let Some(group) = self.dispatcher.group_mut(slot)
        {
            // No run has started, so none has failed.
            flush.runs.clear();
            group.absorb_flush(&flush, &mut self.balance);
        }
    }

    /// Copies alerts from a source group to its group under a derived route, and schedules that
    /// group at once. Returns it if any alert was new or has come due again.
    fn join(
        &mut self,
        plan: &Plan,
        source: GroupSlot,
        route_index: usize,
        ids: Vec<AlertId>,
        change: Option<Change>,
        now: Timestamp,
    ) -> Option<GroupSlot> {
        let group = self.dispatcher.group(source).filter(|_| !ids.is_empty())?;
        let labels = group.labels.clone();
        let found = self.dispatcher.find(route_index, &labels);
        let derived = found.and_then(|slot| self.dispatcher.group(slot));

        let new: Vec<GroupMember> = ids
            .iter()
            .copied()
            .filter(|id| derived.is_none_or(|derived| derived.member(*id).is_none()))
            .filter_map(|id| group.member(id).cloned())
            .collect();
        let is_due_again = change.is_some()
            && found.is_some_and(|slot| {
                ids.iter().any(|id| self.newly_due(source, slot, *id, now).is_some())
            });
        if new.is_empty() && !is_due_again {
            return None;
        }

        let slot = found.or_else(|| self.dispatcher.create(plan, route_index, labels))?;
        for GroupMember { id, alert, .. } in new {
            let firing = self.derived_firing(source, slot, id, now)?;
            self.insert(slot, now, id, &alert, change);
            self.dispatcher.group_mut(slot)?.set_firing(id, firing);
            self.dispatcher.add_unrouted(id, slot);
        }

        self.dispatcher.schedule(slot, Some(now));
        Some(slot)
    }
}
