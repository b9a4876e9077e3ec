//! Which alerts inhibit which at an Alertmanager. It sees only the alerts that pass through tocsin.

use std::collections::{HashMap, HashSet};

use super::routing::Routing;
use crate::engine::routing::inhibit_rule::InhibitRule;
use crate::engine::routing::route::matches_all;
use crate::engine::store::alerts::{AlertSlot, Alerts};
use crate::engine::store::ends::Audience;
use crate::model::{LabelSet, Timestamp};

/// A rule's number, and the hash of its `equal` labels.
type Key = (usize, u64);

#[derive(Default)]
struct Index {
    /// When each source began and ended.
    sources: HashMap<Key, Vec<(Timestamp, Timestamp)>>,
    /// The targets that fire, or are still to be delivered.
    targets: HashSet<Key>,
}

pub(super) struct Inhibitions<'a> {
    routing: &'a Routing,
    alerts: &'a Alerts,
    now: Timestamp,
    is_owed: &'a dyn Fn(AlertSlot) -> bool,
    /// Built on first use, because that takes a scan of the store.
    index: Option<Index>,
}

enum Side {
    Source,
    Target,
}

impl<'a> Inhibitions<'a> {
    pub(super) fn new(
        routing: &'a Routing,
        alerts: &'a Alerts,
        now: Timestamp,
        is_owed: &'a dyn Fn(AlertSlot) -> bool,
    ) -> Self {
        Self { routing, alerts, now, is_owed, index: None }
    }

    /// Returns true if the alert inhibits one that fires, or is still to be delivered.
    pub(super) fn has_target(&mut self, labels: &LabelSet) -> bool {
        self.sides(labels)
            .into_iter()
            .any(|(key, side)| matches!(side, Side::Source) && self.index().targets.contains(&key))
    }

    /// Returns true if one source has inhibited the alert throughout this period.
    pub(super) fn covers(&mut self, labels: &LabelSet, from: Timestamp, to: Timestamp) -> bool {
        self.sides(labels).into_iter().any(|(key, side)| {
            let covers = |(start, end): &(Timestamp, Timestamp)| *start <= from && to <= *end;
            matches!(side, Side::Target)
                && self.index().sources.get(&key).is_some_and(|all| all.iter().any(covers))
        })
    }

    /// The rules that the alert matches. One that matches both sides counts as a source.
    fn sides(&self, labels: &LabelSet) -> Vec<(Key, Side)> {
        let rules = self.routing.plan.as_ref().map_or(&[][..], |plan| &plan.inhibit_rules);
        let Some(labels) = rules.first().and_then(|_| self.routing.sent(labels)) else {
            return Vec::new();
        };

        let side = |(number, rule): (usize, &InhibitRule)| {
            let side = if matches_all(&rule.source_matchers, &labels) {
                Side::Source
            } else {
                matches_all(&rule.target_matchers, &labels).then_some(Side::Target)?
            };
            Some(((number, rule.equal_hash(&labels)), side))
        };
        rules.iter().enumerate().filter_map(side).collect()
    }

    fn index(&mut self) -> &Index {
        let index = self.index.take().unwrap_or_else(|| self.build());
        self.index.insert(index)
    }

    fn build(&self) -> Index {
        let mut index = Index::default();
        for (slot, stored) in self.alerts.slots() {
            for (key, side) in self.sides(&stored.alert.labels) {
                match side {
                    Side::Source => {
                        let period =
                            (stored.origin.start_of(&stored.alert), stored.end(Audience::Sender));
                        index.sources.entry(key).or_default().push(period);
                    }
                    Side::Target
                        if stored.fires(Audience::Alertmanagers, self.now)
                            || (self.is_owed)(slot) =>
                    {
                        index.targets.insert(key);
                    }
                    Side::Target => {}
                }
            }
        }
        index
    }
}
