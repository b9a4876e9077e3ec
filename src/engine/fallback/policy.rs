//! The fallback's settings, compiled from the flags and `prometheus.yml`.

use std::sync::Arc;
use std::time::Duration;

use crate::engine::routing::alertmanager_entry::{AlertmanagerEntry, EntryDefinition};
use crate::engine::routing::definition::{PlanDefinition, PlanError, compile};
use crate::engine::routing::route::matches_all;
use crate::model::{LabelSet, Matcher};

/// The fallback settings of a plan, compiled.
#[derive(Debug)]
pub(crate) struct FallbackPolicy {
    /// `--delivery.fallback-after`
    pub(crate) after: Duration,
    /// `--delivery.fallback-on`: one list of matchers per flag.
    triggers: Vec<Vec<Matcher>>,
    pub(crate) entries: Arc<[AlertmanagerEntry]>,
}

impl FallbackPolicy {
    /// Returns `None` if the plan is not a fallback.
    pub(crate) fn new(definition: &PlanDefinition) -> Result<Option<Self>, PlanError> {
        let options = &definition.options;
        let (Some(after), Some(_)) = (options.fallback_after, &options.fallback_name) else {
            return Ok(None);
        };
        Ok(Some(Self {
            after,
            triggers: options
                .fallback_on
                .iter()
                .map(|matchers| compile(matchers))
                .collect::<Result<_, _>>()?,
            entries: definition
                .entries
                .iter()
                .map(EntryDefinition::compile)
                .collect::<Result<_, _>>()?,
        }))
    }

    /// Returns true if the alert strands all alerts while it fires.
    pub(crate) fn is_trigger(&self, labels: &LabelSet) -> bool {
        self.triggers.iter().any(|matchers| matches_all(matchers, labels))
    }

    /// Returns true if no Alertmanager is meant to receive the alert.
    pub(super) fn is_dropped_everywhere(&self, labels: &LabelSet) -> bool {
        !self.entries.is_empty() && self.entries.iter().all(|entry| entry.drops(labels))
    }

    pub(super) fn is_dropped_by(&self, set: [u8; 16], labels: &LabelSet) -> bool {
        self.entries.iter().any(|entry| entry.set == set && entry.drops(labels))
    }
}

/// An Alertmanager that has accepted nothing for this long is sent an empty list of alerts. `after`
/// is `--delivery.fallback-after`, within which a healthy Alertmanager must get several chances.
#[must_use]
pub fn probe_interval(after: Duration) -> Duration {
    (after / 4).min(Duration::from_secs(10))
}
