//! An alert in an aggregation group, and what each integration of the group's receiver knows about
//! it.
//!
//! The notification log is not enough for that. Suppose that an alert pages, and is then silenced:
//! the next log entry leaves it out, although its incident is still open. So each member has sets
//! of integrations, from which `receipts` decides what to send.
//!
//! An alert is *restored* if it was read from disk at startup, and has not been pushed since. An
//! *event* is an alert that no rule engine resends, such as a cron job's.

use std::sync::Arc;

use super::balance::record_outcome;
use super::firing::group_firing::GroupFiring;
use super::marker::AlertState;
use super::nflog::alert_hash;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::engine::store::restart_grace::{Extension, Pushed};
use crate::model::{Alert, AlertId, Balance, Change, ChangeOutcome, Timestamp};

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct GroupMember {
    pub(crate) id: AlertId,
    pub(crate) alert: Arc<Alert>,
    /// Identifies the alert in the notification log.
    pub(crate) hash: u64,
    /// The integrations for which the alert's last change is pending.
    pub(crate) pending: IntegrationSet,
    /// The integrations that were sent the alert as firing, and not yet as resolved. The
    /// notification log forgets this while the alert is muted.
    pub(crate) notified: IntegrationSet,
    /// The integrations that did not respond to a request with this alert. They are sent its
    /// current state, whatever the log says.
    pub(crate) unconfirmed: IntegrationSet,
    pub(crate) firing: GroupFiring,
    /// Whether a reload has routed the alert away from this group.
    pub(crate) orphaned: bool,
    /// How long the alert may fire beyond its `endsAt` after a restart. Only known, and only
    /// needed, while the alert is restored.
    pub(crate) extension: Extension,
    pub(crate) state: AlertState,
    /// The `MutedBy::key` of the last flush, so that only changes are reported. 0 if it was not
    /// muted.
    pub(crate) muted_by: u32,
}

impl Pushed for GroupMember {
    fn times(&self) -> (Timestamp, Timestamp) {
        (self.alert.updated_at, self.alert.ends_at)
    }

    fn extension(&self) -> Extension {
        self.extension
    }
}

impl GroupMember {
    pub(crate) fn new(id: AlertId, alert: &Arc<Alert>) -> Self {
        Self {
            id,
            alert: Arc::clone(alert),
            hash: alert_hash(&alert.labels),
            pending: IntegrationSet::EMPTY,
            notified: IntegrationSet::EMPTY,
            unconfirmed: IntegrationSet::EMPTY,
            firing: GroupFiring::default(),
            orphaned: false,
            extension: Extension::GracePeriod,
            state: AlertState::Unprocessed,
            muted_by: 0,
        }
    }

    /// Returns true for a restored event. No resend would confirm its end.
    pub(super) fn is_event(&self) -> bool {
        self.extension != Extension::GracePeriod
    }

    /// Returns true if its sender has resolved it.
    pub(super) fn is_resolved_event(&self) -> bool {
        self.is_event() && self.alert.is_resolved_at(self.alert.updated_at)
    }

    /// The integrations that must be told about a change. An orphaned alert is only ever sent as
    /// resolved.
    pub(super) fn recipients(&self, change: Change, all: IntegrationSet) -> IntegrationSet {
        match (self.orphaned, change) {
            (false, _) => all,
            (true, Change::Resolved) => self.known_to(),
            (true, Change::Firing) => IntegrationSet::EMPTY,
        }
    }

    /// Ends a `pending` change that a newer one replaces. A firing that a `failing` integration
    /// never received counts as unnoticed.
    pub(super) fn supersede(
        &self,
        pending: IntegrationSet,
        was_firing: bool,
        failing: IntegrationSet,
        balance: &mut Balance,
    ) {
        let unnoticed =
            if was_firing { (pending & failing) - self.known_to() } else { IntegrationSet::EMPTY };
        record_outcome(balance, ChangeOutcome::Unnoticed, unnoticed);
        record_outcome(balance, ChangeOutcome::Superseded, pending - unnoticed);
    }
}
