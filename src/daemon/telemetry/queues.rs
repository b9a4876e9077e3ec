//! The delivery state of Alertmanagers and receivers, for `GET /api/v1/queues` and
//! `/-/ready?verbose`.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::last_delivered::{LastDelivered, LastDeliveredView};
use crate::confirm::ConfirmationCounts;
use crate::discovery::Failure;
use crate::engine::Audience;
use crate::engine::{Engine, FailureStreak, IntegrationCounts, Plan, Root};
use crate::forward::QueueView;
use crate::model::{Balance, ChangeOutcome, Destination, IntegrationId, RejectedAlert, Timestamp};

/// A copy of the engine's delivery state.
#[derive(Debug, Default)]
pub(crate) struct ForwardingView {
    /// The outcomes of changes per Alertmanager. The URL is empty for an entry with none
    /// discovered.
    pub(crate) balances: Vec<(Destination, Balance)>,
    /// The destination of each firing that has ended, and is still to be delivered.
    pending_late: Vec<Destination>,
    /// Permanently rejected alerts, oldest first, each with whether it is still firing.
    pub(crate) rejected: Vec<(RejectedAlert, bool)>,
    /// `None` without an `alertmanager.yml`.
    pub(crate) plan: Option<Arc<Plan>>,
    /// Request counts since startup.
    pub(crate) integrations: BTreeMap<IntegrationId, IntegrationCounts>,
    pub(crate) last_delivered: LastDelivered,
    pub(crate) missed: MissedAlerts,
    /// How many alerts are stranded.
    pub(crate) stranded: usize,
    /// Whether an alert that matches `--delivery.fallback-on` fires.
    pub(crate) is_backup_forced: bool,
}

/// Alerts that were not delivered anywhere. The field names are part of the JSON API.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(crate) struct MissedAlerts {
    /// Alerts that resolved before they could be forwarded or notified.
    pub(crate) unnoticed: u64,
    /// Firing alerts that every Alertmanager rejects.
    pub(crate) refused: u64,
    /// `--alerts.per-alertname-limit`, and how many alerts it has dropped since startup.
    pub(crate) limit: usize,
    pub(crate) limited: u64,
}

impl MissedAlerts {
    /// The line of `/-/ready?verbose`. `confirmation` is `None` without `--delivery.confirm`.
    pub(crate) fn describe(&self, confirmation: Option<&ConfirmationCounts>) -> String {
        let (overdue, unknown) = confirmation.map_or((0, 0), |all| (all.overdue, all.unknown));
        let mut parts = Vec::new();
        if overdue > 0 {
            parts.push(format!("{overdue} overdue: accepted by an Alertmanager, but not notified"));
        }
        if let Some(count) = confirmation.map(|all| all.misrouted).filter(|count| *count > 0) {
            parts.push(format!("{count} misrouted: no route leads to a pager"));
        }
        if self.unnoticed > 0 {
            let count = self.unnoticed;
            parts.push(format!(
                "{count} missed: resolved before they could be forwarded or notified"
            ));
        }
        if unknown > 0 {
            parts.push(format!("{unknown} forwarded, but cannot be confirmed"));
        }

        if parts.is_empty() {
            parts.push("none missed".to_owned());
        }

        if self.refused > 0 {
            parts.push(format!(
                "{} rejected by every Alertmanager: see `tocsin rejected`",
                self.refused
            ));
        }
        if self.limited > 0 {
            parts.push(format!(
                "{} dropped by --alerts.per-alertname-limit={}",
                self.limited, self.limit
            ));
        }
        parts.join("; ")
    }
}

/// The data of `GET /api/v1/queues`. The commands skip the fields that they do not show.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Queues {
    pub(crate) alertmanagers: Vec<AlertmanagerView>,
    /// `None` without `--delivery.confirm`.
    pub(crate) confirmation: Option<ConfirmationView>,
    pub(crate) discovery_errors: Vec<Failure>,
    /// The push URLs of the first dropped targets.
    pub(crate) dropped_targets: Vec<String>,
    pub(crate) dropped_target_count: usize,
    /// The relabeling rules that dropped them.
    pub(crate) dropped_target_rules: Vec<String>,
    /// The relabeling rules that leave an entry without Alertmanagers.
    pub(crate) targets_dropped_by: Vec<String>,
    /// Each entry whose alerts wait for its tenant's file, with the error.
    pub(crate) held_entries: Vec<String>,
    /// The changes that are pending for entries without Alertmanagers.
    pub(crate) undiscovered: u64,
    /// Whether Alertmanagers are configured.
    pub(crate) forwards: bool,
    pub(crate) shadow: bool,
    pub(crate) reload_error: Option<String>,
    pub(crate) started: String,
    #[serde(skip_deserializing, rename = "unheard")]
    pub(crate) missed: MissedAlerts,
    pub(crate) receivers: Vec<ReceiverView>,
    #[serde(skip_deserializing)]
    pub(crate) journal: JournalView,
    #[serde(skip_deserializing)]
    pub(crate) cluster: Option<ClusterMembers>,
}

#[derive(Debug, Default, Serialize)]
pub(crate) struct JournalView {
    pub(crate) durable: bool,
    pub(crate) bytes: u64,
}

#[derive(Debug, Serialize)]
pub(crate) struct ClusterMembers {
    pub(crate) status: &'static str,
    pub(crate) members: Vec<String>,
}

/// The states of confirmation, in the order in which they are printed.
const STATES: [&str; 8] = [
    "confirmed",
    "waiting",
    "muted",
    "overdue",
    "unknown",
    "excluded",
    "misrouted",
    "no_failure_seen",
];

/// The result of confirmation's last round.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ConfirmationView {
    pub(crate) read_at: Option<String>,
    /// The number of firing alerts by state.
    pub(crate) alerts: BTreeMap<String, usize>,
    pub(crate) logs: Vec<LogView>,
    /// Why alerts are unknown although a log is readable.
    pub(crate) unknown_reasons: Vec<String>,
}

impl ConfirmationView {
    /// Formats `1 confirmed, 0 waiting, …`.
    pub(crate) fn counts(&self) -> String {
        let counts = STATES.into_iter().filter_map(|state| {
            let name = if state == "no_failure_seen" { "probably notified" } else { state };
            Some(format!("{} {name}", self.alerts.get(state)?))
        });
        Vec::from_iter(counts).join(", ")
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct LogView {
    pub(crate) alertmanager: String,
    /// Why its notification log cannot be read.
    pub(crate) error: Option<String>,
    /// Whether its failure counters decide instead.
    pub(crate) by_counters: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct AlertmanagerView {
    #[serde(flatten)]
    pub(crate) queue: QueueView,
    /// Its entry's position, if another entry has the same URL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) entry: Option<String>,
    /// Changes accepted for this Alertmanager.
    accepted: u64,
    /// Those changes by outcome.
    pub(crate) outcomes: BTreeMap<String, u64>,
    pub(crate) late: LateView,
    /// The alerts that it rejected permanently, oldest first.
    pub(crate) rejected: Vec<RejectedView>,
}

/// The firings that ended before the Alertmanager had them.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LateView {
    pub(crate) pending: usize,
    pub(crate) delivered: u64,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RejectedView {
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) firing: bool,
    pub(crate) reason: String,
    pub(crate) at: String,
    pub(crate) times: u64,
}

/// The totals of a receiver's integrations since startup.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ReceiverView {
    name: Arc<str>,
    /// Whether it belongs to the local routes beside a backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    local_routes: bool,
    integrations: Vec<Arc<str>>,
    /// Requests that succeeded.
    notified: u64,
    /// Notifications that failed after all retries.
    failed: u64,
    /// The time of the last successful request, even before the startup.
    last_at: Option<String>,
    /// The same for each integration.
    #[serde(skip_deserializing)]
    last_delivered: Vec<LastDeliveredView>,
    /// The start of the longest current failure streak among the integrations.
    failing_since: Option<String>,
    /// The requests in that streak.
    attempts: u64,
    /// Its latest error.
    error: String,
}

impl ReceiverView {
    /// Says since when it has been failing, and why. `None` unless it is.
    pub(crate) fn failure(&self) -> Option<String> {
        let since = self.failing_since.as_ref()?;
        Some(format!("{} has been failing since {since}: {}", self.name, self.error))
    }
}

impl ForwardingView {
    /// `limited` is the number of alerts dropped by `--alerts.per-alertname-limit`.
    pub(crate) fn collect(engine: &Engine, limited: u64, now: Timestamp) -> Self {
        let ledger = engine.ledger();
        let delivery = engine.delivery();
        let fires = |labels| {
            engine.alerts().get(labels).is_some_and(|known| known.fires(Audience::Routes, now))
        };
        let undelivered = engine.undelivered(now);
        Self {
            balances: ledger.balances().map(|(to, balance)| (to.clone(), *balance)).collect(),
            rejected: ledger
                .rejected()
                .map(|alert| (alert.clone(), fires(&alert.labels)))
                .collect(),
            pending_late: ledger
                .pending_late(engine.alerts(), now)
                .map(|it| it.1.clone())
                .collect(),
            plan: delivery.plan().cloned(),
            stranded: delivery.stranded(),
            is_backup_forced: delivery.is_backup_forced(),
            integrations: delivery.counts().integrations.clone(),
            last_delivered: LastDelivered::new(delivery.plan(), &delivery.counts().integrations),
            missed: MissedAlerts {
                unnoticed: undelivered.unnoticed,
                refused: undelivered.rejected,
                limit: engine.limits().per_alertname,
                limited,
            },
        }
    }

    /// The state of the backup for `/-/ready?verbose`; `None` unless tocsin is one.
    pub(crate) fn backup(&self, is_active: bool) -> Option<String> {
        let name = self.plan.as_ref()?.options().fallback_name.as_ref()?;
        let cause = if self.is_backup_forced { " (--delivery.fallback-on)" } else { "" };
        Some(match self.stranded {
            0 if is_active => {
                format!("active as {name}: all Alertmanagers are down; no alert needs the backup")
            }
            0 => "idle: no alert needs the backup".to_owned(),
            1 => format!("active as {name}: 1 alert needs the backup{cause}"),
            count => format!("active as {name}: {count} alerts need the backup{cause}"),
        })
    }

    /// The receivers in the order of the configuration.
    pub(crate) fn receivers(&self) -> Vec<ReceiverView> {
        let receivers = self.plan.iter().flat_map(|plan| &plan.definition().receivers);
        receivers
            .map(|receiver| {
                let counts = || {
                    let all = self.integrations.iter();
                    all.filter(|(id, _)| id.receiver == receiver.name).map(|(_, counts)| counts)
                };
                let streak: Option<&FailureStreak> = counts()
                    .filter_map(|counts| counts.failure_streak.as_ref())
                    .min_by_key(|streak| streak.since);

                ReceiverView {
                    name: Arc::clone(&receiver.name),
                    local_routes: self.plan.iter().any(|it| {
                        it.has_backup() && it.root_of_receiver(&receiver.name) == Root::Local
                    }),
                    integrations: receiver
                        .integrations
                        .iter()
                        .map(|integration| Arc::clone(&integration.kind))
                        .collect(),
                    notified: counts().map(|counts| counts.requests - counts.requests_failed).sum(),
                    failed: counts().flat_map(|counts| counts.failed.values()).sum(),
                    last_at: counts()
                        .filter_map(|counts| counts.succeeded_at)
                        .max()
                        .map(Timestamp::to_rfc3339_millis),
                    last_delivered: self.last_delivered.of_receiver(&receiver.name),
                    failing_since: streak.map(|streak| streak.since.to_rfc3339_millis()),
                    attempts: streak.map_or(0, |streak| streak.requests),
                    error: streak.map(|streak| streak.error.to_string()).unwrap_or_default(),
                }
            })
            .collect()
    }

    /// One line about the failing receivers; `None` if there are no receivers.
    pub(crate) fn failing(&self) -> Option<String> {
        let receivers = self.receivers();
        let failing = Vec::from_iter(receivers.iter().filter_map(ReceiverView::failure));
        let none = || "none is failing".to_owned();
        (!receivers.is_empty())
            .then(|| if failing.is_empty() { none() } else { failing.join("; ") })
    }

    /// Combines a queue with the engine's counts for its Alertmanager. `entry` is set if its URL is
    /// ambiguous.
    pub(crate) fn complete(&self, queue: QueueView, entry: Option<String>) -> AlertmanagerView {
        let mut sum = Balance::default();
        // Where the URL suffices, it also finds the rejections from before a change of the entry.
        let is_this_one = |to: &Destination| {
            if entry.is_some() { queue.leads_to(to) } else { *to.url == *queue.alertmanager }
        };
        self.balances
            .iter()
            .filter(|(to, _)| is_this_one(to))
            .for_each(|(_, balance)| sum.add(balance));
        let mut outcomes = BTreeMap::from([("pending".to_owned(), sum.pending)]);
        for outcome in ChangeOutcome::ALL {
            *outcomes.entry(outcome.name().to_owned()).or_default() += sum.count(outcome);
        }

        let late = LateView {
            pending: self.pending_late.iter().filter(|to| is_this_one(to)).count(),
            delivered: sum.count(ChangeOutcome::DeliveredLate),
        };

        let rejected = self.rejected.iter().filter(|(alert, _)| is_this_one(&alert.destination));
        let rejected = rejected.map(|(alert, firing)| RejectedView {
            labels: alert.labels.iter().map(|(name, value)| (name.into(), value.into())).collect(),
            firing: *firing,
            reason: alert.reason.to_string(),
            at: alert.at.to_rfc3339_millis(),
            times: alert.times,
        });
        let rejected: Vec<_> = rejected.collect();

        AlertmanagerView { queue, entry, accepted: sum.accepted, late, outcomes, rejected }
    }
}
