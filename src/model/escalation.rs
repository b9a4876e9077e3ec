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
}

impl EscalateWhen {
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Undelivered => "undelivered",
            Self::Unacknowledged => "unacknowledged",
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
}

impl fmt::Display for Escalation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { from, to, when, after, .. } = self;
        write!(
            f,
            "escalation from {from} to {to} when {} for {}",
            when.as_str(),
            format_duration(*after)
        )
    }
}
