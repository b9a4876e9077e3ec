//! What the decisions of one entry share in a round.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::clock::Clock;
use super::source::Source;
use crate::model::Timestamp;

#[derive(Debug)]
pub(super) struct Round<'a> {
    /// No request of the round was sent before this time.
    pub(super) began_at: Timestamp,
    /// The latest of tocsin's startup, a jump of its clock, and the startup of the longest-running
    /// Alertmanager.
    pub(super) running_since: Timestamp,
    pub(super) fallback_after: Duration,
    /// The Alertmanagers that are not down, by push URL.
    pub(super) sources: Vec<(&'a Arc<str>, &'a Source)>,
}

impl<'a> Round<'a> {
    pub(super) fn new(all: &'a BTreeMap<Arc<str>, Source>, clock: Clock) -> Self {
        let Clock { began_at, running_since, fallback_after } = clock;
        let sources: Vec<_> =
            all.iter().filter(|(_, source)| !source.is_down(began_at, fallback_after)).collect();
        let statuses = sources.iter().filter_map(|(_, source)| source.status.as_ref());
        let first_startup = statuses.map(|status| status.started_at).min().unwrap_or_default();
        Self { began_at, running_since: running_since.max(first_startup), fallback_after, sources }
    }

    /// Returns true if an Alertmanager has counted more failed requests of this integration type than
    /// at its last read before `since`.
    pub(super) fn has_failed_requests(&self, kind: &str, since: Timestamp) -> bool {
        self.sources.iter().any(|(_, source)| source.last_failure_seen(kind) > Some(since))
    }

    /// The time by which every Alertmanager that is not down had last listed its alerts.
    pub(super) fn all_listed_at(&self) -> Timestamp {
        self.sources.iter().map(|(_, source)| source.listed_at).min().unwrap_or_default()
    }
}
