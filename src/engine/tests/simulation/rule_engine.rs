//! A simulated rule engine. It resends firing alerts, and resolved ones for 15 minutes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::super::sim::{labels, secs};
use super::{ALERTS, NAMES};
use crate::model::{Alert, Timestamp};

/// A Prometheus server: two groups of rules.
#[derive(Default)]
pub(super) struct RuleEngine {
    pub(super) away_until: Option<Timestamp>,
    /// Since when each alert fires.
    active: BTreeMap<usize, Timestamp>,
    /// Since when it did, and until when.
    resolved: BTreeMap<usize, (Timestamp, Timestamp)>,
}

impl RuleEngine {
    /// One that remembers nothing, and says nothing until then.
    pub(super) fn starting(until: Timestamp) -> Self {
        Self { away_until: Some(until), ..Self::default() }
    }

    /// What it says of the alerts of one group of rules.
    pub(super) fn evaluate(
        &mut self,
        group: usize,
        fires: &[bool; ALERTS],
        validity: Duration,
        now: Timestamp,
    ) -> Vec<Alert> {
        let mut said = Vec::new();
        for place in (0..ALERTS).filter(|place| place % 2 == group) {
            if fires[place] {
                self.resolved.remove(&place);
                let since = *self.active.entry(place).or_insert(now);
                said.push(alert(place, since, now + validity, now));
            } else if let Some(since) = self.active.remove(&place) {
                self.resolved.insert(place, (since, now));
            }
            if let Some((since, until)) = self.resolved.get(&place).copied() {
                said.push(alert(place, since, until, now));
                if now.since(until) >= secs(900) {
                    self.resolved.remove(&place);
                }
            }
        }
        said
    }
}

pub(super) fn alert(
    place: usize,
    starts_at: Timestamp,
    ends_at: Timestamp,
    now: Timestamp,
) -> Alert {
    let team = if place.is_multiple_of(3) { "db" } else { "web" };
    Alert {
        labels: labels(&[
            ("name", NAMES[place]),
            ("team", team),
            ("host", if place < 3 { "1" } else { "2" }),
        ]),
        annotations: labels(if ends_at > now { &[("fires", "yes")] } else { &[] }),
        starts_at,
        ends_at,
        updated_at: now,
        generator_url: Arc::from(""),
        timeout: false,
    }
}
