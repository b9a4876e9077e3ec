//! Alerts that one rule engine resolves while another keeps them firing, for `explain`.
//!
//! Suppose that two Prometheus servers evaluate the same rule, and only one sees the problem. Their
//! pushes then fire and resolve the alert in turn, which looks like flapping unless `explain` names
//! both senders.

use std::collections::VecDeque;
use std::time::Duration;

use super::rule_engines::name;
use crate::model::{Alert, LabelSet, Timestamp};

const MAX_DISAGREEMENTS: usize = 1000;
/// How long rule engines keep resending a resolved alert.
const RETENTION: Duration = Duration::from_mins(15);

/// Rule engines are named by the origin of their `generatorURL`.
#[derive(Debug, Clone)]
pub struct Disagreement {
    pub labels: LabelSet,
    pub resolved_by: Box<str>,
    pub fired_by: Box<str>,
    at: Timestamp,
}

/// The newest ones, oldest first. Not durable.
#[derive(Debug, Default)]
pub(crate) struct Disagreements(VecDeque<Disagreement>);

impl Disagreements {
    /// Takes an alert that has changed from `previous` to `firing`.
    pub(crate) fn record(&mut self, previous: &Alert, firing: &Alert) {
        if previous.is_resolved_at(previous.updated_at)
            && firing.starts_at < previous.ends_at
            && let Some((resolved_by, fired_by)) = name(previous).zip(name(firing))
            && resolved_by != fired_by
        {
            if self.0.len() == MAX_DISAGREEMENTS {
                self.0.pop_front();
            }
            self.0.push_back(Disagreement {
                labels: firing.labels.clone(),
                resolved_by: resolved_by.into(),
                fired_by: fired_by.into(),
                at: firing.updated_at,
            });
        }
    }

    pub(crate) fn recent(&self, now: Timestamp) -> Vec<Disagreement> {
        self.0.iter().filter(|found| now < found.at + RETENTION).cloned().collect()
    }
}
