//! Inhibition: while a source fires, targets that share the rule's `equal` labels are not notified.
//!
//! All sources are kept, by the values of their `equal` labels, so that one ending early or being collected does
//! not hide another that still fires. Both sides of the rules are indexed by their matchers: an alert costs what
//! concerns it.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::engine::routing::matcher_index::MatcherIndex;
use crate::engine::routing::plan::Plan;
use crate::engine::routing::route::matches_all;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{Alert, AlertId, Fingerprint, HashedMap, LabelSet, Timestamp};

/// Alertmanager shows one. With all of them, a list of alerts could be as long as the square of their number.
const MAX_INHIBITORS: usize = 20;

/// The sources of all rules. A clone is cheap: it shares what neither of the two changes.
#[derive(Debug, Clone, Default)]
pub struct Inhibitor {
    rules: Vec<Arc<Sources>>,
    source_index: Arc<MatcherIndex>,
    target_index: Arc<MatcherIndex>,
    /// Says for how long a source inhibits that has not been heard of since a start.
    grace: RestartGrace,
}

/// The sources of one rule.
#[derive(Debug, Clone, Default)]
struct Sources {
    /// Of those that may inhibit the same alerts, the ones that fire come first: in a storm no target looks at thousands that are
    /// resolved.
    by_end: BTreeMap<(Class, Reverse<Timestamp>, AlertId), Arc<Alert>>,
    /// Under which end each is, by its id.
    ends: HashedMap<Timestamp>,
}

/// The hash of an alert's values of `equal`, and whether it is two-sided: a target of the rule as well.
type Class = (u64, bool);

impl Sources {
    fn set(&mut self, class: Class, id: AlertId, alert: Option<&Arc<Alert>>, grace: RestartGrace) {
        if let Some(end) = self.ends.remove(&id.0) {
            self.by_end.remove(&(class, Reverse(end), id));
        }
        if let Some(alert) = alert {
            let end =
                if alert.ends_at.is_zero() { Timestamp::MAX } else { grace.inhibits_until(alert) };
            self.ends.insert(id.0, end);
            self.by_end.insert((class, Reverse(end), id), Arc::clone(alert));
        }
    }

    fn firing(&self, class: Class, now: Timestamp) -> impl Iterator<Item = (AlertId, &Arc<Alert>)> {
        let at = |end| (class, Reverse(end), AlertId(0));
        self.by_end.range(at(Timestamp::MAX)..at(now)).map(|((.., id), alert)| (*id, alert))
    }
}

/// That an alert is a target of a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Target {
    rule: u32,
    /// The hash of its values of `equal`.
    equal: u64,
}

impl Inhibitor {
    /// An inhibitor for the rules of `plan` that knows no alert yet.
    #[must_use]
    pub fn new(plan: &Plan, grace: RestartGrace) -> Self {
        let mut source_index = MatcherIndex::default();
        let mut target_index = MatcherIndex::default();
        for (number, rule) in (0_u32..).zip(&plan.inhibit_rules) {
            source_index.insert(number, &rule.source_matchers);
            target_index.insert(number, &rule.target_matchers);
        }
        Self {
            rules: plan.inhibit_rules.iter().map(|_| Arc::default()).collect(),
            source_index: Arc::new(source_index),
            target_index: Arc::new(target_index),
            grace,
        }
    }

    /// Takes note of the newest state of an alert.
    pub fn update(&mut self, plan: &Plan, id: AlertId, alert: &Arc<Alert>) {
        self.set(plan, id, &alert.labels, Some(alert));
    }

    /// Forgets an alert that left the store.
    pub fn forget(&mut self, plan: &Plan, id: AlertId, labels: &LabelSet) {
        self.set(plan, id, labels, None);
    }

    fn set(&mut self, plan: &Plan, id: AlertId, labels: &LabelSet, alert: Option<&Arc<Alert>>) {
        let mut candidates = Vec::new();
        self.source_index.candidates(labels, &mut candidates);
        for index in candidates.into_iter().map(|number| number as usize) {
            if let Some((rule, sources)) =
                plan.inhibit_rules.get(index).zip(self.rules.get_mut(index))
                && matches_all(&rule.source_matchers, labels)
            {
                let class = (rule.equal_hash(labels), matches_all(&rule.target_matchers, labels));
                Arc::make_mut(sources).set(class, id, alert, self.grace);
            }
        }
    }

    /// After a start: what fired when we stopped goes on for a while.
    pub fn set_grace(&mut self, grace: RestartGrace) {
        self.change(grace, Arc::clone);
    }

    pub(in crate::engine) fn change(
        &mut self,
        grace: RestartGrace,
        change: impl Fn(&Arc<Alert>) -> Arc<Alert>,
    ) {
        self.grace = grace;
        for sources in self.rules.iter_mut().map(Arc::make_mut) {
            for ((class, _, id), alert) in std::mem::take(sources).by_end {
                sources.set(class, id, Some(&change(&alert)), grace);
            }
        }
    }

    /// The rules that an alert with `labels` is a target of. They are the same for as long as the plan is.
    pub(in crate::engine) fn targets<'a>(
        &self,
        plan: &'a Plan,
        labels: &'a LabelSet,
        scratch: &'a mut Vec<u32>,
    ) -> impl Iterator<Item = Target> + 'a {
        self.target_index.candidates(labels, scratch);
        scratch.iter().filter_map(|number| {
            let rule = plan.inhibit_rules.get(*number as usize)?;
            let is_target = matches_all(&rule.target_matchers, labels);
            is_target.then(|| Target { rule: *number, equal: rule.equal_hash(labels) })
        })
    }

    /// The first rule that inhibits an alert with `labels`, by its place in the plan, and a source that fires.
    #[must_use]
    pub fn muted_by<'a>(
        &'a self,
        plan: &'a Plan,
        labels: &'a LabelSet,
        now: Timestamp,
        scratch: &mut Vec<u32>,
    ) -> Option<(usize, &'a Arc<Alert>)> {
        self.targets(plan, labels, scratch)
            .find_map(|target| self.muted_as(plan, target, labels, now))
    }

    /// The rule, if it inhibits an alert with `labels` that is its target, and a source that fires.
    pub(in crate::engine) fn muted_as<'a>(
        &'a self,
        plan: &'a Plan,
        target: Target,
        labels: &'a LabelSet,
        now: Timestamp,
    ) -> Option<(usize, &'a Arc<Alert>)> {
        let source = self.inhibiting(plan, target, labels, now).next()?;
        Some((target.rule as usize, source))
    }

    /// The fingerprints of firing alerts that inhibit one with `labels`: in the order of the rules, then of the alerts'
    /// arrival, each once, at most [`MOST_SHOWN`].
    #[must_use]
    pub fn inhibitors(&self, plan: &Plan, labels: &LabelSet, now: Timestamp) -> Vec<Fingerprint> {
        let mut scratch = Vec::new();
        let mut found: Vec<Fingerprint> = Vec::new();
        for target in self.targets(plan, labels, &mut scratch) {
            for source in self.inhibiting(plan, target, labels, now) {
                let fingerprint = source.fingerprint();
                if !found.contains(&fingerprint) {
                    found.push(fingerprint);
                }
                if found.len() == MAX_INHIBITORS {
                    return found;
                }
            }
        }
        found
    }

    /// The firing sources of a rule for an alert with `labels` that is its target. A two-sided alert is not inhibited by
    /// another two-sided one, so that alerts do not silence each other, or themselves.
    fn inhibiting<'a>(
        &'a self,
        plan: &'a Plan,
        target: Target,
        labels: &'a LabelSet,
        now: Timestamp,
    ) -> impl Iterator<Item = &'a Arc<Alert>> + 'a {
        let rule = plan.inhibit_rules.get(target.rule as usize);
        let mut found = Vec::new();
        if let Some((rule, sources)) = rule.zip(self.rules.get(target.rule as usize)) {
            let firing =
                |two_sided| sources.firing((target.equal, two_sided), now).take(MAX_INHIBITORS);
            found.extend(firing(false));
            let mut two_sided = firing(true).peekable();
            if two_sided.peek().is_some() && !matches_all(&rule.source_matchers, labels) {
                found.extend(two_sided);
            }
            found.sort_unstable_by_key(|(id, _)| *id);
        }
        found
            .into_iter()
            .map(|(_, source)| source)
            .filter(move |source| rule.is_some_and(|rule| rule.has_equal(&source.labels, labels)))
    }
}
