//! One Alertmanager configuration, prepared for routing many rules.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::answer::Receiver;
use super::typos::Vocabulary;
use crate::daemon::protection::check::routes::{Class, cases};
use crate::engine::Plan;
use crate::model::{LabelSet, Matcher, Matchers};

/// The search for unreachable routes is quadratic, so a larger tree is assumed to have none.
const MAX_SEARCHED_ROUTES: usize = 2_000;

pub(super) struct Tree<'a> {
    pub(super) plan: &'a Plan,
    /// By route.
    pub(super) receivers: Vec<Arc<Receiver>>,
    pub(super) vocabulary: Vocabulary<'a>,
    /// The routes at which no alert can end.
    unreachable: BTreeSet<usize>,
}

impl<'a> Tree<'a> {
    pub(super) fn new(plan: &'a Plan) -> Self {
        let is_searched = plan.routes.iter().len() <= MAX_SEARCHED_ROUTES;
        let mut receivers = Vec::new();
        let mut unreachable = BTreeSet::new();
        for (index, route) in plan.routes.iter().enumerate() {
            receivers.push(Arc::new(Receiver {
                name: Arc::clone(&route.options.receiver),
                integrations: plan.integrations_of(index).map(|id| id.kind.to_string()).collect(),
            }));
            if is_searched && !ends_of_alerts_for(plan, index).contains(&index) {
                unreachable.insert(index);
            }
        }
        Self { plan, receivers, vocabulary: Vocabulary::new(plan), unreachable }
    }

    /// The routes at which an alert with at least the `known` labels may end.
    pub(super) fn possible_routes(&self, known: &LabelSet) -> impl Iterator<Item = usize> {
        let routes = Class::of(known).reach(self.plan, &|_| true).routes;
        routes.into_iter().filter(|route| !self.unreachable.contains(route))
    }

    /// The routes whose receiver gets none of the alerts that they are written for.
    pub(super) fn shadowed_routes(&self) -> impl Iterator<Item = usize> {
        self.unreachable.iter().copied().filter(|index| {
            let receiver = &self.receivers[*index];
            let is_leaf = self.plan.routes.get(*index).is_some_and(|it| it.children.is_empty());
            let ends = ends_of_alerts_for(self.plan, *index);
            is_leaf
                && receiver.notifies()
                && ends.iter().all(|end| self.receivers[*end] != *receiver)
        })
    }

    /// The matchers on the way to `route` that the `known` labels do not decide.
    pub(super) fn open_matchers(&self, route: usize, known: &LabelSet) -> BTreeSet<&'a Matcher> {
        self.plan.matchers_to(route).filter(|it| known.get(it.name()).is_none()).collect()
    }

    /// When an alert ends at `route`, given that the `known` labels alone end at the `taken` ones.
    pub(super) fn condition(&self, route: usize, taken: &[usize], known: &LabelSet) -> String {
        let own = self.open_matchers(route, known);
        if own.iter().any(|matcher| !matcher.matches_value("")) {
            return format!("if {}", all_of(own));
        }
        // The known labels match this route too. A route such as `team!="db"` comes first.
        let earlier = taken.iter().flat_map(|route| self.open_matchers(*route, known));
        let earlier = all_of(earlier.filter(|matcher| !own.contains(matcher)).collect());
        match (own.is_empty(), earlier.is_empty()) {
            (true, true) => "if no earlier route matches".to_owned(),
            (true, false) => format!("unless {earlier}"),
            (false, true) => format!("if {}", all_of(own)),
            (false, false) => format!("if {}, unless {earlier}", all_of(own)),
        }
    }
}

/// Where the alerts that satisfy all matchers on the way to `route` may end.
fn ends_of_alerts_for(plan: &Plan, route: usize) -> BTreeSet<usize> {
    let path: Matchers = plan.matchers_to(route).cloned().collect();
    let mut ends = BTreeSet::new();
    for known in &cases(&path) {
        ends.extend(Class { known, assumed: path.as_slice() }.reach(plan, &|_| true).routes);
    }
    ends
}

fn all_of(matchers: BTreeSet<&Matcher>) -> String {
    Vec::from_iter(matchers.into_iter().map(ToString::to_string)).join(" and ")
}
