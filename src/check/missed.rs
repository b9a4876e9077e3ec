//! The missed pages that fail the check, which stops the heartbeat.
//!
//! The engine lists the Missed firings that nothing has taken over. An alert may resolve a minute later
//! while its pager stays broken, so a miss outlasts its alert. This module drops the ones that the
//! Alertmanagers show to be over: the pager has delivered again or is no longer named, or the alert is
//! silenced. If no route led to a pager, a delivery by any pager counts.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::facts::Facts;
use super::pagers::PagerRecords;
use crate::daemon::backup::alertmanagers::logs::Summary;
use crate::engine::UntoldMiss;
use crate::model::{Fingerprint, IntegrationId, PageRoute, Timestamp};

/// The names of the missed alerts, by pager. `None` has those that no route led to one.
pub(super) type Misses = BTreeMap<Option<IntegrationId>, BTreeSet<String>>;

/// This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct MissedPages {
    /// The final misses that are over. Otherwise one would return when its silence expires, or when a
    /// restart forgets the pager's delivery.
    cleared_misses: BTreeSet<String>,
    /// What the check of 0.15.0 had recorded, by integration name.
    #[serde(rename = "missed", skip_serializing_if = "BTreeMap::is_empty")]
    recorded: BTreeMap<String, Recorded>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Recorded {
    /// The names of the alerts, by their fingerprints.
    alerts: BTreeMap<String, String>,
    /// The pager's last page before, by Alertmanager's clock.
    last_page_at: Option<Timestamp>,
}

impl MissedPages {
    pub(super) fn update(&mut self, facts: &Facts, records: &PagerRecords) -> Misses {
        let Some(summary) = &facts.confirmation else {
            *self = Self::default();
            return Misses::new();
        };
        let pagers = facts.paging.pagers();
        let delivered_at = |pager: &IntegrationId| {
            summary.health.delivered_at.get(pager).copied().max(records.last_page_of(pager))
        };
        let latest_delivery = pagers.iter().filter_map(|pager| delivered_at(pager)).max();
        // Only a configuration that was read shows that a pager or a route has left it.
        let is_known = facts.paging.is_understood();

        let is_over = |miss: &UntoldMiss| {
            let (delivered_at, needs_no_page) = match &miss.pager {
                Some(pager) => (delivered_at(pager), !pagers.contains(pager)),
                None => (latest_delivery, is_meant_for_no_pager(miss, facts)),
            };
            miss.ended_at.is_some_and(|end| delivered_at > Some(end))
                || (is_known && needs_no_page)
                || miss.is_silenced
                || summary.is_silenced(&miss.labels, facts.now)
        };

        let mut misses = self.recorded(summary, facts);
        let cleared = std::mem::take(&mut self.cleared_misses);
        for miss in &facts.misses {
            let key = miss.is_final.then(|| key_of(miss));
            if key.as_ref().is_some_and(|key| cleared.contains(key)) || is_over(miss) {
                self.cleared_misses.extend(key);
            } else {
                let name = miss.labels.get("alertname").unwrap_or("an unnamed alert");
                misses.entry(miss.pager.clone()).or_default().insert(name.to_owned());
            }
        }
        misses
    }

    /// The recorded misses whose pagers are still named, and have not paged since.
    fn recorded(&mut self, summary: &Summary, facts: &Facts) -> Misses {
        let mut misses = Misses::new();
        if summary.read_at.is_none() || !facts.paging.is_understood() {
            return misses;
        }

        let mut old = std::mem::take(&mut self.recorded);
        for pager in facts.paging.pagers() {
            let Some(recorded) = old.remove(&pager.name()) else { continue };
            let has_delivered = if summary.health.by_counters.is_empty() {
                summary.last_pages.get(pager).copied() > recorded.last_page_at
            } else {
                summary.health.delivered_at.contains_key(pager)
            };
            if !has_delivered {
                misses.insert(Some(pager.clone()), recorded.alerts.values().cloned().collect());
                self.recorded.insert(pager.name(), recorded);
            }
        }
        misses
    }
}

/// Returns true if the present routes lead the alert to a chat, or discard it on purpose.
fn is_meant_for_no_pager(miss: &UntoldMiss, facts: &Facts) -> bool {
    let route = facts.paging.facts(&miss.labels).route;
    matches!(route, PageRoute::NoPager(_) | PageRoute::Dropped | PageRoute::Exempt)
}

fn key_of(miss: &UntoldMiss) -> String {
    let pager = miss.pager.as_ref().map(IntegrationId::name).unwrap_or_default();
    format!("{} {} {pager}", Fingerprint::of(&miss.labels), miss.starts_at.unix_millis())
}
