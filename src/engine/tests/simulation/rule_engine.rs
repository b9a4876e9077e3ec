//! A simulated rule engine. It resends firing alerts, and resolved ones for 15 minutes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::super::sim::{RULE_LINK, labels, secs};
use super::{ALERTS, NAMES};
use crate::model::{Alert, Timestamp};

/// A Prometheus server with two rule groups.
#[derive(Default)]
pub(super) struct RuleEngine {
    pub(super) down_until: Option<Timestamp>,
    /// The start time of each firing alert.
    active: BTreeMap<usize, Timestamp>,
    /// The start and end time of each resolved alert.
    resolved: BTreeMap<usize, (Timestamp, Timestamp)>,
}

impl RuleEngine {
    /// A restarted rule engine, which has no state and sends nothing before `until`.
    pub(super) fn starting(until: Timestamp) -> Self {
        Self { down_until: Some(until), ..Self::default() }
    }

    /// Returns the alerts to send for one rule group.
    pub(super) fn evaluate(
        &mut self,
        group: usize,
        fires: &[bool; ALERTS],
        validity: Duration,
        now: Timestamp,
    ) -> Vec<Alert> {
        let mut batch = Vec::new();
        for index in (0..ALERTS).filter(|index| index % 2 == group) {
            if fires[index] {
                self.resolved.remove(&index);
                let since = *self.active.entry(index).or_insert(now);
                batch.push(alert(index, since, now + validity, now));
            } else if let Some(since) = self.active.remove(&index) {
                self.resolved.insert(index, (since, now));
            }
            if let Some((since, until)) = self.resolved.get(&index).copied() {
                batch.push(alert(index, since, until, now));
                if now.since(until) >= secs(900) {
                    self.resolved.remove(&index);
                }
            }
        }
        batch
    }
}

pub(super) fn alert(
    index: usize,
    starts_at: Timestamp,
    ends_at: Timestamp,
    now: Timestamp,
) -> Alert {
    let team = if index.is_multiple_of(3) { "db" } else { "web" };
    Alert {
        labels: labels(&[
            ("name", NAMES[index]),
            ("team", team),
            ("host", if index < 3 { "1" } else { "2" }),
        ]),
        annotations: labels(if ends_at > now { &[("fires", "yes")] } else { &[] }),
        starts_at,
        ends_at,
        updated_at: now,
        generator_url: Arc::from(RULE_LINK),
        timeout: false,
    }
}
