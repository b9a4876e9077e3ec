//! Whether the backup has an alert's page, as tocsin's own aggregation groups show it.
//!
//! The backup's routes can lead an alert to several receivers, each with its own group. Suppose
//! that the SMS is delivered, while the voice call is still being retried. The alert has then
//! reached the backup, but its page is not complete.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. *Local routes* are a
//! second route tree, or *root*, which gets every alert. A *local pager* is an integration of the
//! local routes that `--delivery.pagers` names as one that wakes a person.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::engine::backup::pagers::mutes::muting_interval;
use crate::engine::dispatch::group::AggregationGroup;
use crate::engine::dispatch::marker::AlertState;
use crate::engine::dispatch::member::GroupMember;
use crate::engine::engine::Engine;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::engine::routing::root::Root;
use crate::model::{AlertId, Timestamp};

/// An alert in one of its groups.
type Member<'a> = (&'a AggregationGroup, &'a GroupMember);

/// Whether the backup has the page of an alert that needs it.
pub(in crate::engine) enum Receipt {
    /// Each receiver that should get the page has it.
    Delivered,
    /// The alert is acknowledged, or the backup's routes discard it.
    Unwanted,
    Pending,
}

impl Engine {
    /// The alert's groups in the root that is told of missed pages. A local notification never
    /// excuses the backup.
    pub(super) fn members(&self, id: AlertId) -> Vec<Member<'_>> {
        self.delivery
            .plan
            .as_ref()
            .map_or_default(|plan| self.members_in(plan.root_for_misses(), id))
    }

    fn members_in(&self, root: Root, id: AlertId) -> Vec<Member<'_>> {
        let Some(stored) = self.alerts.get_by_id(id) else { return Vec::new() };
        let slots = self.delivery.slots_in(root, &stored.alert.labels).into_iter();
        let groups = slots.filter_map(|slot| self.delivery.dispatcher.group(slot));
        groups.filter_map(|group| Some((group, group.member(id)?))).collect()
    }

    pub(in crate::engine::backup) fn backup_receipt(&self, now: Timestamp, id: AlertId) -> Receipt {
        let mut members = self.members(id);
        members.retain(|(group, _)| !group.receiver.integrations.is_empty());

        let has_page = |(group, member): &Member<'_>| member.has_paged(group.receiver.all());
        let is_done = |member: &Member<'_>| has_page(member) || self.is_left_out(*member, now);
        if members.iter().any(has_page) && members.iter().all(is_done) {
            Receipt::Delivered
        } else if members.is_empty() || self.is_acknowledged(now, id) {
            Receipt::Unwanted
        } else {
            Receipt::Pending
        }
    }

    /// Returns true if any integration has the page of the alert's current firing.
    pub(in crate::engine::backup) fn has_reached_backup(&self, id: AlertId) -> bool {
        self.members(id).iter().any(|(_, member)| member.has_paged_any())
    }

    /// The alert's groups in the local routes, each once for every pager of its receiver.
    fn at_local_pagers(&self, id: AlertId) -> Vec<(Member<'_>, IntegrationSet)> {
        let Some(plan) = &self.delivery.plan else { return Vec::new() };

        let mut found = Vec::new();
        for member @ (group, _) in self.members_in(Root::Local, id) {
            for (bit, (to, _)) in (0..).zip(&group.receiver.integrations) {
                if plan.pagers.contains(&to.receiver, &to.kind) {
                    found.push((member, IntegrationSet::single(bit)));
                }
            }
        }
        found
    }

    /// Returns true if a local integration that `--delivery.pagers` names has the page of the alert's
    /// current firing.
    pub(in crate::engine::backup) fn has_reached_local_pager(&self, id: AlertId) -> bool {
        self.at_local_pagers(id).iter().any(|((_, member), pager)| member.has_paged(*pager))
    }

    /// Returns true if a local pager is about to get a firing that `began_at` this time.
    pub(in crate::engine::backup) fn awaits_local_pager(
        &self,
        now: Timestamp,
        id: AlertId,
        began_at: Timestamp,
    ) -> bool {
        self.at_local_pagers(id).iter().any(|(member @ (group, _), _)| {
            let flushed_by = began_at + group.options.group_wait + group.options.group_interval;
            now < flushed_by && !has_error(group) && !self.is_left_out(*member, now)
        })
    }

    pub(in crate::engine::backup) fn is_acknowledged(&self, now: Timestamp, id: AlertId) -> bool {
        let silences = &self.delivery.silences;
        self.members(id).iter().any(|(_, member)| member.firing.is_acknowledged(id, silences, now))
    }

    /// Returns true if the backup's own configuration discards or mutes the alert in this group.
    pub(super) fn is_left_out(&self, (group, member): Member<'_>, now: Timestamp) -> bool {
        let route = self.delivery.plan.as_ref().zip(group.route);
        group.receiver.integrations.is_empty()
            || member.state == AlertState::Suppressed
            || route.is_some_and(|(plan, route)| muting_interval(plan, route, now).is_some())
    }
}

/// Returns true if a request of the group has failed. One that only waits for a rate limit is still
/// on its way.
pub(super) fn has_error(group: &AggregationGroup) -> bool {
    match &group.flush {
        Some(flush) => {
            flush.runs.iter().any(|run| run.last_error.is_some() && !run.ticket.is_limited)
        }
        None => !group.failing.is_empty(),
    }
}

/// The receivers that have an open incident for the alert.
pub(super) fn open_incidents(members: &[Member<'_>]) -> Vec<Arc<str>> {
    let told = members.iter().filter(|(_, member)| !member.told().is_empty());
    Vec::from_iter(BTreeSet::from_iter(told.map(|(group, _)| Arc::clone(&group.options.receiver))))
}
