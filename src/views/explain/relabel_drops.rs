//! Remembers the alerts that global relabelling dropped, even if the history is disabled.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};

use crate::config::IntakeRules;
use crate::model::{Fingerprint, LabelSet, Matchers, Timestamp, format_label_set};

/// How many dropped label sets are remembered.
const MAX_DROPS: usize = 1000;

/// A label set that the global `alert_relabel_configs` dropped.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RelabelDrop {
    #[serde(skip)]
    fingerprint: Fingerprint,
    /// The labels, including external labels.
    pub labels: String,
    /// The index of the rule that dropped it.
    pub rule: usize,
    /// The rule's name, file and line.
    pub by: String,
    /// When it was last received.
    pub at: String,
    /// How many times it was received.
    pub count: u64,
}

impl RelabelDrop {
    pub(super) fn is_for(&self, matchers: &Matchers) -> bool {
        matchers.passes_formatted(&self.labels)
    }
}

/// The label sets that global relabelling dropped most recently.
#[derive(Debug, Default)]
pub struct RelabelDrops(Mutex<VecDeque<RelabelDrop>>);

impl RelabelDrops {
    pub fn record(&self, labels: &LabelSet, rule: usize, rules: &IntakeRules, now: Timestamp) {
        let fingerprint = Fingerprint::of(labels);
        let at = now.to_rfc3339_millis();
        let mut drops = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let same = |drop: &&mut RelabelDrop| drop.rule == rule && drop.fingerprint == fingerprint;
        if let Some(known) = drops.iter_mut().find(same) {
            known.at = at;
            known.count += 1;
            return;
        }
        if drops.len() == MAX_DROPS {
            drops.pop_front();
        }
        let (labels, by) = (format_label_set(&labels.shortened()), rules.name(rule));
        drops.push_back(RelabelDrop { fingerprint, labels, rule, by, at, count: 1 });
    }

    /// Returns the drops in the order of their first occurrence.
    #[must_use]
    pub fn list(&self) -> Vec<RelabelDrop> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
    }
}
