//! What identifies an escalation: its receivers, its condition and the rule behind it.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::duration::format_duration;

/// The `when` of an escalation rule. The journal stores the variant names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EscalateWhen {
    /// An integration of the source receiver has not accepted the alert.
    Undelivered,
    /// The alert is not acknowledged.
    Unacknowledged,
    /// The alert is acknowledged. Such a rule has no clock, and its `after` is zero.
    Acknowledged,
}

impl EscalateWhen {
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Undelivered => "undelivered",
            Self::Unacknowledged => "unacknowledged",
            Self::Acknowledged => "acknowledged",
        }
    }
}

/// An escalation rule, applied to one of its source receivers. The journal stores the fields by
/// position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Escalation {
    pub from: Arc<str>,
    pub to: Arc<str>,
    pub when: EscalateWhen,
    pub after: Duration,
    /// The path of the `tocsin.yml`.
    pub file: Arc<str>,
    pub line: u32,
    /// If there are any, the rule applies only during one of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub active_time_intervals: Vec<Arc<str>>,
}

impl Escalation {
    /// The rule's condition, such as `when undelivered for 2m`.
    #[must_use]
    pub fn condition(&self) -> String {
        match self.when {
            EscalateWhen::Acknowledged => "when acknowledged".to_owned(),
            when => format!("when {} for {}", when.as_str(), format_duration(self.after)),
        }
    }
}

impl fmt::Display for Escalation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "escalation from {} to {} {}", self.from, self.to, self.condition())
    }
}
