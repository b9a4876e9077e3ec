//! Where an alert should page and after what wait, as the facts of its outcome record it.
//!
//! An alert that reaches no integration may be discarded on purpose, or may have fallen through to
//! an empty default receiver. Only the second is a missed page. It counts as an accident unless
//! every matching route discards it deliberately, or it is *quiet* by convention, as with
//! `severity="info"`.
//!
//! A *pager* is an integration that wakes a person. A firing's *facts* are what is recorded of its
//! routes and deliveries. Its *outcome*, such as Paged or Missed, is judged from them.

use std::sync::Arc;
use std::time::Duration;

use super::mutes::muting_interval;
use super::paging::{NoPage, Pages, Paging, routes};
use crate::engine::routing::plan::Plan;
use crate::model::{ConfirmationSubject, FiringFacts, LabelSet, PageRoute, PagerFacts, Timestamp};

/// By convention, no one expects a notification of these.
const QUIET_SEVERITIES: [&str; 3] = ["info", "none", "debug"];
const QUIET_NAME: &str = "InfoInhibitor";

impl Paging {
    /// The facts of a firing that begins under this configuration.
    #[must_use]
    pub fn facts(&self, labels: &LabelSet) -> FiringFacts {
        let receivers = || Arc::from(Vec::from_iter(self.receivers(labels)).join(", "));
        let (route, pagers) = match self.of(labels) {
            Pages::Routed => (PageRoute::Pagers, self.pagers_of(labels)),
            Pages::Misrouted => (
                PageRoute::Misrouted(receivers()),
                self.unnamed(ConfirmationSubject::Pager, labels),
            ),
            Pages::InOutage => {
                (PageRoute::Unknown, self.unnamed(ConfirmationSubject::Alert, labels))
            }
            Pages::No(NoPage::Exempt) => (PageRoute::Exempt, Vec::new()),
            Pages::No(NoPage::Dropped) => (PageRoute::Dropped, Vec::new()),
            Pages::No(_) if !self.is_understood() => (PageRoute::Unknown, Vec::new()),
            Pages::No(_) if self.reaches_no_one(labels) => {
                (PageRoute::NoOne(receivers()), Vec::new())
            }
            Pages::No(_) => (PageRoute::NoPager(receivers()), Vec::new()),
        };
        FiringFacts { route, pagers, ..FiringFacts::default() }
    }

    /// A time interval that applies `at` this time, if every route of the alert to `pager` has one.
    pub(crate) fn time_mute(
        &self,
        labels: &LabelSet,
        pager: &ConfirmationSubject,
        at: Timestamp,
    ) -> Option<Arc<str>> {
        let (pager, mut found) = (pager.integration()?, None);
        if self.plans().all(|plan| plan.definition().time_intervals.is_empty()) {
            return None;
        }
        for (entry, received) in self.receiving(labels) {
            for (plan, route) in routes(entry.plans(), &received) {
                if plan.integrations_of(route).any(|id| id == pager) {
                    found = Some(muting_interval(plan, route, at)?);
                }
            }
        }
        found
    }

    /// Returns true if an alert with these labels need not reach any integration.
    pub(crate) fn is_quiet(&self, labels: &LabelSet) -> bool {
        let severity = labels.get("severity").unwrap_or_default();
        let is_quiet = labels.get("alertname") == Some(QUIET_NAME)
            || QUIET_SEVERITIES.iter().any(|quiet| quiet.eq_ignore_ascii_case(severity));
        self.is_exempt(labels) || (is_quiet && !self.must_page(labels))
    }

    /// Returns true if the alert reaches no integration by accident.
    fn reaches_no_one(&self, labels: &LabelSet) -> bool {
        let receiving = self.receiving(labels);
        let all = || receiving.iter().flat_map(|(entry, received)| routes(entry.plans(), received));
        all().all(|(plan, route)| plan.integrations_of(route).next().is_none())
            && !all().all(|(plan, route)| plan.may_discard(route))
            && !self.is_quiet(labels)
    }

    /// The alert's pagers, each with the timers of the fastest route to it.
    fn pagers_of(&self, labels: &LabelSet) -> Vec<PagerFacts> {
        let mut pagers = Vec::new();
        for (entry, received) in self.receiving(labels) {
            for (plan, route) in routes(entry.plans(), &received) {
                let (wait, interval) = timers(plan, route);
                for id in plan.integrations_of(route).filter(|id| self.is_pager(id)) {
                    pagers.push(PagerFacts::new(
                        ConfirmationSubject::Integration(id.clone()),
                        wait,
                        interval,
                    ));
                }
            }
        }

        // The faster route sorts first.
        pagers.sort();
        pagers.dedup_by(|slower, faster| slower.pager == faster.pager);
        pagers
    }

    /// A placeholder for the pager of an alert that has no known route to one.
    fn unnamed(&self, pager: ConfirmationSubject, labels: &LabelSet) -> Vec<PagerFacts> {
        let receiving = self.receiving(labels);
        let all = receiving.iter().flat_map(|(entry, received)| routes(entry.plans(), received));
        let (wait, interval) =
            all.map(|(plan, route)| timers(plan, route)).min().unwrap_or_default();
        vec![PagerFacts::new(pager, wait, interval)]
    }
}

fn timers(plan: &Plan, route: usize) -> (Duration, Duration) {
    plan.routes
        .get(route)
        .map(|it| (it.options.group_wait, it.options.group_interval))
        .unwrap_or_default()
}
