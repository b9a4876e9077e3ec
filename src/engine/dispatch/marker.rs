//! What the last flush found: each alert's state, and the time intervals that muted the group.
//!
//! This is Alertmanager's *marker*. The API and the metrics read it, so that they need not evaluate
//! the mutes again.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// An alert's state in a group, as in the `state` label of `alertmanager_alerts`.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub enum AlertState {
    /// Not flushed yet.
    #[default]
    Unprocessed,
    Active,
    /// Silenced or inhibited.
    Suppressed,
}

impl AlertState {
    /// The label value.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Unprocessed => "unprocessed",
            Self::Active => "active",
            Self::Suppressed => "suppressed",
        }
    }
}

/// The names of the time intervals that muted a group at its last flush.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct GroupMarker(Option<Arc<[Arc<str>]>>);

impl GroupMarker {
    /// An empty list clears the mark.
    pub fn set_muted(&mut self, names: Vec<Arc<str>>) {
        self.0 = if names.is_empty() { None } else { Some(names.into()) };
    }

    /// Empty if the group is not muted.
    #[cfg(test)]
    pub fn muted_by(&self) -> &[Arc<str>] {
        self.0.as_deref().unwrap_or_default()
    }
}
