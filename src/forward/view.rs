//! Read-only views for `GET /api/v1/alertmanagers`, `GET /api/v1/queues` and `tocsin queues`.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::alertmanager::Alertmanager;
use super::chain::{PeerInfo, leads_through};
use super::health::LastResponse;
use crate::discovery::Failure;
use crate::model::{Destination, Timestamp};

/// The push URLs of all Alertmanagers, ordered by set and then by URL.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Discovered {
    /// The targets that receive alerts.
    pub active: Vec<Arc<str>>,
    /// Targets dropped by relabeling, with their original URLs, and this tocsin's own listeners.
    pub dropped: Vec<Arc<str>>,
    /// The rules that dropped any of them.
    pub dropping_rules: BTreeSet<TargetRule>,
    /// The rules that dropped the targets of sets that have none left.
    pub dropped_by: BTreeSet<TargetRule>,
    /// The targets that are not addresses.
    pub errors: Vec<Failure>,
    /// One element per active target that is not failing; `Some` if it is a tocsin.
    pub healthy: Vec<Option<PeerInfo>>,
    /// The longest `resolve_timeout` of any Alertmanager.
    pub resolve_timeout: Option<Duration>,
}

/// One of an entry's `relabel_configs`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TargetRule {
    /// The entry's location.
    pub entry: String,
    pub index: usize,
}

impl fmt::Display for TargetRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "relabel_configs[{}] of the entry at {}", self.index, self.entry)
    }
}

impl Discovered {
    /// The number of active targets that are failing.
    pub fn failing(&self) -> usize {
        self.active.len() - self.healthy.len()
    }

    /// Whether the tocsin with this ID is a healthy target.
    pub fn has(&self, id: &str) -> bool {
        self.healthy.iter().flatten().any(|tocsin| &*tocsin.id == id)
    }

    /// The shortest chain of tocsin IDs from `own` to an instance that notifies, avoiding `asking`.
    pub fn path(&self, own: &str, asking: &str) -> Option<String> {
        let path = |known: &Option<PeerInfo>| match known {
            None => Some(own.to_owned()),
            Some(tocsin) if tocsin.notifies(own) && !leads_through(&tocsin.path, asking) => {
                Some(format!("{own},{}", tocsin.path))
            }
            Some(_) => None,
        };
        self.healthy.iter().filter_map(path).min_by_key(String::len)
    }
}

/// The queue of one Alertmanager.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct QueueView {
    /// The push URL.
    pub alertmanager: String,
    /// The hash of its entry. Two entries can have the same URL, as for two tenants.
    #[serde(skip)]
    pub set: [u8; 16],
    /// The number of queued alerts.
    pub length: usize,
    pub capacity: usize,
    /// The number of alerts in the current request.
    pub in_flight: usize,
    /// When the oldest alert was queued.
    pub oldest: Option<String>,
    /// Whether more alerts wait in the store because the queue was full.
    pub behind: bool,
    /// Whether resolves wait until it has the firing alerts, after a restart or an outage, or until
    /// its status shows whether it has restarted.
    pub holds_resolves: bool,
    /// Whether requests are failing. Rejecting individual alerts does not count.
    pub failing: bool,
    #[serde(rename = "lastAnswer")]
    pub last_response: Option<LastResponse>,
    /// When the next retry is due after a failure.
    pub back_off_until: Option<String>,
    /// The target's ID, if it is a tocsin.
    pub tocsin: Option<String>,
    /// Problems that do not make requests fail, for `/-/ready?verbose`.
    #[serde(skip)]
    pub warnings: Vec<String>,
}

impl QueueView {
    pub(crate) fn leads_to(&self, destination: &Destination) -> bool {
        self.set == destination.set && *self.alertmanager == *destination.url
    }

    /// Whether one of `all` has the same URL, but another entry.
    pub(crate) fn shares_url(&self, all: &[Self]) -> bool {
        all.iter().any(|other| other.alertmanager == self.alertmanager && other.set != self.set)
    }

    pub(super) fn of(alertmanager: &Alertmanager, instant: Instant, now: Timestamp) -> Self {
        let back_off_until =
            alertmanager.health.backoff(instant).map(|until| now + (until - instant));
        Self {
            alertmanager: alertmanager.destination.url.to_string(),
            set: alertmanager.destination.set,
            length: alertmanager.len(),
            capacity: alertmanager.queue.capacity(),
            in_flight: alertmanager.in_flight.map_or(0, |in_flight| in_flight.count),
            oldest: alertmanager.oldest().map(Timestamp::to_rfc3339_millis),
            behind: alertmanager.queue.is_behind(),
            holds_resolves: alertmanager.holds_resolves(),
            failing: alertmanager.is_failing() || alertmanager.health.blocked.is_some(),
            // An accepted probe must not hide that alerts are blocked.
            last_response: match (&alertmanager.health.last_response, &alertmanager.health.blocked)
            {
                (Some(last), Some(blocked)) if last.delivered => Some(blocked.clone()),
                (last, _) => last.clone(),
            },
            back_off_until: back_off_until.map(Timestamp::to_rfc3339_millis),
            tocsin: alertmanager.tocsin.as_ref().map(|tocsin| tocsin.id.to_string()),
            warnings: alertmanager.observed.warnings(),
        }
    }
}
