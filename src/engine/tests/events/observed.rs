//! What the receivers got in a run. Times are seconds since its start.

use std::collections::{BTreeMap, BTreeSet};

/// A notification that a receiver accepted.
pub(super) struct Message {
    pub(super) at: u64,
    /// A retry, or a replica that has waited for its turn, shows the state of this earlier time.
    pub(super) flushed_at: u64,
    pub(super) group: String,
    /// By name: whether it fires.
    pub(super) alerts: BTreeMap<String, bool>,
}

pub(super) struct Observed {
    /// The pager of an Alertmanager that never fails.
    pub(super) reference: Vec<Message>,
    /// The pager after the same faults, if the senders push directly.
    pub(super) without_tocsin: Vec<Message>,
    pub(super) pager: Vec<Message>,
    pub(super) backup: Vec<Message>,
    /// The names of the alerts that still fire at the end.
    pub(super) firing_in_tocsin: BTreeSet<String>,
    pub(super) firing_in_replicas: Vec<BTreeSet<String>>,
}
