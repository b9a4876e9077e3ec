//! What the store holds, and for how long: who is let in, who makes room, and who leaves when it is over.

use std::time::Duration;

use super::alertname_limit::AlertnameLimit;
use super::alerts::{Alerts, Capacity};

/// What the store holds, and for how long.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoreLimits {
    /// `--alerts.max`: an unknown alert beyond this many is refused.
    pub alerts_max: usize,
    /// `--alerts.max-bytes`: as that, for the memory that they take.
    pub bytes_max: usize,
    /// `--alerts.per-alertname-limit`: an unknown alert beyond this many that fire under its name is dropped; 0 for any
    /// number.
    pub per_alertname: usize,
    /// How long after its `endsAt` a resolve is still sent to whom it is owed; a day by default.
    pub end_expiry: Duration,
    /// How long after its `endsAt` a resolved alert stays that is owed to nobody. Rule engines repeat a resolve for 15
    /// minutes; a repeat of an alert that has left would count as another end.
    pub resolved_retention: Duration,
}

impl Default for StoreLimits {
    fn default() -> Self {
        Self {
            alerts_max: 1_000_000,
            bytes_max: usize::MAX,
            per_alertname: 0,
            end_expiry: Duration::from_secs(24 * 3600),
            resolved_retention: Duration::from_secs(20 * 60),
        }
    }
}

impl StoreLimits {
    pub(in crate::engine) fn capacity(&self) -> Capacity {
        Capacity { alerts: self.alerts_max, bytes: self.bytes_max }
    }
}

/// What counts under `--alerts.per-alertname-limit`; nothing without it.
pub(crate) fn count_alertnames(limits: &StoreLimits, alerts: &Alerts) -> AlertnameLimit {
    if limits.per_alertname == 0 { AlertnameLimit::default() } else { AlertnameLimit::of(alerts) }
}
