//! Remembers what the Alertmanagers' pagers have delivered, missed and been kept from.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::verdict::{Finding, Pager, ago, integration_name, list};
use crate::daemon::protection::alertmanagers::logs::Summary;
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
    /// Set from a missed page until the next delivery.
    missed_at: Option<i64>,
}

impl PagerRecords {
    pub(super) fn update(&mut self, summary: &Summary, paging: &Paging, now: Timestamp) {
        if summary.read_at.is_none() {
            return;
        }
        let millis = now.unix_millis();
        let (overdue, muted) = scan(summary, paging);
        let mut old = std::mem::take(&mut self.results);
        for id in paging.pagers() {
            let mut results = old.remove(&id.name()).unwrap_or_default();
            let logged_at = summary.last_pages.get(id).map(|at| at.unix_millis());
            if logged_at > results.delivered_at {
                results = Results { delivered_at: logged_at, missed_at: None };
            }
            if overdue.contains(id) {
                results.missed_at.get_or_insert(millis);
            }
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

    pub(super) fn findings(&self, paging: &Paging, now: Timestamp) -> Vec<Finding> {
        let mut findings = Vec::new();
        for id in paging.pagers() {
            let Some(at) = self.of(id).missed_at else { continue };
            let when = ago(now, Timestamp::from_unix_millis(at));
            findings.push(Finding::warning(
                format!(
                    "{} missed a page {when}, and has not delivered since",
                    integration_name(id)
                ),
                "Check Alertmanager's log, repair the receiver, and send it a test alert.",
            ));
        }
        let is_long = |since: i64| now.since(Timestamp::from_unix_millis(since)) > LONG_MUTE;
        let muted = self.muted_since.iter().filter(|(_, since)| is_long(**since));
        let muted = list(muted.map(|(name, _)| name.clone()));
        if !muted.is_empty() {
            findings.push(Finding::warning(
                format!("silenced or inhibited for over a day, so no one is paged: {muted}"),
                "See `tocsin explain`.",
            ));
        }
        findings
    }

    pub(super) fn view(&self, paging: &Paging) -> Vec<Pager> {
        let time = |millis| Timestamp::from_unix_millis(millis).to_rfc3339_millis();
        let pagers = paging.pagers().into_iter().map(|id| Pager {
            name: integration_name(id),
            receiver: id.receiver.to_string(),
            integration: id.short_name(),
            last_page_at: self.of(id).delivered_at.map(time),
            missed_at: self.of(id).missed_at.map(time),
        });
        pagers.collect()
    }

    /// The latest delivery of any pager.
    pub(super) fn last_page<'a>(
        &self,
        paging: &'a Paging,
    ) -> Option<(Timestamp, &'a IntegrationId)> {
        let pages =
            paging.pagers().into_iter().filter_map(|id| Some((self.of(id).delivered_at?, id)));
        pages.max().map(|(millis, id)| (Timestamp::from_unix_millis(millis), id))
    }

    fn of(&self, id: &IntegrationId) -> Results {
        self.results.get(&id.name()).copied().unwrap_or_default()
    }
}

/// The integrations at which alerts are overdue, and the names of the alerts that page and are
/// silenced or inhibited.
fn scan<'a>(
    summary: &'a Summary,
    paging: &Paging,
) -> (BTreeSet<&'a IntegrationId>, BTreeSet<&'a str>) {
    let pagers = paging.pagers();
    let (mut overdue, mut muted) = (BTreeSet::new(), BTreeSet::new());
    for (labels, states) in summary.states.iter() {
        for known in states {
            let pager = match &known.subject {
                ConfirmationSubject::Integration(id) if pagers.contains(id) => Some(id),
                ConfirmationSubject::Pager => None,
                _ => continue,
            };
            match known.state {
                ConfirmationState::Overdue { .. } => overdue.extend(pager),
                ConfirmationState::Muted(
                    UpstreamMute::Silence(_) | UpstreamMute::Inhibition(_),
                ) if !paging.is_exempt(labels) => {
                    muted.extend(labels.get("alertname"));
                }
                _ => {}
            }
        }
    }
    (overdue, muted)
}
