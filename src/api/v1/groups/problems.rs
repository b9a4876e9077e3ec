//! The failing receivers and Alertmanagers that the list reports.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::api::v1::alert_table::AlertTable;
use crate::api::v1::notifications::DISCOVERY_NAME;
use crate::engine::{ForwardStatus, NotifyStatus};
use crate::views::explain::host;

/// The failures that currently keep alerts from reaching Alertmanagers.
#[derive(Debug, Default)]
pub(in crate::api::v1) struct ForwardingFailures {
    /// The push URLs of the Alertmanagers that accept nothing.
    pub(super) alertmanagers: Vec<String>,
    /// True if no Alertmanager is discovered.
    pub(super) discovery: bool,
}

/// A failing destination, with the number of notifications or changes that are pending for it or
/// that it rejected.
#[derive(Debug, Default, Serialize)]
pub(super) struct Problem {
    name: String,
    pending: usize,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    alertmanager: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    discovery: bool,
}

/// Lists the failing receivers and Alertmanagers. For a receiver, the count is of groups.
pub(super) fn problems(table: &AlertTable, failing: &ForwardingFailures) -> Vec<Problem> {
    let alerts = &table.live.alerts;
    let mut pending: BTreeMap<&str, usize> = BTreeMap::new();
    let mut rejected = pending.clone();
    for alert in alerts {
        let is_known =
            || table.live.at_alertmanagers(alert).any(|(_, at)| at == ForwardStatus::Accepted);
        for (url, at) in table.live.at_alertmanagers(alert) {
            match at {
                ForwardStatus::Pending => *pending.entry(url).or_default() += 1,
                ForwardStatus::Rejected(_) if !is_known() => *rejected.entry(url).or_default() += 1,
                _ => {}
            }
        }
    }
    for url in &failing.alertmanagers {
        *rejected.entry(url).or_default() += pending.get(&**url).copied().unwrap_or_default();
    }

    let alertmanagers = rejected.into_iter().map(|(url, pending)| Problem {
        name: host(url).to_owned(),
        pending,
        alertmanager: true,
        discovery: false,
    });

    let discovery = failing.discovery.then(|| Problem {
        name: DISCOVERY_NAME.to_owned(),
        pending: alerts.len(),
        alertmanager: false,
        discovery: true,
    });

    let mut receivers: BTreeMap<&str, usize> = BTreeMap::new();
    for group in &table.live.groups {
        let Some((alert, member)) = table.live.members(group).next() else { continue };
        if group
            .statuses(alert, member)
            .any(|(_, status)| matches!(status, NotifyStatus::Failed { .. }))
        {
            *receivers.entry(&group.options.receiver).or_default() += 1;
        }
    }
    let receivers = receivers.into_iter().map(|(name, pending)| Problem {
        name: name.to_owned(),
        pending,
        ..Problem::default()
    });

    receivers.chain(discovery).chain(alertmanagers).collect()
}
