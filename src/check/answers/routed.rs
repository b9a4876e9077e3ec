//! Where one set of labels ends in one Alertmanager configuration, and why that may be a mistake.

use std::collections::BTreeSet;

use super::tree::Tree;
use super::typos::Typo;
use crate::check::routes::describe;
use crate::check::verdict::list;
use crate::model::{LabelSet, quote};

pub(crate) const URGENT_SEVERITIES: [&str; 2] = ["critical", "page"];

pub(super) struct Routed<'a> {
    pub(super) tree: &'a Tree<'a>,
    /// The known labels, as the Alertmanager receives them.
    pub(super) labels: LabelSet,
    /// The routes that they match.
    pub(super) taken: Vec<usize>,
    /// The routes that further labels could lead to.
    pub(super) possible: Vec<usize>,
}

impl Routed<'_> {
    pub(super) fn notifies(&self) -> bool {
        self.taken.iter().any(|route| self.tree.receivers[*route].notifies())
    }

    pub(super) fn may_notify(&self) -> bool {
        self.possible.iter().any(|route| self.tree.receivers[*route].notifies())
    }

    pub(super) fn is_discarded(&self) -> bool {
        self.may_be_discarded() && self.taken.iter().all(|route| self.tree.plan.discards(*route))
    }

    pub(super) fn may_be_discarded(&self) -> bool {
        self.taken.iter().all(|route| self.tree.plan.may_discard(*route))
    }

    /// The misspellings without which the labels could reach a further receiver.
    fn typos(&self) -> impl Iterator<Item = Typo> {
        let Tree { plan, receivers, vocabulary, .. } = self.tree;
        let is_further = move |route: usize| {
            receivers[route].notifies()
                && self.taken.iter().all(|taken| receivers[*taken] != receivers[route])
        };
        let typos = vocabulary.typos(&self.labels);
        typos.filter(move |typo| {
            let mut possible = self.tree.possible_routes(&typo.corrected);
            plan.routes.matching(&typo.corrected).into_iter().any(is_further)
                || possible.any(|route| is_further(route) && !self.possible.contains(&route))
        })
    }

    /// The values of other labels, such as the teams `db` and `dba`, are too often alike on purpose.
    pub(super) fn misspelled_severity(&self) -> Option<String> {
        self.typos().find(|typo| typo.label == "severity").map(|typo| typo.sentence)
    }

    /// Names a route that discards an alert that must page, or that asks for an urgent severity and
    /// then discards it. A route that names the alert is believed.
    pub(super) fn suspicious_discard(&self, must_page: bool) -> Option<String> {
        let plan = self.tree.plan;
        let reads = |route: usize, name: &str| plan.matchers_to(route).any(|it| it.name() == name);
        let is_urgent =
            self.labels.get("severity").is_some_and(|it| URGENT_SEVERITIES.contains(&it));
        let route = self.taken.iter().copied().find(|route| {
            (must_page || (is_urgent && reads(*route, "severity"))) && !reads(*route, "alertname")
        })?;
        Some(format!("The {}.", self.empty_receiver(route)))
    }

    fn empty_receiver(&self, route: usize) -> String {
        let receiver = quote(&*self.tree.receivers[route].name);
        format!(
            "receiver {receiver} of the {} has no integrations",
            describe(self.tree.plan, route)
        )
    }

    /// Why the known labels reach no integration.
    pub(super) fn dead_end(&self) -> String {
        if let Some(typo) = self.typos().next() {
            return typo.sentence;
        }
        let Tree { plan, receivers, vocabulary, .. } = self.tree;
        let notifying = self.possible.iter().filter(|route| receivers[**route].notifies());
        let open = notifying.flat_map(|route| self.tree.open_matchers(*route, &self.labels));
        let needed = BTreeSet::from_iter(open.map(|matcher| matcher.name()));
        let end = self.taken.iter().copied().find(|route| !plan.discards(*route));
        let end = end.or_else(|| self.taken.first().copied()).unwrap_or(0);
        let empty = self.empty_receiver(end);
        if !needed.is_empty() {
            let needed = list(needed.into_iter().map(str::to_owned));
            return format!(
                "The {empty}, and other routes depend on labels of the series: {needed}."
            );
        }
        match self.labels.iter().find(|(name, value)| vocabulary.lacks(name, value)) {
            Some((name, value)) if end == 0 => {
                format!("{name}={} matches no route, and the {empty}.", quote(value))
            }
            _ => format!("The {empty}."),
        }
    }
}
