//! What all alerts of one entry of `alerting.alertmanagers` share in a *round*, which is one read
//! of every Alertmanager.
//!
//! A round leaves out the Alertmanagers that are down. Otherwise a dead replica, which might have
//! paged, would keep every alert unknown.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::basis::Basis;
use super::clock::RoundClock;
use super::failing::reads::{Reads, Replica};
use super::margins::Margins;
use super::source::Source;
use crate::model::{LabelSet, Silence, Timestamp};

#[derive(Debug)]
pub(super) struct Round<'a> {
    /// No request of the round was sent before this time.
    pub(super) began_at: Timestamp,
    /// The latest of tocsin's startup, a jump of its clock, and the startup of the longest-running
    /// Alertmanager.
    pub(super) running_since: Timestamp,
    /// Since when an Alertmanager has been able to notify: as `running_since`, but without tocsin's
    /// startup, which costs the Alertmanagers no time.
    pub(super) notifying_since: Timestamp,
    /// tocsin's own startup, or the jump of its clock.
    pub(super) own_startup: Timestamp,
    /// Whether deliveries are judged by the notification log or by the counters.
    pub(super) basis: Basis,
    pub(super) margins: Margins,
    /// The Alertmanagers that are not down, by push URL.
    pub(super) sources: Vec<(&'a Arc<str>, &'a Source)>,
}

impl<'a> Round<'a> {
    pub(super) fn new(all: &'a BTreeMap<Arc<str>, Source>, clock: RoundClock) -> Self {
        let RoundClock { began_at, running_since, jumped_at, margins } = clock;
        let sources: Vec<_> = all
            .iter()
            .filter(|(_, source)| !source.is_down(began_at, margins.down_after))
            .collect();

        let statuses = sources.iter().filter_map(|(_, source)| source.status.as_ref());
        let first_startup = statuses.map(|status| status.started_at).min().unwrap_or_default();
        let lacks_log = sources.iter().any(|(_, source)| source.no_log.is_some());

        Self {
            began_at,
            running_since: running_since.max(first_startup),
            notifying_since: jumped_at.map_or(first_startup, |at| at.max(first_startup)),
            own_startup: running_since,
            basis: if lacks_log { Basis::Counters } else { Basis::Log },
            margins,
            sources,
        }
    }

    /// Returns true if the log of every Alertmanager that is not down was read.
    pub(super) fn has_logs(&self) -> bool {
        !self.sources.is_empty() && self.sources.iter().all(|(_, source)| source.has_log())
    }

    pub(super) fn has_any_log(&self) -> bool {
        self.sources.iter().any(|(_, source)| source.has_log())
    }

    /// Returns true if every Alertmanager that is not down was read.
    pub(super) fn has_read_all(&self) -> bool {
        self.sources.iter().all(|(_, source)| source.error.is_none())
    }

    /// The matching silence that ends last, and the push URL of an Alertmanager that has it.
    pub(super) fn last_silence(
        &self,
        labels: &LabelSet,
    ) -> Option<(&'a Arc<str>, &'a Arc<Silence>)> {
        self.sources
            .iter()
            .filter_map(|&(url, source)| Some((url, source.silence(labels, self.began_at)?)))
            .max_by_key(|(_, silence)| silence.ends_at)
    }

    /// What `failing` needs to judge the pagers' health.
    pub(super) fn reads(&self) -> Reads<'a> {
        let replica = |source: &'a Source| {
            let uptime =
                source.status.as_ref().map(|status| self.began_at.since(status.started_at));
            let is_starting = uptime.is_some_and(|uptime| uptime < self.margins.warm_up);
            Replica { counters: &source.counters, is_starting }
        };
        Reads {
            now: self.began_at,
            basis: self.basis,
            margins: self.margins,
            replicas: self.sources.iter().map(|&(_, source)| replica(source)).collect(),
            has_any_log: self.has_any_log(),
            are_complete: self.has_read_all(),
        }
    }
}
