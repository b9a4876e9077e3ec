//! One Alertmanager configuration, prepared for routing many rules.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::answer::Receiver;
use super::typos::Vocabulary;
use crate::check::routes::{Class, cases};
use crate::engine::Plan;
use crate::model::{LabelSet, Matcher, Matchers};

/// The search for unreachable routes is quadratic, so a larger tree is assumed to have none.
const MAX_SEARCHED_ROUTES: usize = 2_000;

pub(super) struct Tree<'a> {
    pub(super) plan: &'a Plan,
    /// By route.
    pub(super) receivers: Vec<Arc<Receiver>>,
    pub(super) vocabulary: Vocabulary<'a>,
    unreachable: OnceCell<BTreeSet<usize>>,
}

impl<'a> Tree<'a> {
    pub(super) fn new(plan: &'a Plan) -> Self {
        let mut receivers = Vec::new();
        for (index, route) in plan.routes.iter().enumerate() {
            receivers.push(Arc::new(Receiver {
                name: Arc::clone(&route.options.receiver),
                integrations: plan.integrations_of(index).map(|id| id.kind.to_string()).collect(),
            }));
        }
        Self { plan, receivers, vocabulary: Vocabulary::new(plan), unreachable: OnceCell::new() }
    }

    /// The routes at which no alert can end.
    fn unreachable(&self) -> &BTreeSet<usize> {
        self.unreachable.get_or_init(|| {
            let routes = 0..self.receivers.len();
            if routes.len() > MAX_SEARCHED_ROUTES {
                return BTreeSet::new();
            }
            routes.filter(|route| !ends_of_alerts_for(self.plan, *route).contains(route)).collect()
        })
    }

    /// The routes at which an alert with at least the `known` labels may end.
    pub(super) fn possible_routes(&self, known: &LabelSet) -> impl Iterator<Item = usize> {
        let routes = Class::of(known).possible_routes(self.plan, &|_| true).routes;
        routes.into_iter().filter(|route| !self.unreachable().contains(route))
    }

    /// The routes whose receiver gets none of the alerts that they are written for, each with the
    /// route that takes them.
    pub(super) fn shadowed_routes(&self) -> Vec<(usize, usize)> {
        let mut shadowed = Vec::new();
        for &route in self.unreachable() {
            let receiver = &self.receivers[route];
            let ends = ends_of_alerts_for(self.plan, route);
            if receiver.notifies() && ends.iter().all(|end| self.receivers[*end] != *receiver) {
                shadowed.extend(shadowing_route(self.plan, route).map(|earlier| (route, earlier)));
            }
        }
        shadowed
    }

    /// The matchers on the way to `route` that the `known` labels do not decide.
    pub(super) fn open_matchers(&self, route: usize, known: &LabelSet) -> Vec<&'a Matcher> {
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
        ends.extend(
            Class { known, assumed: path.as_slice() }.possible_routes(plan, &|_| true).routes,
        );
    }
    ends
}

/// An earlier sibling of `route`, or of an ancestor, at which all the alerts for `route` stop.
fn shadowing_route(plan: &Plan, mut route: usize) -> Option<usize> {
    let path: Matchers = plan.matchers_to(route).cloned().collect();
    let cases = cases(&path);
    let stops_all = |sibling: &usize| {
        let Some(sibling) = plan.routes.get(*sibling) else { return false };
        let mut classes = cases.iter().map(|known| Class { known, assumed: path.as_slice() });
        !sibling.continues && classes.all(|class| class.matches(&sibling.matchers) == Some(true))
    };
    let mut outermost = None;
    while route != 0 {
        let parent = plan.definition().routes.get(route)?.parent;
        let siblings = plan.routes.get(parent)?.children.iter().copied();
        outermost = siblings.take_while(|sibling| *sibling != route).find(stops_all).or(outermost);
        route = parent;
    }
    outermost
}

fn all_of(mut matchers: Vec<&Matcher>) -> String {
    matchers.sort();
    matchers.dedup();
    Vec::from_iter(matchers.into_iter().map(ToString::to_string)).join(" and ")
}
