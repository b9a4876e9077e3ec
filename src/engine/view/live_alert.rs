//! A firing alert in the status view.

use std::sync::Arc;

use crate::engine::mute::silence_table::MatchedSilences;
use crate::model::{Alert, AlertId, Timestamp};

/// An alert that fires, and what the first 64 Alertmanagers have of it.
#[derive(Debug, Clone)]
pub struct LiveAlert {
    pub id: AlertId,
    pub alert: Arc<Alert>,
    /// As [`Alert::starts_at`], which lies elsewhere in memory.
    pub starts_at: Timestamp,
    /// When it counts as resolved if nothing is heard of it: it has timed out, maybe only because
    /// we were away.
    pub remembered_until: Option<Timestamp>,
    /// Whether tocsin is a fallback, and leaves this alert to the Alertmanagers.
    pub is_covered: bool,
    /// Those that have acknowledged that it fires.
    pub(in crate::engine) accepted: u64,
    /// Those that are still to be sent that.
    pub(in crate::engine) pending: u64,
    pub(in crate::engine) matching: MatchedSilences,
}
