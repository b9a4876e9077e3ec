//! Finds what keeps Alertmanager from notifying of a rule for a long time: a long silence, or an
//! inhibition by a dead man's switch, which never ends.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::engine::Paging;
use crate::model::{LabelSet, Matcher, Silence, SilenceState, Timestamp};

const LONG_SILENCE: Duration = Duration::from_hours(24);
/// Each of them is compared with every rule.
const MAX_SILENCES: usize = 1000;
const MAX_SWITCHES: usize = 10;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Mutes {
    silences: Vec<Arc<Silence>>,
    /// The labels of the dead man's switches that are firing.
    switches: Vec<LabelSet>,
}

/// Labels as an Alertmanager receives them.
#[derive(Clone, Copy)]
enum Labels<'a> {
    OfAlert(&'a LabelSet),
    /// A series may add any other label.
    OfRule(&'a LabelSet),
}

impl<'a> Labels<'a> {
    /// `None` if the value is unknown.
    fn get(self, name: &str) -> Option<&'a str> {
        match self {
            Self::OfAlert(labels) => Some(labels.get(name).unwrap_or_default()),
            Self::OfRule(labels) => labels.get(name),
        }
    }

    fn must_match(self, matchers: &[Matcher]) -> bool {
        matchers.iter().all(|it| self.get(it.name()).is_some_and(|value| it.matches_value(value)))
    }

    fn may_match(self, matchers: &[Matcher]) -> bool {
        matchers.iter().all(|it| self.get(it.name()).is_none_or(|value| it.matches_value(value)))
    }
}

impl Mutes {
    pub(crate) fn new<'a>(
        paging: &Paging,
        silences: impl IntoIterator<Item = &'a Arc<Silence>>,
        firing: impl IntoIterator<Item = &'a LabelSet>,
        now: Timestamp,
    ) -> Self {
        let long = silences.into_iter().filter(|silence| {
            silence.state_at(now) == SilenceState::Active
                && silence.ends_at.since(silence.starts_at) > LONG_SILENCE
                && !silence.is_acknowledgement()
        });
        // The replicas of a cluster have the same silences.
        let long = BTreeMap::from_iter(long.map(|silence| (&silence.id, silence)));
        let switches = firing.into_iter().filter(|labels| {
            paging.flags().switch_names().any(|name| labels.get("alertname") == Some(name))
        });
        Self {
            silences: long.into_values().take(MAX_SILENCES).cloned().collect(),
            switches: switches.take(MAX_SWITCHES).cloned().collect(),
        }
    }

    /// The longest silence that mutes every alert of a rule.
    pub(super) fn silence_of_rule(&self, paging: &Paging, known: &LabelSet) -> Option<&Silence> {
        let received = Vec::from_iter(paging.entries().iter().filter_map(|it| it.receives(known)));
        let muting = self.silences.iter().filter(|silence| {
            let mut sets = silence.matcher_sets.compiled().sets.iter().flatten();
            sets.any(|set| {
                !set.is_empty() && received.iter().any(|it| Labels::OfRule(it).must_match(set))
            })
        });
        muting.max_by_key(|silence| silence.ends_at).map(Arc::as_ref)
    }

    /// The name of a dead man's switch that inhibits every alert of a rule.
    pub(super) fn inhibitor_of_rule(&self, paging: &Paging, known: &LabelSet) -> Option<&str> {
        self.inhibitor(paging, known, |labels| Labels::OfRule(labels))
    }

    /// The name of a dead man's switch that inhibits an alert.
    pub(crate) fn inhibitor_of_alert(&self, paging: &Paging, labels: &LabelSet) -> Option<&str> {
        self.inhibitor(paging, labels, |labels| Labels::OfAlert(labels))
    }

    fn inhibitor(
        &self,
        paging: &Paging,
        labels: &LabelSet,
        view: fn(&LabelSet) -> Labels<'_>,
    ) -> Option<&str> {
        for switch in &self.switches {
            for entry in paging.entries() {
                let Some((source, target)) = entry.receives(switch).zip(entry.receives(labels))
                else {
                    continue;
                };

                let (source, target) = (Labels::OfAlert(&source), view(&target));
                let mut rules = entry.plans().iter().flat_map(|plan| &plan.inhibit_rules);
                if rules.any(|rule| {
                    let (sources, targets) = (&rule.source_matchers, &rule.target_matchers);
                    source.must_match(sources)
                        && target.must_match(targets)
                        && rule.equal.iter().all(|name| source.get(name) == target.get(name))
                        // Alerts that match both sides do not inhibit each other.
                        && !(source.must_match(targets) && target.may_match(sources))
                }) {
                    return switch.get("alertname");
                }
            }
        }
        None
    }
}
