//! The alerts of one flush, copied from the group at its tick.
//!
//! Pushes keep changing the group while a flush waits for peers or for retries. Suppose that an
//! alert is sent as firing at 03:00, and resolves before the response arrives. The log entry must
//! list what was sent, or the resolve would never follow. So a flush works on a copy.
//!
//! A *tick* is the time at which a group is due to flush. An alert is *restored* if it was read
//! from disk at startup, and has not been pushed since.
//!
//! An *orphan* is an alert that a reload has routed elsewhere, and that stays in this group until
//! its resolve is sent. An alert's firing or resolve is *pending* for an integration until it is
//! delivered, muted or superseded.

use std::sync::Arc;

use super::member::GroupMember;
use crate::engine::report::MutedBy;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::engine::routing::route::RouteOptions;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{Alert, AlertId, LabelSet, Suppression, Timestamp};

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct FlushBatch {
    /// The time for which time intervals and `repeat_interval` are evaluated. This is the group's
    /// tick, or the end of the wait for peers if the batch had to be refreshed then.
    pub(crate) at: Timestamp,
    /// When the flush times out.
    pub(crate) deadline: Timestamp,
    /// The route's options at the tick.
    pub(crate) options: Arc<RouteOptions>,
    /// In the order in which notifications list them.
    pub(crate) alerts: Vec<FlushAlert>,
}

impl FlushBatch {
    /// The alerts that no stage has dropped.
    pub(crate) fn unmuted(&self) -> impl Iterator<Item = &FlushAlert> {
        self.alerts.iter().filter(|alert| alert.muted.is_none())
    }

    pub(crate) fn has_unmuted(&self) -> bool {
        self.unmuted().next().is_some()
    }

    /// The unmuted alerts that count as firing for the receiver's integration at index `bit`.
    pub(crate) fn firing(&self, bit: u8) -> impl Iterator<Item = &FlushAlert> {
        self.unmuted().filter(move |alert| alert.firing_for.contains(bit))
    }

    /// The hashes of the firing and resolved alerts for the receiver's integration at index `bit`.
    pub(crate) fn hashes(&self, bit: u8) -> (Vec<u64>, Vec<u64>) {
        let firing = self.firing(bit).map(|alert| alert.hash);
        let resolved = self.unmuted().filter(|alert| alert.resolved_for.contains(bit));
        (firing.collect(), resolved.map(|alert| alert.hash).collect())
    }
}

/// An alert as the flush found it in the group.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct FlushAlert {
    pub(crate) id: AlertId,
    pub(crate) alert: Arc<Alert>,
    /// Identifies the alert in the notification log.
    pub(crate) hash: u64,
    /// Whether the alert was resolved when it was copied. Later pushes do not change this.
    pub(crate) resolved: bool,
    /// Whether the alert has not been pushed since startup. The dedup stage then derives
    /// `firing_for` and `resolved_for` from the notification log.
    pub(crate) restored: bool,
    /// Whether the alert's resolve passes the muting stages, as it does with
    /// `--notify.resolve-when-muted` and with a backup.
    pub(crate) unmutable: bool,
    pub(crate) firing_for: IntegrationSet,
    pub(crate) resolved_for: IntegrationSet,
    /// The integrations for which the last change is pending. The flush owns this set and returns
    /// what is left to the group when it ends.
    pub(crate) pending: IntegrationSet,
    /// Why a stage dropped the alert.
    pub(crate) muted: Option<Suppression>,
    /// The silence, alert or time intervals behind `muted`.
    pub(crate) muted_by: Option<MutedBy>,
}

impl FlushAlert {
    /// Copies the member's state at `at` and takes over its pending changes.
    pub(super) fn take_from(
        member: &mut GroupMember,
        all: IntegrationSet,
        grace: RestartGrace,
        at: Timestamp,
    ) -> Self {
        let resolved = !grace.is_firing(&*member, at);
        let restored = !member.orphaned && grace.is_restored(&member.alert, at);
        let none = IntegrationSet::EMPTY;
        let (firing_for, resolved_for) = match (member.orphaned, restored, resolved) {
            (true, _, true) => (none, member.known_to()),
            (true, _, false) | (false, true, _) => (none, none),
            (false, false, false) => (all, none),
            (false, false, true) => (none, all),
        };

        Self {
            id: member.id,
            alert: Arc::clone(&member.alert),
            hash: member.hash,
            resolved,
            restored,
            unmutable: false,
            firing_for,
            resolved_for,
            pending: std::mem::take(&mut member.pending),
            muted: None,
            muted_by: None,
        }
    }

    /// The integrations for which this flush can give the pending change its outcome. A restored
    /// resolve stays pending where the alert still counts as firing.
    pub(super) fn decidable(&self) -> IntegrationSet {
        if self.resolved { self.pending - self.firing_for } else { self.pending }
    }

    /// Returns true if the alert may leave the group after a successful flush. For a restored
    /// alert, only the dedup stage can tell.
    pub(super) fn is_removable(&self, reached_dedup: bool) -> bool {
        if self.restored {
            reached_dedup && self.muted.is_none() && self.firing_for.is_empty()
        } else {
            self.resolved
        }
    }
}

/// Sorts alerts as notifications list them: by `job`, then by `instance`, then by all labels. An
/// alert that has the label comes before one that does not.
pub fn sort_alerts<T>(alerts: &mut Vec<T>, labels: impl Fn(&T) -> &LabelSet) {
    if alerts.len() < 2 {
        return;
    }
    // Look the labels up once, not in every comparison.
    let mut order: Vec<_> = alerts
        .iter()
        .map(labels)
        .enumerate()
        .map(|(index, labels)| {
            let key = ["job", "instance"]
                .map(|name| labels.get(name))
                .map(|value| (value.is_none(), value));
            (key, labels, index)
        })
        .collect();
    order.sort_by(|left, right| left.0.cmp(&right.0).then_with(|| left.1.compare(right.1)));
    let order: Vec<usize> = order.into_iter().map(|(.., index)| index).collect();
    let mut unsorted: Vec<Option<T>> = alerts.drain(..).map(Some).collect();
    alerts.extend(order.into_iter().filter_map(|index| unsorted[index].take()));
}
