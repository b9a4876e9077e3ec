//! What `GET /api/v1/queues` says of an Alertmanager: its queue, and what the store knows of it; and how the receivers
//! are doing.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::Serialize;

use crate::engine::{IntegrationCounts, Plan, Trouble};
use crate::forward::QueueView;
use crate::model::{Balance, Destination, IntegrationId, Outcome, RejectedAlert, Timestamp};

/// What the engine knows of where alerts go.
#[derive(Debug, Default)]
pub(super) struct ForwardingView {
    /// What became of the changes, by Alertmanager; without a URL where an entry has none.
    pub(super) balances: Vec<(Destination, Balance)>,
    /// The alerts that were refused for good, the oldest first, and whether they fire.
    pub(super) rejected: Vec<(RejectedAlert, bool)>,
    /// The receivers, if there are any.
    pub(super) plan: Option<Arc<Plan>>,
    /// What became of requests to them since the start.
    pub(super) integrations: BTreeMap<IntegrationId, IntegrationCounts>,
    pub(super) unheard: Unheard,
    /// How many alerts are stranded.
    pub(super) stranded: usize,
    /// Whether an alert that matches `--delivery.fallback-on` fires.
    pub(super) is_fallback_forced: bool,
}

/// Alerts that people could not hear of.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(super) struct Unheard {
    /// How often one was resolved before an Alertmanager or an integration could be notified that it fires.
    pub(super) unnoticed: u64,
    /// How many fire that all Alertmanagers refuse.
    pub(super) refused: u64,
    /// `--alerts.per-alertname-limit`, and how many it has dropped since the start.
    pub(super) limit: usize,
    pub(super) limited: u64,
}

impl fmt::Display for Unheard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.unnoticed {
            0 => f.write_str("none was resolved before anybody could be notified")?,
            count => {
                let times = if count == 1 { "time" } else { "times" };
                write!(
                    f,
                    "{count} {times} one was resolved before an Alertmanager or a receiver could be notified"
                )?;
            }
        }
        if self.refused > 0 {
            write!(f, "; {} refused by every Alertmanager: see `tocsin rejected`", self.refused)?;
        }
        if self.limited > 0 {
            write!(f, "; --alerts.per-alertname-limit={} dropped {}", self.limit, self.limited)?;
        }
        Ok(())
    }
}

#[derive(Debug, Serialize)]
pub(super) struct AlertmanagerView<'a> {
    #[serde(flatten)]
    queue: &'a QueueView,
    /// How many changes it had to be sent.
    accepted: u64,
    /// What became of them.
    outcomes: BTreeMap<&'static str, u64>,
    /// The alerts that it refused for good, the oldest first.
    rejected: Vec<RejectedView<'a>>,
    /// Deprecated name of `rejected`.
    #[serde(rename = "deadLetters")]
    rejected_alias: Vec<RejectedView<'a>>,
    /// Deprecated and always false: only discovered Alertmanagers are listed.
    draining: bool,
}

#[derive(Debug, Clone, Serialize)]
struct RejectedView<'a> {
    labels: BTreeMap<&'a str, &'a str>,
    firing: bool,
    reason: &'a str,
    at: String,
    times: u64,
}

/// A receiver: all its integrations together, since the start.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ReceiverView<'a> {
    name: &'a str,
    integrations: Vec<&'a str>,
    /// Requests that succeeded.
    notified: u64,
    /// Notifications that nobody got, whatever was tried: the history has them as failed.
    failed: u64,
    /// When the last one succeeded.
    last_at: Option<String>,
    /// Since when all requests of one integration fail, the one that has failed for the longest time.
    failing_since: Option<String>,
    /// How many there were.
    attempts: u64,
    /// What went wrong last.
    error: &'a str,
}

impl ForwardingView {
    /// The state of the fallback for `/-/ready?verbose`; `None` unless tocsin is one.
    pub(super) fn fallback(&self, is_active: bool) -> Option<String> {
        let name = self.plan.as_ref()?.options().fallback_name.as_ref()?;
        let cause = if self.is_fallback_forced { " by --delivery.fallback-on" } else { "" };
        Some(match self.stranded {
            0 if is_active => {
                format!("active as {name}: all Alertmanagers are down; no alert is stranded")
            }
            0 => "idle: no alert is stranded".to_owned(),
            1 => format!("active as {name}: 1 alert is stranded{cause}"),
            count => format!("active as {name}: {count} alerts are stranded{cause}"),
        })
    }

    /// The receivers in the order of the configuration.
    pub(super) fn receivers(&self) -> Vec<ReceiverView<'_>> {
        let receivers = self.plan.iter().flat_map(|plan| &plan.definition().receivers);
        receivers
            .map(|receiver| {
                let counts = || {
                    let all = self.integrations.iter();
                    all.filter(|(id, _)| id.receiver == receiver.name).map(|(_, counts)| counts)
                };
                let trouble: Option<&Trouble> = counts()
                    .filter_map(|counts| counts.trouble.as_ref())
                    .min_by_key(|trouble| trouble.since);
                ReceiverView {
                    name: &receiver.name,
                    integrations: receiver
                        .integrations
                        .iter()
                        .map(|integration| &*integration.kind)
                        .collect(),
                    notified: counts().map(|counts| counts.requests - counts.requests_failed).sum(),
                    failed: counts().flat_map(|counts| counts.failed.values()).sum(),
                    last_at: counts()
                        .filter_map(|counts| counts.succeeded_at)
                        .max()
                        .map(Timestamp::to_rfc3339_millis),
                    failing_since: trouble.map(|trouble| trouble.since.to_rfc3339_millis()),
                    attempts: trouble.map_or(0, |trouble| trouble.requests),
                    error: trouble.map_or("", |trouble| &trouble.error),
                }
            })
            .collect()
    }

    /// The receivers that fail, in a line; `None` if there are no receivers.
    pub(super) fn failing(&self) -> Option<String> {
        let receivers = self.receivers();
        let failing = receivers.iter().filter_map(|receiver| {
            let since = receiver.failing_since.as_ref()?;
            Some(format!("{} fails since {since}: {}", receiver.name, receiver.error))
        });
        let failing: Vec<String> = failing.collect();
        let none = || "none is failing".to_owned();
        (!receivers.is_empty())
            .then(|| if failing.is_empty() { none() } else { failing.join("; ") })
    }

    /// Adds what the store knows to a queue.
    pub(super) fn complete<'a>(&'a self, queue: &'a QueueView) -> AlertmanagerView<'a> {
        let mut sum = Balance::default();
        let its = |to: &Destination| *to.url == *queue.alertmanager;
        self.balances.iter().filter(|(to, _)| its(to)).for_each(|(_, balance)| sum.add(balance));
        let mut outcomes = BTreeMap::from([("pending", sum.pending)]);
        for outcome in Outcome::ALL {
            *outcomes.entry(outcome.name()).or_default() += sum.count(outcome);
        }
        let rejected = self.rejected.iter().filter(|(alert, _)| its(&alert.destination));
        let rejected = rejected.map(|(alert, firing)| RejectedView {
            labels: alert.labels.iter().collect(),
            firing: *firing,
            reason: &alert.reason,
            at: alert.at.to_rfc3339_millis(),
            times: alert.times,
        });
        let rejected: Vec<_> = rejected.collect();
        AlertmanagerView {
            queue,
            accepted: sum.accepted,
            outcomes,
            rejected_alias: rejected.clone(),
            rejected,
            draining: false,
        }
    }
}
