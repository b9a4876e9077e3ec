//! Orphans: alerts that stay in a group after a reload has routed them elsewhere, so that the
//! incident under the old group key is resolved.
//!
//! Suppose that an alert pages `team-a` at 03:00, and a reload routes it to `team-b` at 03:10. If
//! it simply left its old group, `team-a` would never get a resolve.
//!
//! - An alert becomes an orphan only if an integration may know it as firing.
//! - Orphans cause no notifications and appear in none, until all of the group's orphans have been
//!   resolved for a `group_interval`. The integrations that were sent them then get a resolve.
//! - That resolve is postponed if an orphan fires again, and while another group with the same key
//!   is firing.
//! - It is left to a peer that has notified the group of alerts that this instance never received.

use std::collections::HashSet;

use super::batch::FlushBatch;
use super::group::{AggregationGroup, GroupSlot};
use super::local_delivery::LocalDelivery;
use super::member::GroupMember;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{AlertId, Balance, LogEntry, Timestamp};

impl AggregationGroup {
    pub(crate) fn has_only_orphans(&self) -> bool {
        !self.members.is_empty() && self.members.iter().all(|member| member.orphaned)
    }

    /// When all orphans will have been resolved for a `group_interval`. `None` without orphans.
    fn orphans_due(&self, grace: RestartGrace) -> Option<Timestamp> {
        let orphans = self.members.iter().filter(|member| member.orphaned);
        let last = orphans.map(|member| grace.end_of(member)).max()?;
        Some(last + self.options.group_interval)
    }

    /// The tick after the one at `at`. A group with only orphans flushes earlier if they are due.
    pub(crate) fn tick_after(&self, at: Timestamp, grace: RestartGrace) -> Timestamp {
        let next = at + self.options.group_interval;
        let due = self.orphans_due(grace).filter(|due| *due > at);
        match due {
            Some(due) if self.has_only_orphans() => next.min(due),
            _ => next,
        }
    }

    /// Removes the orphans that no integration knows of, except for those `sent` by the running
    /// flush.
    pub(crate) fn remove_unnotified_orphans(
        &mut self,
        sent: &HashSet<AlertId>,
        balance: &mut Balance,
    ) {
        self.remove_unknown(|member| member.orphaned && !sent.contains(&member.id), balance);
    }
}

/// Keeps the resolves that the peer does not know of, so that they are sent after the peer's own.
pub(super) fn keep_unlogged_resolves(bit: u8, batch: &mut FlushBatch, entry: Option<&LogEntry>) {
    let logged = entry.into_iter().flat_map(|entry| entry.firing.iter().chain(&*entry.resolved));
    let logged: HashSet<&u64> = logged.collect();
    for alert in batch.alerts.iter_mut().filter(|alert| !logged.contains(&alert.hash)) {
        alert.resolved_for.remove(bit);
    }
}

impl LocalDelivery {
    /// Returns true if the orphans' resolve should be sent now.
    ///
    /// Services identify an incident by the group key, which does not include the receiver. The
    /// resolve therefore waits while it would close the incident of the group's successor.
    pub(super) fn are_orphans_due(&self, slot: GroupSlot, at: Timestamp) -> bool {
        let (Some(plan), Some(group)) = (&self.plan, self.dispatcher.group(slot)) else {
            return false;
        };

        let is_incident_open = || {
            let routes = plan.routes.of(plan.root_of(group.role()));
            let routes = routes
                .filter(|it| plan.routes.get(*it).is_some_and(|it| it.key == group.route_key));
            let groups = routes.filter_map(|index| {
                self.dispatcher.group(self.dispatcher.find(index, &group.labels)?)
            });
            let is_notified = |member: &GroupMember| {
                member.is_known() || !self.is_left_to_alertmanager(member.id)
            };
            // A real Alertmanager may use the same key, unless the group belongs to tocsin's
            // backup. Any firing alert may then be in the incident.
            let is_shared = !group.role().is_backup();
            groups
                .filter(|other| is_shared || other.key == group.key)
                .flat_map(|other| other.members.iter().map(move |member| (other, member)))
                .any(|(other, member)| {
                    self.keeps_open(other, member, at) && (is_shared || is_notified(member))
                })
        };

        group.orphans_due(self.grace).is_some_and(|due| due <= at)
            && !group
                .members
                .iter()
                .any(|member| member.orphaned && self.keeps_open(group, member, at))
            && !(group.has_only_orphans() && is_incident_open())
    }

    /// Returns true if the group has only orphans and their resolve is not due. It must not be
    /// retried then, because no later flush would correct it.
    pub(super) fn is_resolve_postponed(&self, slot: GroupSlot, now: Timestamp) -> bool {
        self.dispatcher.group(slot).is_some_and(AggregationGroup::has_only_orphans)
            && !self.are_orphans_due(slot, now)
    }
}
