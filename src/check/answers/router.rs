//! Computes the answers. Pure.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use super::answer::{Level, OtherReceiver, Receiver, RoutingProblem, RuleAnswer, RuleOutcome};
use super::problems::Problems;
use super::routed::Routed;
use super::tree::Tree;
use crate::check::protection::{RuleJudge, Spread};
use crate::check::routes::describe;
use crate::check::verdict::list;
use crate::config::PrometheusConfig;
use crate::engine::{Pages, Paging, Plan};
use crate::model::LabelSet;
use crate::remote::prometheus::{Rule, RuleHealth, RuleLabels};

/// [`RuleOutcome::NoOne`] or [`RuleOutcome::NoPager`], and its cause.
pub(crate) type RoutingError = (RuleOutcome, String);
type Judgment = (RuleOutcome, Option<RoutingProblem>);
/// Thousands of rules may have the same hundreds of other receivers, so they share them.
type Shared = HashSet<Arc<OtherReceiver>>;

pub(crate) struct Router<'a> {
    paging: &'a Paging,
    backup: Option<&'a Plan>,
    judge: RuleJudge<'a>,
    /// By entry of `alertmanagers`.
    trees: Vec<Vec<Tree<'a>>>,
}

impl<'a> Router<'a> {
    /// `file` has the entries of `alertmanagers` that `paging` was made from.
    pub(crate) fn new(
        paging: &'a Paging,
        file: Option<&'a PrometheusConfig>,
        backup: Option<&'a Plan>,
    ) -> Self {
        let mut trees = Vec::new();
        for entry in paging.entries() {
            trees.push(entry.plans().iter().map(|plan| Tree::new(plan)).collect());
        }
        Self { paging, backup, judge: RuleJudge::new(paging, file), trees }
    }

    /// Problems come first. `relabeling` is what tocsin applies after Prometheus's own.
    pub(crate) fn answers(
        &self,
        rules: &[Rule],
        relabeling: Option<&PrometheusConfig>,
    ) -> Vec<RuleAnswer> {
        let mut shared = Shared::new();
        let mut answers = Vec::new();
        for rule in rules {
            answers.push(self.answer(rule, rule.stored_labels(relabeling), &mut shared));
        }
        answers.sort_by_cached_key(|answer| {
            let is_fine = answer.problem.is_none() && answer.evaluation_error.is_none();
            (is_fine, answer.outcome, answer.name.clone())
        });
        answers
    }

    /// The error of an alert, all of whose labels are known.
    pub(crate) fn alert_error(&self, labels: &LabelSet) -> Option<RoutingError> {
        only_error(self.judge(labels, &self.route_if_suspect(labels)?, &Spread::default()))
    }

    /// Adds the error in the answer for a rule, at a fraction of that answer's cost. Of the warnings,
    /// it adds only that a rule which must page ends at an empty receiver.
    pub(crate) fn check_rule(&self, problems: &mut Problems, name: &str, known: &LabelSet) {
        let Some(mut routed) = self.route_if_suspect(known) else { return };
        for one in &mut routed {
            one.possible = one.tree.possible_routes(&one.labels).collect();
        }
        let (outcome, Some(problem)) = self.judge(known, &routed, &self.judge.spread(known)) else {
            return;
        };
        if problem.level == Level::Error {
            problems.add_lost_rule(name, &(outcome, problem.cause));
        } else if outcome == RuleOutcome::NotNotified && self.paging.of(known) == Pages::Misrouted {
            problems.add_discarded_rule(name, &problem.cause);
        }
    }

    /// Warns if a rule that may page prints `$value` in one of the `labels`.
    pub(crate) fn check_value_labels(
        &self,
        problems: &mut Problems,
        rule: &Rule,
        labels: &RuleLabels,
    ) {
        if let Some(label) = value_label(rule, labels)
            && self.judge.spread(&labels.known).may_page
        {
            problems.add_value_label(rule, label);
        }
    }

    /// `None` if these labels alone rule out an error.
    fn route_if_suspect(&self, labels: &LabelSet) -> Option<Vec<Routed<'_>>> {
        let routed = self.route(labels);
        let is_misrouted = self.paging.must_page(labels) && self.paging.of(labels) != Pages::Routed;
        (is_misrouted || !routed.iter().any(Routed::notifies)).then_some(routed)
    }

    /// The routes that no alert can reach, as in `route {team="db"} to dba (pagerduty)`, by the
    /// earlier route that takes their alerts.
    pub(crate) fn shadowed_routes(&self) -> BTreeMap<String, BTreeSet<String>> {
        let mut routes: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for tree in self.trees.iter().flatten() {
            let name = |route: usize| {
                format!("{} to {}", describe(tree.plan, route), tree.receivers[route])
            };
            for (route, earlier) in tree.shadowed_routes() {
                routes.entry(name(earlier)).or_default().insert(name(route));
            }
        }
        routes
    }

    /// `labels` is `None` if relabeling drops the rule's alerts.
    fn answer(&self, rule: &Rule, labels: Option<RuleLabels>, shared: &mut Shared) -> RuleAnswer {
        let known = labels.as_ref().map_or(&rule.written, |labels| &labels.known);
        let mut routed = Vec::new();
        let mut spread = Spread::default();
        if labels.is_some() {
            routed = self.route(known);
            spread = self.judge.spread(known);
        }
        for one in &mut routed {
            one.possible = one.tree.possible_routes(&one.labels).collect();
        }
        let (mut outcome, problem) = self.judge(known, &routed, &spread);
        let mut backups = self.backup.filter(|_| spread.may_page).map(|plan| backups(plan, known));

        // Each new value starts a new alert, with a new `for` and a new deadline.
        if labels.as_ref().is_some_and(|labels| value_label(rule, labels).is_some()) {
            backups = backups.map(|_| Vec::new());
            if outcome == RuleOutcome::Pages && !rule.hold.is_zero() {
                outcome = RuleOutcome::MayPage;
            }
        }

        let receivers = receivers(&routed);
        RuleAnswer {
            name: rule.name.clone(),
            labels: known.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            outcome,
            other_receivers: other_receivers(&routed, &receivers, shared),
            receivers,
            backups,
            problem,
            evaluation_error: match &rule.health {
                RuleHealth::Failing { error, .. } => Some(error.clone()),
                RuleHealth::Ok | RuleHealth::Unknown => None,
            },
            templated_labels: labels.map(|labels| labels.templated).unwrap_or_default(),
        }
    }

    fn route(&self, labels: &LabelSet) -> Vec<Routed<'_>> {
        let mut routed = Vec::new();
        for (entry, trees) in self.paging.entries().iter().zip(&self.trees) {
            let Some(labels) = entry.receives(labels) else { continue };
            for tree in trees {
                let taken = tree.plan.routes.matching(&labels);
                routed.push(Routed { tree, labels: labels.clone(), taken, possible: Vec::new() });
            }
        }
        routed
    }

    fn judge(&self, known: &LabelSet, routed: &[Routed<'_>], spread: &Spread) -> Judgment {
        let paging = self.paging;
        if !paging.is_understood() {
            return (RuleOutcome::Unknown, None);
        }

        let must_page = paging.must_page(known) && !paging.is_exempt(known);
        if must_page && !spread.may_reach_pager {
            if routed.is_empty() {
                return error(
                    RuleOutcome::NoPager,
                    "alert_relabel_configs drop the alerts.".to_owned(),
                );
            }
            if paging.of(known) == Pages::Misrouted {
                let receivers = list(paging.receivers(known));
                return error(
                    RuleOutcome::NoPager,
                    format!("The routes lead only to {receivers}."),
                );
            }
        }

        let may_page = spread.may_page && paging.flags().pagers.are_followed();
        if routed.iter().any(Routed::notifies) {
            let outcome = match (may_page, spread.always_pages) {
                (true, true) => RuleOutcome::Pages,
                (true, false) => RuleOutcome::MayPage,
                (false, _) => RuleOutcome::Notifies,
            };
            return warning(outcome, routed.iter().find_map(Routed::misspelled_severity));
        }

        if paging.is_quiet(known) {
            return (RuleOutcome::NotNotified, None);
        }
        let uncertain = if may_page { RuleOutcome::MayPage } else { RuleOutcome::MayNotify };
        if spread.depends_on_relabeling {
            return (uncertain, None);
        }

        let Some(lost) = routed.iter().find(|one| !one.is_discarded()) else {
            let cause = routed.iter().find_map(|one| one.suspicious_discard(must_page));
            let cause = cause.or_else(|| routed.iter().find_map(Routed::misspelled_severity));
            return warning(RuleOutcome::NotNotified, cause);
        };
        match routed.iter().find(|one| one.may_notify()) {
            Some(open) => warning(uncertain, Some(open.dead_end())),
            None if routed.iter().all(Routed::may_be_discarded) => {
                warning(RuleOutcome::NotNotified, Some(lost.dead_end()))
            }
            None => error(RuleOutcome::NoOne, lost.dead_end()),
        }
    }
}

/// A label that prints `$value`, among the `labels` that are left after relabeling.
fn value_label<'a>(rule: &'a Rule, labels: &'a RuleLabels) -> Option<&'a String> {
    rule.value_labels.intersection(&labels.templated).next()
}

fn only_error((outcome, problem): Judgment) -> Option<RoutingError> {
    Some((outcome, problem.filter(|it| it.level == Level::Error)?.cause))
}

fn error(outcome: RuleOutcome, cause: String) -> Judgment {
    (outcome, Some(RoutingProblem { level: Level::Error, cause }))
}

fn warning(outcome: RuleOutcome, cause: Option<String>) -> Judgment {
    (outcome, cause.map(|cause| RoutingProblem { level: Level::Warning, cause }))
}

fn receivers(routed: &[Routed<'_>]) -> Vec<Arc<Receiver>> {
    let mut seen = HashSet::new();
    let all = routed.iter().flat_map(|one| one.taken.iter().map(|it| &one.tree.receivers[*it]));
    all.filter(|receiver| seen.insert(*receiver)).cloned().collect()
}

fn other_receivers(
    routed: &[Routed<'_>],
    known: &[Arc<Receiver>],
    shared: &mut Shared,
) -> Vec<Arc<OtherReceiver>> {
    let mut others = Vec::new();
    let mut seen = HashSet::new();
    for Routed { tree, labels, taken, possible } in routed {
        for &route in possible.iter().filter(|route| !known.contains(&tree.receivers[**route])) {
            let mut other = Arc::new(OtherReceiver {
                receiver: Arc::clone(&tree.receivers[route]),
                condition: tree.condition(route, taken, labels),
            });
            if let Some(same) = shared.get(&other) {
                other = Arc::clone(same);
            } else {
                shared.insert(Arc::clone(&other));
            }
            if seen.insert(Arc::as_ptr(&other)) {
                others.push(other);
            }
        }
    }
    others
}

fn backups(backup: &Plan, labels: &LabelSet) -> Vec<Arc<str>> {
    let routes = backup.routes.matching(labels).into_iter();
    let integrations = routes.flat_map(|route| backup.integrations_of(route));
    Vec::from_iter(BTreeSet::from_iter(integrations.map(|id| Arc::clone(&id.receiver))))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::config::alertmanager::Outline;
    use crate::engine::{EntryDefinition, Pagers, PagingFlags, PlanDefinition};
    use crate::model::{NameValidation, Regex};

    /// The answer for a rule with this label `length` and this `for`, if every route pages.
    fn answer(length: &str, hold: Duration) -> RuleAnswer {
        let config = "{route: {receiver: a}, receivers: [{name: a, webhook_configs: [{}]}]}";
        let definition = PlanDefinition::from_outline(&Outline::parse(config).unwrap());
        let plans = [Arc::new(Plan::new(definition).unwrap())];
        let pagers = Pagers::Followed(Regex::matcher(".*").unwrap());
        let entries = [EntryDefinition::new([1; 16], &[], NameValidation::Utf8)];
        let flags = PagingFlags { pagers, ..PagingFlags::default() };
        let paging = Paging::with_plans(flags, &entries, &plans).unwrap();

        let rule = Rule { hold, ..Rule::for_test("QueueGrows", &[("length", length)]) };
        Router::new(&paging, None, Some(&plans[0])).answers(&[rule], None).remove(0)
    }

    #[test]
    fn a_value_in_a_label_has_no_backup_and_may_never_outlast_its_for() {
        for (length, minutes, outcome, backup) in [
            ("{{ $labels.size }}", 5, RuleOutcome::Pages, "If a page is missed, tocsin pages a."),
            ("{{ $value }}", 0, RuleOutcome::Pages, "It has no backup."),
            ("{{ $value }}", 5, RuleOutcome::MayPage, "It has no backup."),
        ] {
            let answer = answer(length, Duration::from_mins(minutes));
            assert_eq!(
                (answer.outcome, answer.sentences().pop().unwrap()),
                (outcome, backup.into())
            );
        }
    }
}
