//! `--alerts.timeout-grace`: keeps alerts firing while their rule engine pauses.
//!
//! Intake moves `endsAt`, so the groups see the later time. `paths` says whether the Alertmanagers do.
//! The store keeps each alert's [`Extension`], because the flag may differ after a restart.
//!
//! An Alertmanager keeps the later `endsAt`, so a new exception does not shorten an alert that is
//! already extended. Alertmanager 0.33 can reorder two simultaneous pushes. If Prometheus also
//! sends to it directly, an alert may then lack the grace until its first resend.

use std::time::Duration;

use super::limits::StoreLimits;
use crate::model::Alert;

/// With Prometheus's defaults, this covers a 10m outage of rules with `for: 5m`.
pub(in crate::engine) const DEFAULT_GRACE: Duration = Duration::from_mins(15);

impl StoreLimits {
    /// Extends a pushed alert that is firing. One without `endsAt` is left alone, because each
    /// Alertmanager applies its own `resolve_timeout` to it. Inhibition sources are extended too: one
    /// that timed out before its targets would cause a page for each of them.
    pub(in crate::engine) fn extend(&self, alert: &mut Alert, grace: Duration) -> Extension {
        if grace.is_zero()
            || alert.timeout
            || alert.ends_at <= alert.updated_at
            || self.timeout_grace_except.iter().any(|matchers| matchers.matches(&alert.labels))
        {
            return Extension::NONE;
        }
        let extension = Extension::of(grace);
        alert.ends_at = alert.ends_at + extension.length();
        extension
    }
}

/// How much tocsin has added to an alert's `endsAt`. It fits into the padding of a stored alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Extension {
    pub(in crate::engine) millis: u32,
}

impl Extension {
    pub(in crate::engine) const NONE: Self = Self { millis: 0 };

    pub(super) fn of(length: Duration) -> Self {
        Self { millis: u32::try_from(length.as_millis()).unwrap_or(u32::MAX) }
    }

    pub(in crate::engine) fn length(self) -> Duration {
        Duration::from_millis(self.millis.into())
    }
}
