//! Decides whether an alert *pages*, which means that the backup must get it if Alertmanager does
//! not deliver it.
//!
//! Without this decision, an outage would wake someone for every warning. tocsin routes the alert
//! through its copy of Alertmanager's configuration, and looks for a *pager*: an integration that
//! `--delivery.pagers` names. The first row that applies wins:
//!
//! | The alert | Result |
//! |---|---|
//! | Is a dead man's switch such as `Watchdog`, or another exempt alert | `No` |
//! | Has a route to a pager at any entry of `alerting.alertmanagers` | `Routed` |
//! | Is dropped by the relabeling of every entry, unless no entry sends its tenant | `No` |
//! | Must page, as by `--delivery.must-page`, and its routes and the pagers are known | `Misrouted` |
//! | Has routes that tocsin does not know, or no integration is a pager | `InOutage` |
//! | Is any other alert | `No` |
//!
//! `InOutage` errs toward a page, because a lost page is worse than a needless one. If
//! `--delivery.must-page` is set, it applies only to the alerts that must page.

mod must_page;

use std::collections::BTreeSet;
use std::sync::Arc;

use super::copies::{ConfigCopy, Copies};
use super::flags::PagingFlags;
use crate::engine::routing::alertmanager_entry::{AlertmanagerEntry, EntryDefinition};
use crate::engine::routing::plan::Plan;
use crate::model::{IntegrationId, LabelSet, PagesMissed, RelabelError};

/// tocsin's warning about a failing check.
pub const PROTECTION_LOST: &str = "ProtectionLost";

/// Whether an alert pages, and why.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pages {
    /// An entry that receives it routes it to a pager.
    Routed,
    /// It must page, and no entry routes it to a pager.
    Misrouted,
    /// tocsin cannot tell: a configuration is unknown, or the flag matches no integration. The
    /// alert pages in an outage, and is never overdue.
    InOutage,
    No(NoPage),
}

/// Why an alert does not page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoPage {
    /// It is a dead man's switch, `ProtectionLost` or `PagesMissed`.
    Exempt,
    /// The relabeling of every entry drops it.
    Dropped,
    /// It reaches only routes that discard it deliberately.
    Discarded,
    /// It reaches only receivers without a pager. [`Paging::receivers`] names them.
    NoPager,
}

impl Pages {
    /// Returns true unless the alert is known not to page.
    #[must_use]
    pub fn may_page(self) -> bool {
        !matches!(self, Self::No(_))
    }
}

/// An entry of `alertmanagers`, with its configuration.
#[derive(Debug, Clone)]
pub struct PagingEntry {
    pub(crate) rules: AlertmanagerEntry,
    pub(in crate::engine) copy: ConfigCopy,
}

impl PagingEntry {
    /// The labels that its Alertmanagers receive, unless its relabeling drops the alert.
    #[must_use]
    pub fn receives(&self, labels: &LabelSet) -> Option<LabelSet> {
        // It goes only to the backup.
        if PagesMissed::of(labels).is_some() {
            return None;
        }
        if self.rules.has_rules() { self.rules.relabel(labels) } else { Some(labels.clone()) }
    }

    /// The last configurations that were understood. They differ during a rollout.
    #[must_use]
    pub fn plans(&self) -> &[Arc<Plan>] {
        &self.copy.plans
    }

    /// Returns false if no configuration was read, or the latest one was not understood.
    #[must_use]
    pub fn is_understood(&self) -> bool {
        self.copy.is_current
    }
}

/// What pages. All `labels` are those that tocsin stores, before an entry's relabeling.
#[derive(Debug, Clone, Default)]
pub struct Paging {
    flags: PagingFlags,
    entries: Vec<PagingEntry>,
    /// Whether the flag that names the pagers matches none of the integrations.
    matches_nothing: bool,
    /// With `--delivery.pagers`: whether all configurations are known, and none of their routes
    /// leads to a pager.
    lacks_pager_route: bool,
    /// Whether an alert can be misrouted. False until the flag has matched an integration, because
    /// a typo in it would make every alert that must page look misrouted.
    finds_misrouted: bool,
}

impl Paging {
    /// What pages at the `configured` entries of `alertmanagers`, by the `copies` of their
    /// configurations.
    pub(crate) fn new(
        flags: PagingFlags,
        configured: &[AlertmanagerEntry],
        copies: &Copies,
    ) -> Self {
        let entries = configured
            .iter()
            .map(|rules| PagingEntry { rules: rules.clone(), copy: copies.of(rules, configured) });
        let mut paging = Self { flags, entries: entries.collect(), ..Self::default() };

        let has_pager = !paging.pagers().is_empty();
        if paging.flags.pagers.are_followed() {
            // Once the flag has matched, a configuration without a pager is a mistake in it, and not
            // in the flag.
            let has_matched = copies.matched.as_deref() == paging.pagers_source();
            let has_plan = paging.plans().next().is_some();
            paging.matches_nothing = has_plan && !has_pager;
            paging.finds_misrouted = has_pager || has_matched;
            let has_route = paging.plans().any(|plan| {
                (0..plan.routes.iter().len()).any(|route| paging.has_pager(plan, route))
            });
            paging.lacks_pager_route = paging.is_understood() && !has_route;
        } else {
            let has_integration = paging.integrations().next().is_some();
            paging.matches_nothing = has_integration && !has_pager;
            paging.finds_misrouted = !paging.matches_nothing;
        }

        paging
    }

    /// What pages if each of the `entries` sends to Alertmanagers with all these `plans`.
    pub(crate) fn with_plans(
        flags: PagingFlags,
        entries: &[EntryDefinition],
        plans: &[Arc<Plan>],
    ) -> Result<Self, RelabelError> {
        let entries = EntryDefinition::compile_all(entries)?;
        let copy = ConfigCopy { plans: plans.to_vec(), is_current: !plans.is_empty() };
        let mut copies = Copies::default();
        copies.entries.extend(entries.iter().map(|entry| (entry.set, (entry.key, copy.clone()))));
        Ok(Self::new(flags, &entries, &copies))
    }

    /// What to store, so that [`Self::new`] gives the same answers later.
    pub(crate) fn copies(&self) -> Copies {
        let mut copies = Copies::default();
        for entry in self.entries.iter().filter(|entry| !entry.plans().is_empty()) {
            copies.entries.insert(entry.rules.set, (entry.rules.key, entry.copy.clone()));
        }
        if self.flags.pagers.are_followed() && self.finds_misrouted {
            copies.matched = self.pagers_source().map(str::to_owned);
        }
        copies
    }

    fn pagers_source(&self) -> Option<&str> {
        self.flags.pagers.regex().map(|regex| regex.source())
    }

    #[must_use]
    pub fn flags(&self) -> &PagingFlags {
        &self.flags
    }

    #[must_use]
    pub fn entries(&self) -> &[PagingEntry] {
        &self.entries
    }

    /// Returns true if there are entries, and the configuration of each is known.
    pub(crate) fn is_understood(&self) -> bool {
        !self.entries.is_empty() && self.entries.iter().all(PagingEntry::is_understood)
    }

    /// The configurations of all entries.
    pub fn plans(&self) -> impl Iterator<Item = &Arc<Plan>> {
        self.entries.iter().flat_map(PagingEntry::plans)
    }

    /// Returns true if the flag that names the pagers matches none of the integrations.
    #[must_use]
    pub fn matches_nothing(&self) -> bool {
        self.matches_nothing
    }

    /// Returns true if `--delivery.pagers` is set, and no route leads to one of them.
    #[must_use]
    pub fn lacks_pager_route(&self) -> bool {
        self.lacks_pager_route
    }

    fn integrations(&self) -> impl Iterator<Item = &IntegrationId> {
        let receivers = self.plans().flat_map(|plan| {
            plan.definition().receivers.iter().filter_map(|receiver| plan.receiver(&receiver.name))
        });
        receivers.flat_map(|receiver| &receiver.integrations).map(|(id, _)| id)
    }

    /// The Alertmanagers' integrations that are pagers.
    #[must_use]
    pub fn pagers(&self) -> BTreeSet<&IntegrationId> {
        self.integrations().filter(|id| self.is_pager(id)).collect()
    }

    #[must_use]
    pub fn is_pager(&self, integration: &IntegrationId) -> bool {
        self.flags.pagers.contains(&integration.receiver, &integration.kind)
    }

    /// Returns true if the receiver of this route of an Alertmanager has a pager.
    #[must_use]
    pub fn has_pager(&self, plan: &Plan, route: usize) -> bool {
        plan.integrations_of(route).any(|id| self.is_pager(id))
    }

    /// Returns true if the alert never pages, whatever its routes. A dead man's switch that reached
    /// the backup would hide the outage. `ProtectionLost` pages only if nothing else can.
    #[must_use]
    pub fn is_exempt(&self, labels: &LabelSet) -> bool {
        let Some(name) = labels.get("alertname") else { return false };
        (name == PROTECTION_LOST && !self.lacks_pager_route)
            || PagesMissed::of(labels).is_some()
            || self.flags.switch_names().any(|switch| switch == name)
    }

    /// Whether an alert with these labels pages. The module's comment has the rules.
    #[must_use]
    pub fn of(&self, labels: &LabelSet) -> Pages {
        if self.is_exempt(labels) {
            return Pages::No(NoPage::Exempt);
        }

        let receiving = self.receiving(labels);
        if receiving.iter().any(|(entry, received)| self.reaches_pager(entry, received)) {
            return Pages::Routed;
        }
        let is_listed = |entry: &PagingEntry| !entry.rules.is_unlisted_tenants(labels);
        if receiving.is_empty() && self.entries.first().is_some_and(is_listed) {
            return Pages::No(NoPage::Dropped);
        }

        let is_known =
            !receiving.is_empty() && receiving.iter().all(|(entry, _)| entry.is_understood());
        let is_required = receiving
            .iter()
            .any(|(entry, received)| self.is_required(entry.plans(), labels, received));
        if is_required {
            let is_certain = is_known && self.finds_misrouted;
            return if is_certain { Pages::Misrouted } else { Pages::InOutage };
        }

        let is_uncertain = !is_known || self.matches_nothing;
        if is_uncertain && (self.flags.must_page.is_empty() || self.must_page(labels)) {
            return Pages::InOutage;
        }

        let mut all =
            receiving.iter().flat_map(|(entry, received)| routes(entry.plans(), received));
        if is_known && all.all(|(plan, route)| plan.discards(route)) {
            Pages::No(NoPage::Discarded)
        } else {
            Pages::No(NoPage::NoPager)
        }
    }

    /// The Alertmanagers' receivers of an alert, as in `chat (slack)` or `null (no integrations)`.
    #[must_use]
    pub fn receivers(&self, labels: &LabelSet) -> BTreeSet<String> {
        let mut receivers = BTreeSet::new();
        for (entry, received) in self.receiving(labels) {
            for (plan, index) in routes(entry.plans(), &received) {
                let Some(route) = plan.routes.get(index) else { continue };
                let kinds: BTreeSet<&str> =
                    plan.integrations_of(index).map(|id| &*id.kind).collect();
                let kinds = if kinds.is_empty() {
                    "no integrations".to_owned()
                } else {
                    Vec::from_iter(kinds).join(", ")
                };
                receivers.insert(format!("{} ({kinds})", route.options.receiver));
            }
        }
        receivers
    }

    /// The entries that receive an alert, each with the labels that it receives.
    pub(super) fn receiving(&self, labels: &LabelSet) -> Vec<(&PagingEntry, LabelSet)> {
        self.entries.iter().filter_map(|entry| Some((entry, entry.receives(labels)?))).collect()
    }

    /// The entries on which an alert's page depends: those that route it to a pager, or else those
    /// that may do so, or else all that receive it.
    pub(crate) fn responsible(&self, labels: &LabelSet) -> Vec<(&PagingEntry, LabelSet)> {
        let (paging, others): (Vec<_>, Vec<_>) = (self.receiving(labels).into_iter())
            .partition(|(entry, received)| self.reaches_pager(entry, received));
        if !paging.is_empty() {
            return paging;
        }
        let (known, unknown): (Vec<_>, Vec<_>) =
            others.into_iter().partition(|(entry, _)| entry.is_understood());
        if unknown.is_empty() { known } else { unknown }
    }

    /// Returns false only if an entry's routes are known, and lead the alert to no pager.
    pub(in crate::engine) fn may_page_at(&self, entry: &PagingEntry, received: &LabelSet) -> bool {
        !entry.is_understood() || self.matches_nothing || self.reaches_pager(entry, received)
    }

    fn reaches_pager(&self, entry: &PagingEntry, received: &LabelSet) -> bool {
        routes(entry.plans(), received).any(|(plan, route)| self.has_pager(plan, route))
    }
}

/// The routes that an alert with the `received` labels matches, in every plan.
pub(super) fn routes<'a>(
    plans: &'a [Arc<Plan>],
    received: &'a LabelSet,
) -> impl Iterator<Item = (&'a Plan, usize)> {
    plans.iter().flat_map(|plan| {
        plan.routes.matching(received).into_iter().map(move |route| (&**plan, route))
    })
}
