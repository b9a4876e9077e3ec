//! Where one set of labels ends in one Alertmanager configuration, and why that may be a mistake.

use std::collections::BTreeSet;

use super::tree::Tree;
use super::typos::Typo;
use crate::daemon::protection::check::routes::describe;
use crate::daemon::protection::check::verdict::list;
use crate::model::{LabelSet, quote};

const URGENT_SEVERITIES: [&str; 2] = ["critical", "page"];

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
        self.taken.iter().all(|route| self.tree.plan.discards(*route))
    }

    /// The misspellings without which the labels would reach a further receiver.
    fn typos(&self) -> impl Iterator<Item = Typo> {
        let Tree { plan, receivers, vocabulary, .. } = self.tree;
        let is_further = move |route: usize| {
            receivers[route].notifies()
                && self.taken.iter().all(|taken| receivers[*taken] != receivers[route])
        };
        let typos = vocabulary.typos(&self.labels);
        typos.filter(move |typo| plan.routes.matching(&typo.corrected).into_iter().any(is_further))
    }

    /// The values of other labels, such as the teams `db` and `dba`, are too often alike on purpose.
    pub(super) fn misspelled_severity(&self) -> Option<String> {
        self.typos().find(|typo| typo.label == "severity").map(|typo| typo.sentence)
    }

    /// Names a route that discards an urgent alert for nothing but its severity.
    pub(super) fn discarded_severity(&self) -> Option<String> {
        let severity = self.labels.get("severity").filter(|it| URGENT_SEVERITIES.contains(it))?;
        let plan = self.tree.plan;
        let is_by_severity =
            |route: &&usize| plan.matchers_to(**route).all(|matcher| matcher.name() == "severity");
        let route = describe(plan, *self.taken.iter().find(is_by_severity)?);
        Some(format!("The {route} discards every {severity} alert that reaches it."))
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
        if !needed.is_empty() {
            let needed = list(needed.into_iter().map(str::to_owned));
            return format!("The routes need a label from a series or a template: {needed}.");
        }
        let end = self.taken.iter().copied().find(|route| !plan.discards(*route)).unwrap_or(0);
        let (route, receiver) = (describe(plan, end), quote(&*receivers[end].name));
        let empty = format!("receiver {receiver} of the {route} has no integrations.");
        match self.labels.iter().find(|(name, value)| vocabulary.lacks(name, value)) {
            Some((name, value)) if end == 0 => {
                format!("{name}={} matches no route, and the {empty}", quote(value))
            }
            _ => format!("The {empty}"),
        }
    }
}
