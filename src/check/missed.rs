//! The pages that Alertmanager has missed, and that no local route has delivered instead.
//!
//! Without a backup, no one learns of such a page. So it fails the check, which stops the heartbeat.
//! The alert may resolve a minute later while the pager stays broken, so the check remembers it
//! until that pager delivers again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::facts::Facts;
use super::pagers::PagerRecords;
use super::verdict::list;
use crate::daemon::Handle;
use crate::daemon::backup::alertmanagers::logs::Summary;
use crate::model::{ConfirmationState, Fingerprint, IntegrationId, LabelSet, Timestamp};

/// For each pager.
const MAX_ALERTS: usize = 20;

/// An alert that has missed its deadline at a pager.
#[derive(Debug)]
pub(super) struct Overdue {
    pager: IntegrationId,
    labels: LabelSet,
    is_notified_locally: bool,
}

impl Overdue {
    /// Returns `None` if the engine has stopped.
    pub(super) async fn collect(
        daemon: &Handle,
        summary: Option<Arc<Summary>>,
    ) -> Option<Vec<Self>> {
        let mut all = Vec::new();
        for (labels, states) in summary.iter().flat_map(|summary| summary.states.iter()) {
            let overdue =
                states.iter().filter(|it| matches!(it.state, ConfirmationState::Overdue { .. }));
            let pagers = overdue.filter_map(|it| it.subject.integration());
            all.extend(pagers.map(|pager| (pager.clone(), labels.clone())));
        }

        let read = daemon.engine.read(move |state| {
            let with_local = |(pager, labels): (_, LabelSet)| {
                let is_notified_locally = state.engine.has_notified(&labels);
                Self { pager, labels, is_notified_locally }
            };
            all.into_iter().map(with_local).collect()
        });
        read.await
    }
}

/// By integration name. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MissedPages(BTreeMap<String, Missed>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Missed {
    /// The names of the alerts, by their fingerprints.
    alerts: BTreeMap<String, String>,
    /// The pager's last page before, by Alertmanager's clock.
    last_page_at: Option<Timestamp>,
    /// Without a backup, confirmation forgets at a restart that the pager is failing.
    #[serde(skip)]
    was_failing: bool,
}

impl MissedPages {
    pub(super) fn update(&mut self, facts: &Facts, records: &PagerRecords) {
        let Some(summary) = facts.confirmation.as_ref().filter(|_| facts.backup().is_none()) else {
            return self.0.clear();
        };
        if summary.read_at.is_none() || !facts.paging.is_understood() {
            return;
        }

        let has_log = summary.health.by_counters.is_empty();
        let mut old = std::mem::take(&mut self.0);
        for pager in facts.paging.pagers() {
            let mut failing = summary.health.failing.iter().filter(|it| !it.is_uncertain);
            let failing = failing.find(|it| it.pager == *pager);
            let is_failing = failing.is_some();
            let last_page_at = summary.last_pages.get(pager).copied();
            let mut missed = old.remove(&pager.name()).unwrap_or_default();

            if is_failing {
                (missed.last_page_at, missed.was_failing) = (last_page_at, true);
                for overdue in facts.overdue.iter().filter(|it| it.pager == *pager) {
                    missed.note(&overdue.labels, overdue.is_notified_locally);
                }
            }

            // A brief alert ends before its deadline, and so before its pager may count as failing.
            let delivered_at = failing.map(|it| it.delivered_at).max(records.last_page_of(pager));
            let ended = facts.unreported.iter().filter(|it| it.pager == *pager);
            for ended in ended.filter(|it| delivered_at < Some(it.ended_at)) {
                missed.last_page_at = last_page_at;
                missed.note(&ended.labels, false);
            }

            // Unless the pager was seen to fail in this run, only the log can show a delivery.
            let awaits_log = !missed.was_failing && has_log && last_page_at <= missed.last_page_at;
            if !missed.alerts.is_empty() && (is_failing || awaits_log) {
                self.0.insert(pager.name(), missed);
            }
        }
    }

    /// The names of the alerts that this pager has missed.
    pub(super) fn at(&self, pager: &IntegrationId) -> Option<String> {
        Some(list(BTreeSet::from_iter(self.0.get(&pager.name())?.alerts.values().cloned())))
    }
}

impl Missed {
    fn note(&mut self, labels: &LabelSet, is_notified_locally: bool) {
        let fingerprint = Fingerprint::of(labels).to_string();
        if is_notified_locally {
            self.alerts.remove(&fingerprint);
        } else if self.alerts.len() < MAX_ALERTS {
            self.alerts.insert(fingerprint, labels.get("alertname").unwrap_or_default().to_owned());
        }
    }
}
