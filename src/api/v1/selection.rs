//! Selects alerts by the `filter`, `text` and `receiver` parameters.

use std::collections::BTreeSet;

use http::StatusCode;
use tokio::time::Instant;

use super::alert_table::{AlertTable, Entry};
use super::error::error_response;
use super::params::filter;
use crate::api::http::query::{MATCH_TIMEOUT, Query};
use crate::api::http::response::Response;
use crate::engine::Paging;
use crate::model::{Alert, LabelSet, MatcherMode, Matchers};

/// How many alerts are matched between two checks of the timeout.
const TIMEOUT_CHECK_EVERY: usize = 256;
/// The group label that tocsin adds to its own notifications. Alerts do not have it.
const GROUP_MARK: &str = "tocsin";

pub(super) struct Selection {
    pub(super) matchers: Matchers,
    /// Lowercase words, which an alert must all contain.
    text: String,
    receiver: Option<String>,
}

impl Selection {
    pub(super) fn read(query: &Query, mode: MatcherMode) -> Result<Self, Box<Response>> {
        Ok(Self {
            matchers: filter(query, mode)?,
            text: query.last("text").unwrap_or_default().trim().to_lowercase(),
            receiver: query.last("receiver").filter(|name| !name.is_empty()).map(str::to_owned),
        })
    }

    pub(super) const fn matching(matchers: Matchers) -> Self {
        Self { matchers, text: String::new(), receiver: None }
    }

    /// The words of the search, in lowercase.
    pub(super) fn words(&self) -> Vec<&str> {
        self.text.split_whitespace().collect()
    }

    /// Returns the indexes of the selected alerts.
    pub(super) fn find(&self, table: &AlertTable) -> Result<Vec<usize>, Box<Response>> {
        let started = Instant::now();
        let mut found = Vec::new();
        for (index, alert, entry) in table.alerts() {
            if index % TIMEOUT_CHECK_EVERY == 0 && started.elapsed() > MATCH_TIMEOUT {
                let why = "the filters timed out; use simpler regular expressions";
                return Err(error_response(StatusCode::BAD_REQUEST, why));
            }
            if self.matchers.passes_filter(&alert.alert.labels)
                && self.text.split_whitespace().all(|word| has_text(&alert.alert, word))
                && self.has_receiver(table, &alert.alert, entry)
            {
                found.push(index);
            }
        }
        Ok(found)
    }

    /// Like [`Self::find`], where the matchers are the group labels of a notification to the
    /// receiver. If that group is gone, as after a change of `group_by`, they select by label.
    pub(super) fn find_notified_group(
        &self,
        table: &AlertTable,
    ) -> Result<Vec<usize>, Box<Response>> {
        let labels: LabelSet =
            self.matchers.iter().map(|matcher| (matcher.name(), matcher.value())).collect();
        let groups = table.live.groups.iter().filter(|group| {
            self.receiver.as_deref() == Some(&*group.options.receiver)
                && group.options.notified_labels(&group.labels) == labels
        });
        let members = groups.flat_map(|group| &group.members);
        let found: BTreeSet<usize> =
            members.filter_map(|member| table.live.index(member.id)).collect();
        if !found.is_empty() {
            return Ok(found.into_iter().collect());
        }
        let own = self.matchers.iter().filter(|matcher| matcher.name() != GROUP_MARK);
        // Without an `alertmanager.yml` there are no receivers.
        let receiver = self.receiver.clone().filter(|_| table.live.delivery.is_some());
        Self { matchers: own.cloned().collect(), text: self.text.clone(), receiver }.find(table)
    }

    fn has_receiver(&self, table: &AlertTable, alert: &Alert, entry: &Entry) -> bool {
        let Some(receiver) = &self.receiver else { return true };
        table.groups(entry).any(|(group, ..)| *group.options.receiver == **receiver)
            || table.paging().is_some_and(|paging| is_routed_to(paging, &alert.labels, receiver))
    }
}

/// Returns true if an Alertmanager routes an alert with these stored labels to `receiver`.
fn is_routed_to(paging: &Paging, labels: &LabelSet, receiver: &str) -> bool {
    paging.entries().iter().any(|entry| {
        let Some(received) = entry.receives(labels) else { return false };
        let mut plans = entry.plans().iter().filter(|plan| plan.receiver(receiver).is_some());
        plans.any(|plan| {
            let routes = plan.routes.matching(&received).into_iter();
            routes
                .filter_map(|index| plan.routes.get(index))
                .any(|route| *route.options.receiver == *receiver)
        })
    })
}

/// Returns true if the value of a label or an annotation contains `text`, which must be lowercase.
fn has_text(alert: &Alert, text: &str) -> bool {
    alert
        .labels
        .iter()
        .chain(&alert.annotations)
        .any(|(_, value)| value.to_lowercase().contains(text))
}
