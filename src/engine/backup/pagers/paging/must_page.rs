//! Which alerts must page, whatever Alertmanager's routes say.
//!
//! A typo in a route can send a critical alert to chat. Alertmanager then works as configured, and
//! no delivery fails. Only the user knows that this is a mistake, and says so with
//! `--delivery.must-page`, such as `severity=critical`. An alert that must page and reaches no
//! pager is *misrouted*.
//!
//! A route can still discard such an alert on purpose, if it is narrower than the flag. A route for
//! `severity=critical, env=test` is deliberate. One for all of `severity=critical` is the mistake
//! that the flag should catch.
//!
//! A *pager* is an integration that wakes a person. An *entry* is one item of
//! `alerting.alertmanagers`, with the Alertmanagers that it discovers.

use std::sync::Arc;

use super::{PROTECTION_LOST, Paging, routes};
use crate::engine::routing::plan::Plan;
use crate::engine::store::rule_engines::RULE_ENGINE_SILENT;
use crate::model::{LabelSet, MatchType, Matcher, Matchers};

impl Paging {
    /// Returns true if `--delivery.must-page` matches the alert, before or after an entry's relabeling.
    #[must_use]
    pub fn must_page(&self, labels: &LabelSet) -> bool {
        let matches = |labels: &LabelSet| self.selectors(labels).next().is_some();
        matches(labels) || self.receiving(labels).iter().any(|(_, received)| matches(received))
    }

    /// Returns true if the alert must page even if an entry with these `plans` routes it to no
    /// pager. The entry has `received` the alert's `labels` after its relabeling.
    pub(crate) fn is_required(
        &self,
        plans: &[Arc<Plan>],
        labels: &LabelSet,
        received: &LabelSet,
    ) -> bool {
        let is_trigger = self.flags.pagers.are_followed()
            && self.flags.fallback_on.iter().any(|trigger| trigger.matches(labels));
        if is_trigger {
            return true;
        }

        if self.is_own_required(labels)
            && !routes(plans, received).any(|(plan, route)| discards_by_name(plan, route))
        {
            return true;
        }

        let is_selected = self.selectors(received).next().is_some();
        let is_wanted = |(plan, route)| !self.is_discarded(plan, route, received);
        is_selected && (plans.is_empty() || routes(plans, received).any(is_wanted))
    }

    /// Returns true for an alert of tocsin's own that must page. Few configurations have a route for
    /// these.
    fn is_own_required(&self, labels: &LabelSet) -> bool {
        let name = labels.get("alertname").unwrap_or_default();
        let is_urgent =
            name == RULE_ENGINE_SILENT || (name == PROTECTION_LOST && self.lacks_pager_route);
        is_urgent && (self.flags.pagers.are_followed() || !self.flags.must_page.is_empty())
    }

    /// The `--delivery.must-page` selectors that match.
    fn selectors<'a>(&'a self, labels: &'a LabelSet) -> impl Iterator<Item = &'a Matchers> {
        self.flags.must_page.iter().filter(|selector| selector.matches(labels))
    }

    /// Returns true if the route discards an alert deliberately, and is narrower than each
    /// `--delivery.must-page` that matches.
    #[must_use]
    pub fn is_discarded(&self, plan: &Plan, route: usize, received: &LabelSet) -> bool {
        let is_narrower = |selector: &Matchers| {
            plan.matchers_to(route).any(|matcher| !implies(selector, matcher))
        };
        plan.discards(route) && self.selectors(received).all(is_narrower)
    }
}

/// Returns true if every alert that `selector` matches is known to satisfy `matcher`.
fn implies(selector: &Matchers, matcher: &Matcher) -> bool {
    selector.iter().any(|own| {
        let fixes_value = own.kind() == MatchType::Equal && own.name() == matcher.name();
        own == matcher || (fixes_value && matcher.matches_value(own.value()))
    })
}

fn discards_by_name(plan: &Plan, route: usize) -> bool {
    let is_by_name =
        |matcher: &Matcher| matcher.name() == "alertname" && matcher.kind().is_positive();
    plan.discards(route) && plan.matchers_to(route).any(is_by_name)
}
