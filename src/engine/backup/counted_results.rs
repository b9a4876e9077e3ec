//! What Alertmanager's notification counters have shown while one firing waited for one
//! integration.
//!
//! With clustering off, tocsin cannot read Alertmanager's notification log, and has only those
//! counters as evidence. One failed request may be a blip. Two that are a flush apart count against
//! the page. `src/confirm/failing/without_log.rs` has the rules.
//!
//! Records and snapshots store these types, so they are part of the journal format.

use serde::{Deserialize, Serialize};

use crate::model::Timestamp;

/// What Alertmanager counted for the integration's type while the alert was waiting.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CountedResults {
    pub(crate) has_success: bool,
    pub(crate) failures: Failures,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Failures {
    #[default]
    None,
    /// One failure, which the read at this time showed.
    One(Timestamp),
    /// A second failure has followed, at least three quarters of a flush interval later.
    Repeated,
    /// The alert's first notification is so long ago that no failure can concern it.
    Settled,
}
