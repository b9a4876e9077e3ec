//! The backup's settings, compiled from the flags and `prometheus.yml`.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. While Alertmanager
//! works, an alert is *left to Alertmanager* and does not page the backup.

use std::sync::Arc;
use std::time::Duration;

use crate::engine::backup::pagers::flags::{Pagers, PagingFlags};
use crate::engine::routing::alertmanager_entry::AlertmanagerEntry;
use crate::engine::routing::definition::{MatcherDefinition, Options, PlanError, compile};
use crate::model::{LabelSet, Matchers, PagesMissed, Regex};

/// The backup's part of a plan.
#[derive(Debug)]
pub(crate) struct BackupPolicy {
    /// `--delivery.fallback-after`
    pub(crate) after: Duration,
    /// `--delivery.fallback-on`: one list of matchers per flag.
    triggers: Vec<Matchers>,
    /// The entries of `alertmanagers`, with their `alert_relabel_configs`.
    pub(crate) entries: Arc<[AlertmanagerEntry]>,
    /// `--delivery.confirm`
    pub(in crate::engine) confirms: bool,
    /// The flags that say what pages. `None` without `--delivery.pagers`.
    pub(super) paging: Option<PagingFlags>,
}

impl BackupPolicy {
    /// Returns `None` if the plan is not a backup's.
    pub(crate) fn new(
        options: &Options,
        entries: &Arc<[AlertmanagerEntry]>,
    ) -> Result<Option<Self>, PlanError> {
        let (Some(after), Some(_)) = (options.fallback_after, &options.fallback_name) else {
            return Ok(None);
        };
        Ok(Some(Self {
            after,
            triggers: selectors(&options.fallback_on)?,
            confirms: options.confirms,
            paging: paging_flags(options)?,
            entries: Arc::clone(entries),
        }))
    }

    /// Returns true if the alert matches `--delivery.fallback-on`. While it fires, no alert is left
    /// to Alertmanager. `PagesMissed` is never a trigger.
    pub(crate) fn is_trigger(&self, labels: &LabelSet) -> bool {
        self.triggers.iter().any(|matchers| matchers.matches(labels))
            && PagesMissed::of(labels).is_none()
    }

    /// Returns true if no Alertmanager is meant to receive the alert.
    pub(in crate::engine) fn is_dropped_everywhere(&self, labels: &LabelSet) -> bool {
        self.entries.first().is_some_and(|entry| !entry.is_unlisted_tenants(labels))
            && self.entries.iter().all(|entry| entry.drops(labels))
    }

    pub(super) fn is_dropped_by(&self, set: [u8; 16], labels: &LabelSet) -> bool {
        self.entries.iter().any(|entry| entry.set == set && entry.drops(labels))
    }
}

fn selectors(definitions: &[Vec<MatcherDefinition>]) -> Result<Vec<Matchers>, PlanError> {
    definitions.iter().map(|matchers| compile(matchers).map(Matchers::from)).collect()
}

pub(in crate::engine) fn paging_flags(options: &Options) -> Result<Option<PagingFlags>, PlanError> {
    let Some(pagers) = &options.pagers else { return Ok(None) };
    Ok(Some(PagingFlags {
        pagers: Pagers::Followed(Regex::matcher(pagers).map_err(PlanError::Pagers)?),
        must_page: selectors(&options.must_page)?,
        fallback_on: selectors(&options.fallback_on)?,
        dead_mans_switches: options.dead_mans_switches.clone(),
    }))
}

/// An Alertmanager that has accepted nothing for this long is sent an empty list of alerts. `after`
/// is `--delivery.fallback-after`, within which a healthy Alertmanager must get several chances.
#[must_use]
pub fn probe_interval(after: Duration) -> Duration {
    (after / 4).min(Duration::from_secs(10))
}
