//! Inhibition: while a source alert fires, target alerts with the same `equal` labels are muted.
//!
//! Every source is kept, grouped by its `equal` labels, so that one that resolves or is removed
//! does not hide another that still fires. Source and target matchers are indexed, so an alert is
//! only checked against the rules that may match it.
//!
//! A *root* is the route tree of one file: the `alertmanager.yml`, or the local routes. Its rules
//! mute only its own routes. An alert is *restored* if it was read from disk at startup, and has
//! not been pushed since.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::engine::routing::matcher_index::MatcherIndex;
use crate::engine::routing::plan::Plan;
use crate::engine::routing::root::Root;
use crate::engine::routing::route::matches_all;
use crate::engine::store::alerts::Alerts;
use crate::engine::store::restart_grace::{Extension, Extensions, RestartGrace};
use crate::model::{Alert, AlertId, Fingerprint, HashedMap, LabelSet, PagesMissed, Timestamp};

/// Alertmanager lists one inhibitor per alert. Listing all would make a response quadratic in the
/// number of alerts.
const MAX_INHIBITORS: usize = 20;

/// The sources of all rules. Clones are cheap, because they are copy-on-write.
#[derive(Debug, Clone, Default)]
pub struct Inhibitor {
    rules: Vec<Arc<Sources>>,
    source_index: Arc<MatcherIndex>,
    target_index: Arc<MatcherIndex>,
    /// These two determine how long a restored source keeps inhibiting.
    grace: RestartGrace,
    pub(in crate::engine) extensions: Extensions,
}

/// The sources of one rule.
#[derive(Debug, Clone, Default)]
struct Sources {
    /// Within a class, firing sources come first, so that a lookup never scans thousands of
    /// resolved ones.
    by_end: BTreeMap<(Class, Reverse<Timestamp>, AlertId), Arc<Alert>>,
    /// Each source's end in `by_end`, by alert id.
    ends: HashedMap<Timestamp>,
}

/// The hash of a source's `equal` labels, and whether it is *two-sided*: also a target of the rule.
type Class = (u64, bool);

impl Sources {
    fn set(
        &mut self,
        class: Class,
        id: AlertId,
        source: Option<(&Arc<Alert>, Extension)>,
        grace: RestartGrace,
    ) {
        if let Some(end) = self.ends.remove(&id.0) {
            self.by_end.remove(&(class, Reverse(end), id));
        }
        if let Some(source @ (alert, _)) = source {
            let end = if alert.ends_at.is_zero() {
                Timestamp::MAX
            } else {
                grace.inhibits_until(&source)
            };
            self.ends.insert(id.0, end);
            self.by_end.insert((class, Reverse(end), id), Arc::clone(alert));
        }
    }

    fn firing(&self, class: Class, now: Timestamp) -> impl Iterator<Item = (AlertId, &Arc<Alert>)> {
        let at = |end| (class, Reverse(end), AlertId(0));
        self.by_end.range(at(Timestamp::MAX)..at(now)).map(|((.., id), alert)| (*id, alert))
    }
}

/// A rule whose target matchers match an alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Target {
    rule: u32,
    /// The hash of the alert's `equal` labels.
    equal: u64,
}

impl Inhibitor {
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
            extensions: Extensions::default(),
        }
    }

    /// With the stored alerts as its sources.
    pub(in crate::engine) fn with_sources(
        plan: &Plan,
        grace: RestartGrace,
        alerts: &Alerts,
    ) -> Self {
        let mut inhibitor = Self { extensions: Extensions::new(alerts), ..Self::new(plan, grace) };
        for &root in plan.roots() {
            let (_, to) = root.audiences();
            alerts.iter().for_each(|it| inhibitor.update_in(plan, root, it.id, &it.state(to)));
        }
        inhibitor
    }

    /// Stores the latest state of an alert for each of a root's rules of which it is a source.
    /// `PagesMissed` is never one, because it must not cost another page.
    pub fn update_in(&mut self, plan: &Plan, root: Root, id: AlertId, alert: &Arc<Alert>) {
        self.set(plan, root, id, &alert.labels, Some(alert));
    }

    /// The same for the main root.
    pub fn update(&mut self, plan: &Plan, id: AlertId, alert: &Arc<Alert>) {
        self.update_in(plan, Root::Main, id, alert);
    }

    /// Forgets an alert that left the store.
    pub fn forget(&mut self, plan: &Plan, id: AlertId, labels: &LabelSet) {
        plan.roots().iter().for_each(|root| self.set(plan, *root, id, labels, None));
    }

    fn set(
        &mut self,
        plan: &Plan,
        root: Root,
        id: AlertId,
        labels: &LabelSet,
        alert: Option<&Arc<Alert>>,
    ) {
        let mut candidates = Vec::new();
        self.source_index.candidates(labels, &mut candidates);
        for index in candidates.into_iter().map(|number| number as usize) {
            if let Some((rule, sources)) =
                plan.inhibit_rules.get(index).zip(self.rules.get_mut(index))
                && plan.root_of_inhibit_rule(index) == root
                && matches_all(&rule.source_matchers, labels)
                && PagesMissed::of(labels).is_none()
            {
                let class = (rule.equal_hash(labels), matches_all(&rule.target_matchers, labels));
                let source = alert.map(|alert| (alert, self.extensions.of(id)));
                Arc::make_mut(sources).set(class, id, source, self.grace);
            }
        }
    }

    /// Extends the restored sources after a startup.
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
                sources.set(class, id, Some((&change(&alert), self.extensions.of(id))), grace);
            }
        }
    }

    /// The rules whose target matchers match `labels`. The result can be cached until the plan
    /// changes.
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

    /// The index of a root's first rule that inhibits `labels`, and a firing source.
    #[must_use]
    pub fn muted_in<'a>(
        &'a self,
        plan: &'a Plan,
        root: Root,
        labels: &'a LabelSet,
        now: Timestamp,
        scratch: &mut Vec<u32>,
    ) -> Option<(usize, &'a Arc<Alert>)> {
        self.targets(plan, labels, scratch)
            .find_map(|target| self.muted_as(plan, root, target, labels, now))
    }

    /// The same for the main root.
    #[must_use]
    pub fn muted_by<'a>(
        &'a self,
        plan: &'a Plan,
        labels: &'a LabelSet,
        now: Timestamp,
        scratch: &mut Vec<u32>,
    ) -> Option<(usize, &'a Arc<Alert>)> {
        self.muted_in(plan, Root::Main, labels, now, scratch)
    }

    /// Like [`Self::muted_in`], for one rule of which `labels` is a target.
    pub(in crate::engine) fn muted_as<'a>(
        &'a self,
        plan: &'a Plan,
        root: Root,
        target: Target,
        labels: &'a LabelSet,
        now: Timestamp,
    ) -> Option<(usize, &'a Arc<Alert>)> {
        if plan.root_of_inhibit_rule(target.rule as usize) != root {
            return None;
        }
        let source = self.inhibiting(plan, target, labels, now).next()?;
        Some((target.rule as usize, source))
    }

    /// The distinct fingerprints of up to `MAX_INHIBITORS` alerts that inhibit `labels`, ordered by
    /// rule and then by arrival.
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

    /// The firing sources that inhibit `labels` under one rule. Two-sided alerts do not inhibit
    /// each other or themselves.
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
