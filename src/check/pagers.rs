//! Remembers what the Alertmanagers' pagers have delivered, and what mutes keep from them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::facts::Facts;
use super::verdict::{Finding, Pager, Subject, integration_name, list};
use crate::daemon::backup::alertmanagers::logs::Summary;
use crate::engine::Paging;
use crate::model::{
    ConfirmationState, ConfirmationSubject, IntegrationId, Timestamp, UpstreamMute,
};

const LONG_MUTE: Duration = Duration::from_hours(24);
const MAX_MUTED_NAMES: usize = 1000;

/// This is a stored format; times are Unix milliseconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct PagerRecords {
    /// By integration name.
    results: BTreeMap<String, Results>,
    /// By `alertname`: since when an alert that pages has been silenced or inhibited.
    muted_since: BTreeMap<String, i64>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Results {
    /// By the Alertmanager's clock.
    delivered_at: Option<i64>,
    /// Only 0.5.0 sets this. It stays in the file until confirmation has imported it.
    #[serde(skip_serializing_if = "Option::is_none")]
    missed_at: Option<i64>,
}

impl PagerRecords {
    pub(super) fn update(&mut self, summary: &Summary, paging: &Paging, now: Timestamp) {
        if summary.read_at.is_none() {
            return;
        }

        let millis = now.unix_millis();
        let muted = muted_names(summary, paging);
        let mut old = std::mem::take(&mut self.results);
        for id in paging.pagers() {
            let mut results = old.remove(&id.name()).unwrap_or_default();
            let logged_at = summary.last_pages.get(id).map(|at| at.unix_millis());
            results.delivered_at = results.delivered_at.max(logged_at);
            results.missed_at = None;
            if results != Results::default() {
                self.results.insert(id.name(), results);
            }
        }

        // Only a configuration that was read shows that a pager has left it.
        let entries = paging.entries();
        if entries.is_empty() || entries.iter().any(|entry| !entry.is_understood()) {
            self.results.extend(old);
        }

        self.muted_since.retain(|name, _| muted.contains(name.as_str()));
        for name in muted.into_iter().take(MAX_MUTED_NAMES) {
            self.muted_since.entry(name.to_owned()).or_insert(millis);
        }
    }

    pub(super) fn long_mutes(&self, now: Timestamp) -> Option<Finding> {
        let is_long = |since: i64| now.since(Timestamp::from_unix_millis(since)) > LONG_MUTE;
        let muted = self.muted_since.iter().filter(|(_, since)| is_long(**since));
        let muted = list(muted.map(|(name, _)| name.clone()));
        if muted.is_empty() {
            return None;
        }
        Some(Finding::warning(
            format!("silenced or inhibited for over a day, so no one is paged: {muted}"),
            "See `tocsin explain`.",
        ))
    }

    pub(super) fn view(&self, facts: &Facts) -> Vec<Pager> {
        let failing = facts.confirmation.iter().flat_map(|summary| &summary.health.failing);
        let failing: BTreeMap<_, _> = failing.map(|it| (&it.pager, it.since)).collect();
        let has_logs =
            facts.confirmation.as_ref().is_some_and(|it| it.health.by_counters.is_empty());
        let pagers = facts.paging.pagers().into_iter().map(|id| Pager {
            name: integration_name(id),
            receiver: id.receiver.to_string(),
            integration: id.short_name(),
            last_page_at: self.last_page_of(id).map(Timestamp::to_rfc3339_millis),
            untested: has_logs && self.of(id).delivered_at.is_none(),
            missed_at: failing.get(id).map(|since| since.to_rfc3339_millis()),
        });
        pagers.collect()
    }

    /// The latest delivery of any pager.
    pub(super) fn last_page<'a>(
        &self,
        paging: &'a Paging,
    ) -> Option<(Timestamp, &'a IntegrationId)> {
        paging.pagers().into_iter().filter_map(|id| Some((self.last_page_of(id)?, id))).max()
    }

    pub(super) fn last_page_of(&self, id: &IntegrationId) -> Option<Timestamp> {
        self.of(id).delivered_at.map(Timestamp::from_unix_millis)
    }

    fn of(&self, id: &IntegrationId) -> Results {
        self.results.get(&id.name()).copied().unwrap_or_default()
    }
}

/// This is no warning, because a pager can be idle for months.
pub(super) fn untested(pagers: &[Pager]) -> Option<Finding> {
    let names = list(pagers.iter().filter(|it| it.untested).map(|it| it.name.clone()));
    if names.is_empty() {
        return None;
    }
    Some(Finding::ok(format!("no page seen yet from {names}")).about(Subject::WorkingMembers))
}

/// The names of the alerts that page and are silenced or inhibited.
fn muted_names<'a>(summary: &'a Summary, paging: &Paging) -> BTreeSet<&'a str> {
    let pagers = paging.pagers();
    let mut muted = BTreeSet::new();
    for (labels, states) in summary.states.iter() {
        for known in states {
            let is_pager = match &known.subject {
                ConfirmationSubject::Integration(id) => pagers.contains(id),
                subject => *subject == ConfirmationSubject::Pager,
            };
            let is_muted = matches!(
                known.state,
                ConfirmationState::Muted(UpstreamMute::Silence(_) | UpstreamMute::Inhibition(_))
            );
            if is_pager && is_muted && !paging.is_exempt(labels) {
                muted.extend(labels.get("alertname"));
            }
        }
    }
    muted
}
