//! Which integrations are pagers, and which alerts must reach one and do not.

use std::sync::Arc;

use crate::engine::routing::alertmanager_entry::AlertmanagerEntry;
use crate::engine::routing::plan::Plan;
use crate::model::{LabelSet, Matchers, Regex};

/// An Alertmanager's push URL, and why it gives no evidence.
pub(super) type Failure = (Arc<str>, Arc<str>);

/// What is known in a round about where one entry sends alerts.
#[derive(Debug)]
pub(super) struct Routing {
    pub(super) rules: Arc<AlertmanagerEntry>,
    /// As last read.
    pub(super) plans: Vec<Arc<Plan>>,
    /// Set if none of its Alertmanagers can be read.
    pub(super) failure: Option<Failure>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Pagers<'a> {
    /// `--delivery.confirm-only`
    pub(super) only: Option<&'a Regex>,
    /// `--delivery.must-page`
    pub(super) must_page: &'a [Matchers],
    pub(super) entries: &'a [Routing],
}

impl Pagers<'_> {
    /// Returns true if an entry with these `plans` misroutes an alert. It `receives` other labels
    /// than the `stored` ones if it relabels.
    pub(super) fn is_misrouted(
        &self,
        plans: &[Arc<Plan>],
        receives: &LabelSet,
        stored: &LabelSet,
    ) -> bool {
        let pages = |entry: &Routing| {
            entry.rules.relabel(stored).is_some_and(|labels| {
                any_route(&entry.plans, &labels, |plan, route| plan.has_pager(route, self.only))
            })
        };
        self.must_page.iter().any(|matchers| matchers.matches(receives))
            && any_route(plans, receives, |plan, route| !plan.discards(route))
            && !self.entries.iter().any(pages)
    }

    /// An entry that receives the alert and cannot be read. It may have a route to a pager.
    pub(super) fn unknown_entry(&self, stored: &LabelSet) -> Option<&Failure> {
        let mut entries = self.entries.iter();
        entries.find_map(|entry| entry.failure.as_ref().filter(|_| !entry.rules.drops(stored)))
    }
}

impl Plan {
    /// Returns true if the route's receiver has an integration that `only` matches.
    #[must_use]
    pub fn has_pager(&self, route: usize, only: Option<&Regex>) -> bool {
        let receiver = self.routes.get(route).and_then(|it| self.receiver(&it.options.receiver));
        let mut integrations = receiver.into_iter().flat_map(|receiver| &receiver.integrations);
        integrations.any(|(id, _)| is_pager(only, &id.receiver, &id.kind))
    }

    /// Returns true if the route discards alerts deliberately: it has matchers and no child routes,
    /// and itself names a receiver without integrations.
    #[must_use]
    pub fn discards(&self, route: usize) -> bool {
        let Some(definition) = self.definition().routes.get(route) else { return false };
        let receiver = definition.receiver.as_ref().and_then(|name| self.receiver(name));
        !definition.matchers.is_empty()
            && self.routes.get(route).is_some_and(|route| route.children.is_empty())
            && receiver.is_some_and(|receiver| receiver.integrations.is_empty())
    }
}

pub(super) fn is_pager(only: Option<&Regex>, receiver: &str, kind: &str) -> bool {
    only.is_none_or(|only| only.is_match(&format!("{receiver}/{kind}")))
}

/// Returns true if the Alertmanagers have integrations, and `only` matches none of them.
pub(super) fn excludes_all(only: Option<&Regex>, entries: &[Routing]) -> bool {
    let plans = entries.iter().flat_map(|entry| &entry.plans);
    let receivers = plans.flat_map(|plan| &plan.definition().receivers);
    let mut are_pagers = receivers
        .flat_map(|to| to.integrations.iter().map(|it| is_pager(only, &to.name, &it.kind)))
        .peekable();
    are_pagers.peek().is_some() && !are_pagers.any(|is_pager| is_pager)
}

fn any_route(plans: &[Arc<Plan>], labels: &LabelSet, test: impl Fn(&Plan, usize) -> bool) -> bool {
    plans.iter().any(|plan| plan.routes.matching(labels).into_iter().any(|route| test(plan, route)))
}
