//! What the check, the metrics and the log show of a rule engine that has stopped pushing.

use crate::engine::SilentRuleEngine;
use crate::model::{LabelSet, Timestamp};

/// A rule engine that is late or silent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StoppedEngine {
    /// Its name as a sender. Empty if its Watchdog has no link.
    pub(crate) name: Box<str>,
    /// Its Watchdog, as a selector. `None` if only its timeouts show that it has stopped.
    pub(crate) watchdog: Option<String>,
    pub(crate) last_push_at: Timestamp,
    /// How many of its alerts had timed out when it became silent. `None` while it is only late.
    pub(crate) left_firing: Option<usize>,
    /// The labels of its Watchdog's `RuleEngineSilent`.
    pub(crate) raised: Option<LabelSet>,
}

impl StoppedEngine {
    pub(crate) fn by_timeouts(name: &str, at: Timestamp, left_firing: Option<usize>) -> Self {
        Self { name: name.into(), watchdog: None, last_push_at: at, left_firing, raised: None }
    }

    /// `None` while it is only late.
    pub(crate) fn to_silent(&self) -> Option<SilentRuleEngine> {
        let unnamed = self.watchdog.as_deref().filter(|_| self.name.is_empty());
        let name = unnamed.unwrap_or(&self.name).into();
        Some(SilentRuleEngine { name, last_push_at: self.last_push_at, alerts: self.left_firing? })
    }

    /// Logs it, unless it was in the same state `before`.
    pub(crate) fn log_if_new(&self, before: &[Self]) {
        let is_same = |other: &Self| {
            (&other.name, &other.watchdog, other.left_firing)
                == (&self.name, &self.watchdog, self.left_firing)
        };
        let state = match (self.left_firing, &self.watchdog) {
            _ if before.iter().any(is_same) => return,
            (None, _) => "is late",
            (Some(_), Some(_)) => "stopped sending",
            // The engine has a notice for this.
            (Some(_), None) => return,
        };

        tracing::warn!(
            component = "watchdogs",
            rule_engine = &*self.name,
            watchdog = self.watchdog.as_deref(),
            since = %self.last_push_at.to_rfc3339_millis(),
            "A rule engine {state}. Check that it is running and can reach tocsin"
        );
    }
}
