//! Keeps an incident of the backup or of a local route open while its alert has only timed out.
//!
//! Suppose that the backup is paged at 03:02, and Prometheus dies at 03:10. The alert times out at
//! 03:14. Alertmanager would send a resolve then, although nothing has been fixed.
//!
//! Until `engine::backup::need::timeouts` confirms that the alert has ended, it is *held*: it
//! counts as firing for the integrations that were sent it, and for no others. It causes no repeats
//! or escalations. Everywhere else, including inhibition, it has ended.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not, and a *local route*
//! gets every alert. A *member* is an alert in a group, and a *batch* has the alerts of one flush.

use std::sync::Arc;

use crate::engine::backup::need::timeouts::Timeouts;
use crate::engine::dispatch::batch::FlushBatch;
use crate::engine::dispatch::group::{AggregationGroup, GroupSlot};
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::engine::dispatch::member::GroupMember;
use crate::engine::dispatch::nflog::Nflog;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::model::{Alert, LogEntry, Timestamp};

/// Returns true if a member that is not firing at `at` is held.
pub(in crate::engine::dispatch) fn is_held(
    group: &AggregationGroup,
    member: &GroupMember,
    timeouts: Option<&Timeouts>,
    nflog: &Nflog,
    at: Timestamp,
) -> bool {
    // A peer may have received the resolve.
    let has_resolved = |entry: &LogEntry| {
        entry.timestamp >= member.alert.updated_at && entry.resolved.contains(&member.hash)
    };
    member.is_known()
        && group.role().owns_incidents()
        && timeouts.is_some_and(|it| it.is_unconfirmed(member.id, &member.alert, at))
        && !group.entries(nflog).any(has_resolved)
}

impl LocalDelivery {
    /// `None` unless the plan holds the alerts that have timed out.
    pub(in crate::engine) fn held_timeouts(&self) -> Option<&Timeouts> {
        self.plan
            .as_ref()
            .is_some_and(|plan| plan.is_beside_alertmanagers())
            .then_some(&self.timeouts)
    }

    /// Returns true if the member is firing, or is held.
    pub(in crate::engine::dispatch) fn keeps_open(
        &self,
        group: &AggregationGroup,
        member: &GroupMember,
        at: Timestamp,
    ) -> bool {
        self.grace.is_firing(member, at)
            || is_held(group, member, self.held_timeouts(), &self.nflog, at)
    }

    /// The held alerts, once for each of their groups.
    pub(in crate::engine) fn held_alerts(&self, now: Timestamp) -> Vec<Arc<Alert>> {
        let groups = self.held_timeouts().into_iter().flat_map(|_| self.dispatcher.groups());
        let held = groups.flat_map(|group| {
            group.members.iter().filter(move |member| {
                !self.grace.is_firing(*member, now) && self.keeps_open(group, member, now)
            })
        });
        held.map(|member| Arc::clone(&member.alert)).collect()
    }

    /// Turns the resolves of the held alerts in a new batch into firing alerts.
    pub(in crate::engine::dispatch) fn hold_timeouts(
        &mut self,
        slot: GroupSlot,
        batch: &mut FlushBatch,
    ) {
        let Some(group) = self.dispatcher.group(slot).filter(|_| self.held_timeouts().is_some())
        else {
            return;
        };
        for alert in batch.alerts.iter_mut().filter(|alert| alert.resolved) {
            let Some(member) = group.member(alert.id) else { continue };
            if self.keeps_open(group, member, batch.at) {
                alert.resolved = false;
                alert.restored = false;
                alert.firing_for = member.known_to();
                alert.resolved_for = IntegrationSet::EMPTY;
                // A held alert does not need the backup. The store's next sweep would note that,
                // but too late for this flush.
                let needs = self.needs.iter_mut().filter(|_| !group.role().is_local());
                needs.for_each(|needs| needs.set_resolved(alert.id));
            }
        }
    }
}
