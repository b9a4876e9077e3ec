//! The Pagers link: which of the Alertmanagers' integrations tocsin watches, and whether the flag
//! that names them has gone stale.

use std::collections::BTreeSet;

use super::verdict::{Finding, Risk, list};
use crate::config::{PagerList, Purpose};
use crate::engine::Paging;
use crate::model::IntegrationId;

/// A receiver's name and a type of integration.
type Pair<'a> = (&'a str, &'a str);

/// The integrations that the Alertmanagers' routes name.
pub(crate) struct Watched<'a> {
    paging: &'a Paging,
    watched: Vec<Pair<'a>>,
    unwatched: Vec<Pair<'a>>,
    /// The items of `--delivery.pagers` that match none of them, unless the whole flag fails.
    pub(super) unmatched_items: Vec<String>,
}

impl<'a> Watched<'a> {
    pub(crate) fn new(paging: &'a Paging, flag: Option<&PagerList>) -> Self {
        let mut routed = BTreeSet::new();
        for plan in paging.plans() {
            let ids = (0..plan.routes.iter().len()).flat_map(|route| plan.integrations_of(route));
            routed.extend(ids.map(|id| (&*id.receiver, &*id.kind)));
        }
        let is_watched =
            |(receiver, kind): &Pair<'_>| paging.flags().pagers.contains(receiver, kind);
        let (watched, unwatched): (Vec<_>, Vec<_>) = routed.into_iter().partition(is_watched);
        let unmatched_items = match flag {
            Some(flag) if paging.is_understood() && !paging.lacks_pager_route() => {
                flag.unmatched(&watched)
            }
            _ => Vec::new(),
        };
        Self { paging, watched, unwatched, unmatched_items }
    }

    /// An item of the flag may name only one of these integrations of the local routes.
    pub(super) fn beside_local<'b>(
        mut self,
        flag: Option<&PagerList>,
        local: impl Iterator<Item = &'b IntegrationId>,
    ) -> Self {
        let pairs = Vec::from_iter(local.map(|id| (&*id.receiver, &*id.kind)));
        let unmatched = flag.map(|flag| flag.unmatched(&pairs)).unwrap_or_default();
        self.unmatched_items.retain(|item| unmatched.contains(item));
        self
    }

    /// Returns true if no route has an integration.
    pub(crate) fn is_empty(&self) -> bool {
        self.watched.is_empty() && self.unwatched.is_empty()
    }

    pub(crate) fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        if self.paging.flags().pagers.are_followed() {
            if self.paging.matches_nothing() {
                let message =
                    "--delivery.pagers matches no integration of the Alertmanagers".to_owned();
                return vec![Finding::failed(message, &self.choices())];
            }
            if self.paging.lacks_pager_route() {
                let message = "no route of the Alertmanagers leads to one of --delivery.pagers";
                let fix = format!("Restore the route, or correct the flag. {}", self.choices());
                return vec![Finding::failed(message, &fix).risking(Risk::StalePagers)];
            }
            let stale = self.stale().map(|message| Finding::warning(message, &self.choices()));
            findings.extend(stale.map(|it| it.risking(Risk::StalePagers)));
            findings
                .extend(self.unmentioned_services().map(|it| it.risking(Risk::UnwatchedService)));
        }
        let mut parts = Vec::new();
        for (verb, pairs) in [("watching", &self.watched), ("not watching", &self.unwatched)] {
            if !pairs.is_empty() {
                parts.push(format!("{verb} {}", names(pairs)));
            }
        }
        if !parts.is_empty() {
            findings.push(Finding::ok(parts.join("; ")));
        }
        findings
    }

    /// Names the items that match nothing.
    pub(super) fn stale(&self) -> Option<String> {
        let verb = match self.unmatched_items.len() {
            0 => return None,
            1 => "matches",
            _ => "match",
        };
        let items = list(self.unmatched_items.clone());
        Some(format!("{items} in --delivery.pagers {verb} no routed integration"))
    }

    /// What the flag could name.
    fn choices(&self) -> String {
        let pairs = self.unwatched.iter().chain(&self.watched);
        if self.is_empty() {
            "No route has an integration. Give a receiver a pager.".to_owned()
        } else {
            let items = pairs.map(|(receiver, kind)| PagerList::item_for(receiver, kind));
            format!("Name a type or a pair among these: {}.", list(items))
        }
    }

    /// A flag that names only some receivers of a type leaves the others out on purpose.
    fn unmentioned_services(&self) -> Option<Finding> {
        let mut services = self.unwatched.clone();
        services.retain(|(_, kind)| {
            Purpose::of(kind) == Purpose::OnCall
                && self.watched.iter().all(|(_, other)| other != kind)
        });
        if services.is_empty() {
            return None;
        }
        let kinds = BTreeSet::from_iter(services.iter().map(|(_, kind)| (*kind).to_owned()));
        Some(Finding::warning(
            format!("tocsin would not notice a missed page to {}", names(&services)),
            &format!("Add {} to --delivery.pagers.", list(kinds)),
        ))
    }
}

fn names(pairs: &[Pair<'_>]) -> String {
    list(pairs.iter().map(|(receiver, kind)| format!("{receiver} ({kind})")))
}
