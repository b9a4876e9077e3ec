//! How much of the memory limit is used, and how much is left for alerts.
//!
//! An alert also costs memory outside the store: in its aggregation groups, and in the check that
//! Alertmanager has delivered it. `--alerts.max-bytes` covers those too, or a storm would exceed it
//! several times over.

use super::alerts::Capacity;
use crate::engine::engine::Engine;

/// The memory that an aggregation group needs besides its members.
const GROUP_BYTES: usize = 2000;
/// The memory needed to check an alert's delivery at one item of `alerting.alertmanagers`.
const CONFIRMATION_BYTES: usize = 750;

impl Engine {
    /// The approximate memory use of the alerts, their ended firings, their groups and their confirmation.
    #[must_use]
    pub fn store_bytes(&self) -> usize {
        let dispatcher = &self.delivery.dispatcher;
        self.alerts.bytes()
            + self.ledger.ended.bytes()
            + (dispatcher.len() + dispatcher.waiting()) * GROUP_BYTES
            + self.alerts.len() * self.confirmed_entries() * CONFIRMATION_BYTES
    }

    /// What the limits leave for the alerts themselves.
    pub(in crate::engine) fn capacity(&self) -> Capacity {
        let bytes = self.limits.max_bytes.saturating_sub(self.store_bytes() - self.alerts.bytes());
        Capacity { alerts: self.limits.max_alerts, bytes }
    }
}
