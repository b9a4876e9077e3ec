//! What a resolve overwrites in the store, and forwarding still needs of the firing.

use serde::{Deserialize, Serialize};

use crate::model::{Alert, Timestamp};

/// Snapshots store it, so its fields are part of the journal format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EndedFiring {
    /// An Alertmanager that lacks the resolve has the firing until then, so the resolve is kept as long.
    pub(super) valid_until: Timestamp,
}

impl EndedFiring {
    pub(super) fn of(firing: &Alert) -> Self {
        Self { valid_until: firing.ends_at }
    }
}
