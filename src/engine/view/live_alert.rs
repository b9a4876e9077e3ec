//! A firing alert in the status view.
//!
//! The web UI and `tocsin explain` read it. It has what the engine knew at one time, so that they
//! need not ask the engine again. An alert is *restored* if it was read from disk at startup, and
//! has not been pushed since. An *event* is an alert that no rule engine resends, such as a cron
//! job's.

use std::sync::Arc;

use crate::engine::mute::silence_table::MatchedSilences;
use crate::model::{Alert, AlertId, FiringFacts, Timestamp};

/// A firing alert and its forwarding status at the first 64 Alertmanagers.
#[derive(Debug, Clone)]
pub struct LiveAlert {
    pub id: AlertId,
    pub alert: Arc<Alert>,
    /// `alert.starts_at`, or an event's arrival if that came first.
    pub starts_at: Timestamp,
    /// For a restored alert whose `endsAt` has passed: when it resolves unless it is pushed again.
    pub restored_until: Option<Timestamp>,
    /// Whether the alert has not been pushed since tocsin started.
    pub is_restored: bool,
    /// Whether the alert is firing only through `--alerts.timeout-grace`.
    pub is_in_grace: bool,
    /// Whether this is an event that has timed out in tocsin, but is still forwarded.
    pub has_timed_out: bool,
    /// Whether tocsin pages only when the Alertmanagers do not, and has no reason to for this
    /// alert.
    pub is_left_to_alertmanager: bool,
    /// What is recorded of the firing's routes and deliveries. `None` unless tocsin is a sidecar
    /// that confirms delivery.
    pub facts: Option<Arc<FiringFacts>>,
    /// An acknowledgement covers the alert if it starts at this time or later.
    pub(crate) began_at: Timestamp,
    /// One bit for each Alertmanager that has accepted the firing.
    pub(in crate::engine) accepted: u64,
    /// One bit for each Alertmanager for which the firing is pending.
    pub(in crate::engine) pending: u64,
    pub(in crate::engine) matching: MatchedSilences,
}
