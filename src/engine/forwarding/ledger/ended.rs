//! What a resolve overwrites in the store, and forwarding still needs of the firing.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::{Alert, LabelSet, Timestamp};

/// Snapshots store it, so its fields are part of the journal format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EndedFiring {
    starts_at: Timestamp,
    pub(super) ended_at: Timestamp,
    /// An Alertmanager that lacks the resolve has the firing until then, so the resolve is kept as long.
    pub(super) valid_until: Timestamp,
    /// Packed. A script's resolve often has only the labels.
    annotations: Box<str>,
    generator_url: Arc<str>,
}

impl EndedFiring {
    pub(super) fn new(firing: &Alert, fired_at: Timestamp, resolve: &Alert) -> Self {
        // A script may resolve with any past date.
        let is_plausible = resolve.ends_at > fired_at;
        Self {
            starts_at: firing.starts_at,
            ended_at: if is_plausible { resolve.ends_at } else { resolve.updated_at },
            valid_until: firing.ends_at,
            annotations: firing.annotations.as_packed().into(),
            generator_url: Arc::clone(&firing.generator_url),
        }
    }

    /// The alert with the start and the text that it had while it fired.
    pub(super) fn restore(&self, resolve: &Alert) -> Alert {
        Alert {
            starts_at: self.starts_at,
            annotations: LabelSet::from_packed(&self.annotations).unwrap_or_default(),
            generator_url: Arc::clone(&self.generator_url),
            ..resolve.clone()
        }
    }

    pub(super) fn set_clock_back(&mut self, by: Duration) {
        (self.starts_at, self.ended_at) = (self.starts_at - by, self.ended_at - by);
    }
}
