//! Applies one configuration to an alert: its routes, and the rules that do not apply to it.

use std::collections::HashSet;
use std::hash::Hash;
use std::sync::Arc;

use smol_str::SmolStr;

use crate::engine::{EscalationDefinition, Mode, Plan, Root, RouteOptions};
use crate::history::{Rule, Rules};
use crate::model::{Escalation, LabelSet, Matcher};

/// How one root of a configuration treats an alert.
#[derive(Debug)]
pub(crate) struct Routing {
    pub(crate) rules: Rules,
    root: Root,
    pub(crate) mode: Mode,
    pub(crate) routes: Vec<MatchedRoute>,
}

#[derive(Debug)]
pub(crate) struct MatchedRoute {
    /// The route's ancestors and itself, root first.
    pub(crate) path: Vec<String>,
    pub(crate) rule: Rule,
    pub(crate) options: Arc<RouteOptions>,
    pub(crate) has_integrations: bool,
    /// True if an integration of the receiver has `send_resolved`.
    pub(crate) sends_resolved: bool,
    /// The escalation rules that watch the alert on this route.
    pub(crate) escalations: Vec<Arc<Escalation>>,
    /// The route's other escalation rules, each with the first matcher that excludes the alert.
    pub(crate) excluded: Vec<(Arc<Escalation>, Matcher)>,
}

/// A route or an inhibition rule that does not apply to the alert.
#[derive(Debug)]
pub(crate) struct Unmatched {
    pub(crate) is_route: bool,
    pub(crate) rule: Rule,
    pub(crate) why: Mismatch,
}

#[derive(Debug)]
pub(crate) enum Mismatch {
    /// The first matcher that fails.
    Matcher(Matcher),
    /// An earlier sibling without `continue` matches.
    Shadowed,
    /// No firing alert matches the source matchers.
    NoSource,
    /// An `equal` label has this other value in a source alert.
    Equal { name: SmolStr, source: Option<String> },
    /// The alert and its sources match both sides of the rule.
    Mutual,
}

impl Routing {
    /// Without a second root, local routes are in the first.
    pub(super) fn of(rules: &Rules, root: Root, labels: &LabelSet) -> Self {
        let Some(plan) = rules.plan() else {
            return Self { rules: rules.clone(), root, mode: Mode::Never, routes: Vec::new() };
        };
        let root = if plan.has_only_local_routes() { Root::First } else { root };

        let routes = plan.routes.matching_in(root, labels).into_iter().filter_map(|index| {
            let route = plan.routes.get(index)?;
            let options = Arc::clone(&route.options);
            let (mut escalations, mut excluded) = (Vec::new(), Vec::new());
            for (_, derived) in plan.routes.derived_from(route) {
                let Some(rule) = derived.options.escalation.clone() else { continue };
                match derived.matchers.iter().find(|matcher| !matcher.matches(labels)) {
                    Some(matcher) => excluded.push((rule, matcher.clone())),
                    None => escalations.push(rule),
                }
            }

            let integrations = &plan.receiver(&options.receiver)?.integrations;
            Some(MatchedRoute {
                path: rules.path(index),
                rule: rules.route(Some(index)).clone(),
                has_integrations: !integrations.is_empty(),
                sends_resolved: integrations.iter().any(|(_, send_resolved)| *send_resolved),
                escalations,
                excluded,
                options,
            })
        });

        let mode = if root == Root::First { Mode::of(Some(plan)) } else { Mode::Always };
        Self { rules: rules.clone(), root, mode, routes: routes.collect() }
    }

    /// Returns true if tocsin sends notifications. A shadow only records them.
    pub(crate) fn notifies(&self) -> bool {
        matches!(self.mode, Mode::Always | Mode::Backup)
    }

    /// Returns true if forwarding is a path of its own, with or without local routes. A backup and
    /// a shadow are instead judged by what the Alertmanagers did.
    pub(crate) fn is_forwarder(&self) -> bool {
        self.rules.forwards() && !matches!(self.mode, Mode::Backup | Mode::Shadow)
    }

    /// Returns the receivers of the routes, each once.
    pub(crate) fn receivers(&self) -> Vec<Arc<str>> {
        distinct(self.routes.iter().map(|route| Arc::clone(&route.options.receiver)))
    }

    /// Returns true if a route or an escalation rule leads to this receiver.
    pub(crate) fn leads_to(&self, receiver: &str) -> bool {
        self.routes.iter().any(|route| {
            *route.options.receiver == *receiver
                || route.escalations.iter().any(|rule| *rule.to == *receiver)
        })
    }

    /// Returns the escalation rules that watch one of the alert's receivers, but whose `to` does not
    /// exist.
    pub(crate) fn disabled_escalations(&self) -> Vec<&EscalationDefinition> {
        let Some(plan) = self.rules.plan() else { return Vec::new() };
        let receivers = self.receivers();
        let is_disabled = |rule: &&EscalationDefinition| {
            plan.receiver(&rule.to).is_none()
                && rule.from.iter().any(|name| receivers.contains(name))
        };
        plan.definition().escalations.iter().filter(is_disabled).collect()
    }

    /// Returns an integration's `send_resolved`, or `None` if the configuration lacks it.
    pub(crate) fn sends_resolved(&self, (receiver, integration): (&str, &str)) -> Option<bool> {
        let mut all = self.rules.plan()?.receiver(receiver)?.integrations.iter();
        let found = all.find(|(id, _)| id.short_name() == integration);
        found.map(|(_, send_resolved)| *send_resolved)
    }

    /// Lists the routes next to the alert's path and the inhibition rules that do not apply to it.
    /// `firing` are the alerts that could inhibit it.
    pub(super) fn unmatched(&self, labels: &LabelSet, firing: &[LabelSet]) -> Vec<Unmatched> {
        let Some(plan) = self.rules.plan() else { return Vec::new() };
        let inhibitions = plan
            .inhibit_rules
            .iter()
            .enumerate()
            .filter(|(index, _)| plan.root_of_inhibit_rule(*index) == self.root)
            .filter_map(|(index, rule)| {
                let why = first_mismatch(&rule.target_matchers, labels).or_else(|| {
                    why_not_inhibited(
                        &rule.source_matchers,
                        &rule.target_matchers,
                        &rule.equal,
                        labels,
                        firing,
                    )
                })?;
                Some(Unmatched { is_route: false, rule: self.rules.inhibit_rule(index), why })
            });
        self.unmatched_routes(plan, labels).into_iter().chain(inhibitions).collect()
    }

    fn unmatched_routes(&self, plan: &Plan, labels: &LabelSet) -> Vec<Unmatched> {
        let matching = plan.routes.matching_in(self.root, labels).into_iter();
        let taken: Vec<usize> = matching.flat_map(|index| self.rules.ancestors(index)).collect();
        let is_next_to_path = |index: usize| {
            let parent = self.rules.ancestors(index).nth(1);
            !taken.contains(&index) && parent.is_some_and(|parent| taken.contains(&parent))
        };
        let routes = plan.routes.iter().enumerate().filter(|(index, _)| is_next_to_path(*index));
        let unmatched = routes.map(|(index, route)| Unmatched {
            is_route: true,
            rule: self.rules.route(Some(index)).clone(),
            why: first_mismatch(route.matchers.as_slice(), labels).unwrap_or(Mismatch::Shadowed),
        });
        unmatched.collect()
    }
}

/// Collects each item once, in order of appearance.
pub(crate) fn distinct<T: Clone + Eq + Hash>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut seen = HashSet::new();
    items.filter(|item| seen.insert(item.clone())).collect()
}

fn first_mismatch(matchers: &[Matcher], labels: &LabelSet) -> Option<Mismatch> {
    matchers.iter().find(|matcher| !matcher.matches(labels)).cloned().map(Mismatch::Matcher)
}

/// For an alert that matches a rule's target side, returns why no source inhibits it, or `None` if
/// one does.
fn why_not_inhibited(
    source_side: &[Matcher],
    target_side: &[Matcher],
    equal: &[SmolStr],
    labels: &LabelSet,
    firing: &[LabelSet],
) -> Option<Mismatch> {
    let matches = |side: &[Matcher], labels: &LabelSet| side.iter().all(|one| one.matches(labels));
    let mut why = Mismatch::NoSource;
    for source in firing.iter().filter(|other| *other != labels && matches(source_side, other)) {
        why = match equal.iter().find(|name| source.get(name) != labels.get(name)) {
            Some(name) => {
                Mismatch::Equal { name: name.clone(), source: source.get(name).map(String::from) }
            }
            None if matches(source_side, labels) && matches(target_side, source) => {
                Mismatch::Mutual
            }
            None => return None,
        };
    }
    Some(why)
}
