//! The alert store's size and retention limits, from the flags.
//!
//! An *event* is an alert that no rule engine resends, such as a cron job's.

use std::time::Duration;

use super::alertname_limit::AlertnameLimit;
use super::alerts::Alerts;
use crate::model::Matchers;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoreLimits {
    /// `--alerts.max`. New alerts beyond it are rejected.
    pub max_alerts: usize,
    /// `--alerts.max-bytes`. New alerts beyond it are rejected.
    pub max_bytes: usize,
    /// `--alerts.per-alertname-limit`. New alerts beyond it are dropped. 0 means no limit.
    pub per_alertname: usize,
    /// How long a resolve, or an event without `endsAt`, is still sent.
    pub retry_resolved_for: Duration,
    /// `--alertmanager.late-max-age`
    pub late_max_age: Duration,
    /// How long after its `endsAt` a resolved alert is kept once nothing is pending. Rule engines
    /// resend a resolve for 15 minutes, and the resend of a removed alert would count as a new
    /// change.
    pub keep_resolved_for: Duration,
    /// `--alerts.timeout-grace`, if it is set.
    pub timeout_grace: Option<Duration>,
    /// `--alerts.timeout-grace-except`
    pub timeout_grace_except: Vec<Matchers>,
    /// The names of the alerts that feed a dead man's switch.
    pub switches: Vec<String>,
}

impl Default for StoreLimits {
    fn default() -> Self {
        Self {
            max_alerts: 1_000_000,
            max_bytes: usize::MAX,
            per_alertname: 0,
            retry_resolved_for: Duration::from_secs(24 * 3600),
            late_max_age: Duration::from_hours(24),
            keep_resolved_for: Duration::from_secs(20 * 60),
            timeout_grace: None,
            timeout_grace_except: Vec::new(),
            switches: Vec::new(),
        }
    }
}

/// Counts the stored alerts by name, if `--alerts.per-alertname-limit` is set.
pub(crate) fn count_alertnames(limits: &StoreLimits, alerts: &Alerts) -> AlertnameLimit {
    if limits.per_alertname == 0 { AlertnameLimit::default() } else { AlertnameLimit::of(alerts) }
}
