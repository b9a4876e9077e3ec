//! The result of the last round, for `/-/ready?verbose`, `tocsin queues` and the log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::confirm::{
    AlertmanagerStatus, ConfirmationCounts, ConfirmationStates, Confirmer, Decision, NoLog,
    PagerHealth, UnknownReason,
};
use crate::daemon::telemetry::queues::{ConfirmationView, LogView};
use crate::engine::{Paging, SilenceTable};
use crate::model::{IntegrationId, LabelSet, Timestamp, Unreceived, printable_line};

const NO_PAGER: &str = "--delivery.pagers matches no integration of the Alertmanagers, so tocsin \
    cannot tell which alerts page. `tocsin check` lists their integrations";

#[derive(Debug, Default)]
pub(crate) struct Summary {
    /// When the round began. `None` until the first one has ended.
    pub(crate) read_at: Option<Timestamp>,
    pub(crate) counts: ConfirmationCounts,
    pub(crate) states: ConfirmationStates,
    /// The Alertmanagers by push URL, each with the reason why it cannot be read.
    pub(crate) logs: BTreeMap<Arc<str>, Option<UnknownReason>>,
    /// Why the failure counters are unreadable, by the push URL of an Alertmanager whose log is read.
    pub(crate) counters_errors: BTreeMap<Arc<str>, String>,
    /// Why alerts are unknown although a log is readable.
    pub(crate) other_reasons: Vec<Arc<str>>,
    /// What pages. It is the same `Arc` until a configuration changes.
    pub(crate) paging: Arc<Paging>,
    pub(crate) unreceived: Vec<Unreceived>,
    /// The Alertmanagers that have been read.
    pub(crate) alertmanagers: Vec<AlertmanagerStatus>,
    /// Their names in their clusters.
    pub(crate) cluster_names: BTreeSet<String>,
    /// The size of the largest of those clusters.
    pub(crate) peers: usize,
    /// Whether the last reload of one of them failed.
    pub(crate) has_failed_reload: bool,
    /// When each integration last delivered a firing alert.
    pub(crate) last_pages: BTreeMap<IntegrationId, Timestamp>,
    pub(crate) health: PagerHealth,
    /// See [`Confirmer::silences`].
    pub(crate) silences: Vec<([u8; 16], Arc<SilenceTable>)>,
}

impl Summary {
    /// `decision` is the last one of the round that began at `read_at`.
    pub(crate) fn new(read_at: Timestamp, confirmer: &Confirmer, decision: &Decision) -> Self {
        let states = confirmer.states();
        let mut other_reasons = states.unknown_reasons();
        let mut logs = BTreeMap::new();
        for destination in confirmer.destinations() {
            logs.insert(destination.url, None);
        }
        for (url, reason) in &decision.unreadable {
            other_reasons.remove(&**reason);
            logs.insert(Arc::clone(url), Some(reason.clone()));
        }

        Self {
            read_at: Some(read_at),
            counts: decision.counts,
            states,
            logs,
            counters_errors: BTreeMap::new(),
            other_reasons: other_reasons.into_iter().collect(),
            paging: confirmer.paging(),
            unreceived: confirmer.unreceived(),
            alertmanagers: confirmer.alertmanagers(),
            cluster_names: BTreeSet::new(),
            peers: 0,
            has_failed_reload: false,
            last_pages: confirmer.last_pages(),
            health: confirmer.health(),
            silences: confirmer.silences(),
        }
    }

    pub(super) fn by_state(&self) -> [(&'static str, usize); 8] {
        let counts = &self.counts;
        [
            ("confirmed", counts.confirmed),
            ("waiting", counts.waiting),
            ("muted", counts.muted),
            ("overdue", counts.overdue),
            ("unknown", counts.unknown),
            ("excluded", counts.excluded),
            ("misrouted", counts.misrouted),
            ("no_failure_seen", counts.no_failure_seen),
        ]
    }

    /// Returns false if clustering is off at this push URL and the counters decide.
    pub(super) fn expects_log(&self, url: &str) -> bool {
        !matches!(self.health.by_counters.get(url), Some(NoLog::ClusteringOff(_)))
    }

    pub(crate) fn is_failing(&self, pager: &IntegrationId) -> bool {
        self.health.failing.iter().any(|failing| failing.pager == *pager)
    }

    /// Returns true if the alert is silenced at each entry on which its page depends.
    pub(crate) fn is_silenced(&self, labels: &LabelSet, now: Timestamp) -> bool {
        let silenced = self.paging.responsible(labels).into_iter().map(|(entry, received)| {
            let mut tables = self.silences.iter().filter(|(set, _)| *set == entry.rules.set);
            tables.any(|(_, table)| !table.periods(&received, now..now).is_empty())
        });
        silenced.min().unwrap_or_default()
    }

    fn is_routed(&self, pager: &IntegrationId) -> bool {
        self.alertmanagers.iter().any(|one| {
            let routes = 0..one.plan.routes.iter().len();
            routes.flat_map(|route| one.plan.integrations_of(route)).any(|id| id == pager)
        })
    }

    fn flag_problem(&self) -> Option<&'static str> {
        self.paging.matches_nothing().then_some(NO_PAGER)
    }

    /// The lines of `/-/ready?verbose`.
    pub(crate) fn lines(&self) -> Vec<String> {
        if self.read_at.is_none() {
            return vec!["no notification log has been read yet".to_owned()];
        }
        let counts = self.view().counts();
        let unreadable = self.logs.iter().filter_map(|(url, reason)| {
            let reason = reason.as_ref()?;
            Some(if self.health.by_counters.contains_key(url) {
                format!("by failure counters at {url}: {}", reason.cause())
            } else {
                format!("unknown at {url}: {reason}")
            })
        });
        let others = self.other_reasons.iter().map(|reason| format!("unknown: {reason}"));
        let problems = unreadable.chain(others).map(|line| printable_line(&line));
        let flag = self.flag_problem().map(str::to_owned);
        std::iter::once(counts).chain(problems).chain(flag).collect()
    }

    /// The field `confirmation` of `GET /api/v1/queues`.
    pub(crate) fn view(&self) -> ConfirmationView {
        let logs = self.logs.iter().map(|(url, error)| LogView {
            alertmanager: url.to_string(),
            error: error.as_deref().map(str::to_owned),
            by_counters: self.health.by_counters.contains_key(url),
        });
        ConfirmationView {
            read_at: self.read_at.map(Timestamp::to_rfc3339_millis),
            alerts: self.by_state().map(|(state, count)| (state.to_owned(), count)).into(),
            logs: logs.collect(),
            unknown_reasons: self.other_reasons.iter().map(ToString::to_string).collect(),
        }
    }

    fn log_sources(&self, before: &Self) {
        for (url, reason) in &self.logs {
            let by_counters = self.health.by_counters.get(url);
            if before.logs.get(url) == Some(reason)
                && before.health.by_counters.contains_key(url) == by_counters.is_some()
            {
                continue;
            }

            match (by_counters, reason) {
                (Some(NoLog::ClusteringOff(_)), _) => tracing::info!(
                    component = "confirmation",
                    alertmanager = %url,
                    "Clustering is off; reading the Alertmanager's failure counters"
                ),
                (Some(NoLog::Unreadable(reason)), _) => tracing::warn!(
                    component = "confirmation",
                    alertmanager = %url,
                    err = &**reason,
                    "Cannot read the Alertmanager's notification log; using its failure counters"
                ),
                (None, None) => tracing::info!(
                    component = "confirmation",
                    alertmanager = %url,
                    "Reading the Alertmanager's notification log"
                ),
                (None, Some(reason)) => tracing::warn!(
                    component = "confirmation",
                    alertmanager = %url,
                    err = &**reason,
                    "Cannot confirm the Alertmanager's notifications"
                ),
            }
        }
    }

    fn log_counters(&self, before: &Self) {
        for (url, error) in &self.counters_errors {
            if !before.counters_errors.contains_key(url) {
                tracing::warn!(
                    component = "confirmation",
                    alertmanager = %url,
                    err = error,
                    "Cannot read the Alertmanager's failure counters; tocsin will notice a failing pager minutes later"
                );
            }
        }

        for url in before.counters_errors.keys() {
            let is_log_read = matches!(self.logs.get(url), Some(None));
            if is_log_read && !self.counters_errors.contains_key(url) {
                tracing::info!(
                    component = "confirmation",
                    alertmanager = %url,
                    "Reading the Alertmanager's failure counters again"
                );
            }
        }
    }

    fn log_failures(&self, before: &Self) {
        for failing in self.health.failing.iter().filter(|it| !before.is_failing(&it.pager)) {
            let is = if failing.is_uncertain { "may be" } else { "is" };
            tracing::warn!(
                component = "confirmation",
                pager = failing.pager.name(),
                reason = failing.reason.as_deref(),
                "Alertmanager's pager {is} failing. See Alertmanager's log, and `tocsin check`"
            );
        }

        for was in before.health.failing.iter().filter(|it| !self.is_failing(&it.pager)) {
            if self.paging.is_pager(&was.pager) && self.is_routed(&was.pager) {
                let has = if was.is_uncertain { "may have" } else { "has" };
                tracing::info!(
                    component = "confirmation",
                    pager = was.pager.name(),
                    "Alertmanager's pager {has} delivered again"
                );
            }
        }

        for failing in &self.health.failing_series {
            if before.health.failing_series.iter().all(|was| was.series != failing.series) {
                tracing::warn!(
                    component = "confirmation",
                    integration = &*failing.series.kind,
                    receiver = failing.series.receiver.as_deref(),
                    reason = failing.reason.as_deref(),
                    "Alertmanager reports failed notifications. See its log"
                );
            }
        }

        for (url, series) in
            self.health.failing_replicas.difference(&before.health.failing_replicas)
        {
            tracing::warn!(
                component = "confirmation",
                alertmanager = %url,
                integration = &*series.kind,
                receiver = series.receiver.as_deref(),
                "One Alertmanager reports failed notifications. Another may still deliver"
            );
        }
    }

    pub(super) fn log_changes(&self, before: &Self) {
        self.log_sources(before);
        self.log_counters(before);
        self.log_failures(before);
        for reason in self.other_reasons.iter().filter(|new| !before.other_reasons.contains(new)) {
            tracing::warn!(
                component = "confirmation",
                err = &**reason,
                "Cannot confirm some alerts"
            );
        }
        if let (Some(problem), None) = (self.flag_problem(), before.flag_problem()) {
            tracing::warn!(component = "confirmation", "{problem}");
        }
        if self.counts.misrouted > before.counts.misrouted {
            tracing::warn!(
                component = "confirmation",
                misrouted = self.counts.misrouted,
                "Alertmanager routes alerts that must page to no pager. Check \
                 their labels and its routes, and see `tocsin explain`"
            );
        } else if self.counts.misrouted == 0 && before.counts.misrouted > 0 {
            tracing::info!(component = "confirmation", "No alert is misrouted");
        }
    }
}
