//! `--alerts.timeout-grace`: keeps alerts firing while their rule engine pauses.
//!
//! A Prometheus that restarts sends nothing for a rule's `for`. Its alerts would time out after 4m,
//! resolve falsely, and then page again. So tocsin adds a *grace* to their `endsAt`. This module
//! decides which pushes may get it, and `ends` says who then sees it.
//!
//! An Alertmanager keeps the later `endsAt`, so a new `--alerts.timeout-grace-except` does not
//! shorten an alert that is already extended. Alertmanager 0.33 can reorder two simultaneous
//! pushes. If Prometheus also sends to it directly, an alert may then lack the grace until its
//! first resend.

use std::time::Duration;

use super::limits::StoreLimits;
use crate::model::Alert;

/// With Prometheus's defaults, this covers a 10m outage of rules with `for: 5m`.
pub(in crate::engine) const DEFAULT_GRACE: Duration = Duration::from_mins(15);

impl StoreLimits {
    /// Returns true if a pushed alert may get the grace. One without `endsAt` does not, because each
    /// Alertmanager applies its own `resolve_timeout` to it. Inhibition sources do: one that timed out
    /// before its targets would cause a page for each of them.
    pub(in crate::engine) fn may_extend(&self, alert: &Alert) -> bool {
        !alert.timeout
            && !self.timeout_grace_except.iter().any(|matchers| matchers.matches(&alert.labels))
    }
}
