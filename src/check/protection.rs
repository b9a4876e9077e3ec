//! What becomes of an alert if its pager breaks.
//!
//! The backup's own code answers that for concrete labels. A rule has only some of its alerts'
//! labels, so for a rule this also finds out whether the others could change the answer.

use std::collections::BTreeSet;

use super::routes::Class;
use crate::config::PrometheusConfig;
use crate::engine::{Pages, Paging, Plan, RULE_ENGINE_SILENT};
use crate::model::{LabelSet, Matchers};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Protection {
    /// It does not page, or a route of the backup opts out.
    Quiet,
    /// Whether it pages depends on a configuration that tocsin has not read.
    Unknown,
    /// It pages, and reaches an integration of the backup.
    Protected,
    /// As `Protected`, except when the backup's own time intervals mute it.
    Timed,
    /// It pages, and reaches no integration of the backup.
    Unprotected,
}

#[derive(Clone, Copy)]
pub(super) struct Judge<'a> {
    pub(super) paging: &'a Paging,
    pub(super) backup: &'a Plan,
}

impl Judge<'_> {
    pub(super) fn protection(self, labels: &LabelSet) -> Protection {
        match self.paging.of(labels) {
            Pages::No(_) => Protection::Quiet,
            Pages::InOutage if !self.paging.must_page(labels) => Protection::Unknown,
            _ => self.in_backup(labels),
        }
    }

    /// The protection of an alert that is known to page.
    pub(super) fn in_backup(self, labels: &LabelSet) -> Protection {
        let routes = self.backup.routes.matching(labels);
        let notifying: Vec<usize> =
            routes.iter().copied().filter(|it| self.notifies(*it)).collect();
        if notifying.iter().any(|route| !is_timed(self.backup, *route)) {
            return Protection::Protected;
        }
        if !notifying.is_empty() {
            return Protection::Timed;
        }
        let may_opt_out =
            !self.paging.must_page(labels) && labels.get("alertname") != Some(RULE_ENGINE_SILENT);
        if may_opt_out && routes.iter().all(|route| self.backup.discards(*route)) {
            Protection::Quiet
        } else {
            Protection::Unprotected
        }
    }

    /// Returns true if every alert of the rule has the `protection` of its `known` labels.
    pub(super) fn is_determined(
        self,
        known: &LabelSet,
        protection: Protection,
        spread: &Spread,
    ) -> bool {
        let Self { paging, backup } = self;
        if !paging.of(known).may_page() {
            return !spread.may_page;
        }
        let possible = Class::of(known).possible_routes(backup, &|route| self.notifies(route));
        let may_notify = possible.routes.iter().any(|route| self.notifies(*route));
        match protection {
            Protection::Unknown => false,
            Protection::Protected | Protection::Timed => {
                spread.always_pages && possible.miss.is_none()
            }
            Protection::Unprotected => spread.always_pages && !may_notify,
            Protection::Quiet => possible.routes.iter().all(|route| backup.discards(*route)),
        }
    }

    /// Returns true if this route of the backup leads to an integration.
    pub(super) fn notifies(self, route: usize) -> bool {
        self.backup.integrations_of(route).next().is_some()
    }
}

/// Returns true if the route has time intervals.
pub(super) fn is_timed(plan: &Plan, route: usize) -> bool {
    plan.routes.get(route).is_some_and(|route| {
        !(route.options.mute_time_intervals.is_empty()
            && route.options.active_time_intervals.is_empty())
    })
}

/// What the alerts of a rule have in common, whatever their unknown labels.
#[derive(Debug, Default)]
pub(super) struct Spread {
    pub(super) may_reach_pager: bool,
    pub(super) may_page: bool,
    pub(super) always_pages: bool,
    /// An entry's `alert_relabel_configs` read an unknown label, so any route is possible.
    pub(super) depends_on_relabeling: bool,
}

/// Examines many rules under one configuration.
pub(crate) struct RuleJudge<'a> {
    paging: &'a Paging,
    /// The labels that the entries' `alert_relabel_configs` read.
    entry_inputs: BTreeSet<&'a str>,
    /// Whether each route has a pager, by entry and plan. Finding out runs a regex.
    pagers: Vec<Vec<Vec<bool>>>,
}

impl<'a> RuleJudge<'a> {
    pub(crate) fn new(paging: &'a Paging, file: Option<&'a PrometheusConfig>) -> Self {
        let of_plan = |plan: &Plan| -> Vec<bool> {
            (0..plan.routes.iter().len()).map(|route| paging.has_pager(plan, route)).collect()
        };
        let mut pagers = Vec::new();
        for entry in paging.entries() {
            pagers.push(entry.plans().iter().map(|plan| of_plan(plan)).collect());
        }
        Self { paging, entry_inputs: entry_inputs(file), pagers }
    }

    pub(crate) fn always_pages(&self, known: &LabelSet) -> bool {
        self.spread(known).always_pages
    }

    pub(super) fn spread(&self, known: &LabelSet) -> Spread {
        if self.paging.is_exempt(known) {
            return Spread::default();
        }

        // An entry's relabeling reads a label whose value is unknown, so any route is possible.
        if self.entry_inputs.iter().any(|name| known.get(name).is_none()) {
            return Spread {
                may_reach_pager: true,
                may_page: true,
                always_pages: false,
                depends_on_relabeling: true,
            };
        }

        let mut spread = Spread::default();
        let paging = self.paging;
        let triggers = if paging.flags().pagers.are_followed() {
            &paging.flags().fallback_on[..]
        } else {
            &[]
        };

        for (entry, pagers) in paging.entries().iter().zip(&self.pagers) {
            let Some(received) = entry.receives(known) else { continue };
            let is_trigger = matches_any(triggers, known);
            let must_page = matches_any(&paging.flags().must_page, &received);
            spread.may_page |= is_trigger != Some(false) || must_page.is_none();
            spread.always_pages |= is_trigger == Some(true);
            if entry.plans().is_empty() {
                spread.may_reach_pager = true;
                spread.may_page = true;
                spread.always_pages |= must_page == Some(true);
            }

            for (plan, pagers) in entry.plans().iter().zip(pagers) {
                let pages = |route: usize| {
                    pagers[route]
                        || (must_page == Some(true) && !paging.is_discarded(plan, route, &received))
                };
                let possible = Class::of(&received).possible_routes(plan, &pages);
                spread.may_reach_pager |= possible.routes.iter().any(|route| pagers[*route]);
                spread.may_page |= possible.routes.iter().any(|route| pages(*route));
                spread.always_pages |= possible.miss.is_none();
            }
        }
        spread
    }
}

/// `None` if it depends on an unknown label.
fn matches_any(selectors: &[Matchers], known: &LabelSet) -> Option<bool> {
    let mut result = Some(false);
    for selector in selectors {
        match Class::of(known).matches(selector) {
            Some(true) => return Some(true),
            Some(false) => {}
            None => result = None,
        }
    }
    result
}

/// The labels that the `alert_relabel_configs` of the entries read and do not write first.
fn entry_inputs(file: Option<&PrometheusConfig>) -> BTreeSet<&str> {
    let mut inputs = BTreeSet::new();
    for entry in file.into_iter().flat_map(|file| &file.alerting.alertmanagers) {
        let mut written = BTreeSet::new();
        for rule in entry.alert_relabel_configs.configured().0 {
            let sources = rule.source_labels.iter().flatten().map(|name| name.as_str());
            inputs.extend(sources.filter(|name| !written.contains(name)));
            written.insert(rule.target_label.as_str());
        }
    }
    inputs
}
