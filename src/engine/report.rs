//! Reports of the engine's decisions, from which the history and the debug log are written.
//!
//! The engine keeps only its present state, so it cannot say tomorrow why an alert did not page
//! tonight. It therefore reports each decision when it makes it. Reports never influence a
//! decision, and are not built while reporting is off.
//!
//! A firing's *facts* are what is recorded of its routes and deliveries. The *plan* is the compiled
//! configuration. The *event recorder* is Alertmanager's feature of that name.

use std::sync::Arc;

use xxhash_rust::xxh64::xxh64;

use super::decision::FiringDecision;
use crate::model::{
    Alert, Change, ChangeOutcome, Confirmation, DeliveryId, Destination, FailureReason,
    Fingerprint, FiringFacts, IntegrationId, LabelSet, NotificationReason, Silence, Suppression,
    Timestamp, UpstreamNotification,
};

/// How much is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum ReportLevel {
    #[default]
    Nothing,
    /// Changes only, for the history.
    Changes,
    /// Every flush, even if nothing changed, for the debug log.
    Everything,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Report {
    /// An alert fired or resolved. `hash` is the `hash_labels` of its labels.
    Changed {
        alert: Arc<Alert>,
        hash: u64,
        change: Change,
    },
    /// A firing alert was not resent before its `endsAt`.
    TimedOut(Arc<Alert>),
    /// An alert is new to the store. This and the next three are only for the event recorder.
    Created(Arc<Alert>),
    /// An alert joined a group.
    Grouped {
        group: GroupOrigin,
        alert: Arc<Alert>,
    },
    /// Resolved alerts left their group after a successful flush.
    Ungrouped {
        group: GroupOrigin,
        alerts: Vec<Arc<Alert>>,
    },
    /// A user created or updated a silence on this instance.
    SilenceSet {
        silence: Arc<Silence>,
        is_new: bool,
    },
    /// A pushed alert was dropped by the named rule or limit.
    Dropped {
        labels: LabelSet,
        by: String,
    },
    /// A push was rejected with this HTTP status. `labels` is empty if its alerts are unknown.
    PushRejected {
        labels: LabelSet,
        status: u16,
        reason: String,
    },
    /// A new version of a silence, from any source.
    Silence(Arc<Silence>),
    /// An acknowledgement covers the alert's firing, which began at `since`. It may be reported more
    /// than once.
    Acknowledged {
        silence: Arc<Silence>,
        alert: Arc<Alert>,
        since: Timestamp,
    },
    /// The configuration was loaded, at startup or on a reload.
    Configured,
    /// tocsin started. Requests that were in flight will get no response.
    Started,
    /// tocsin was down or suspended, from this time at the earliest.
    Downtime(Timestamp),
    /// A snapshot begins, and every earlier decision has been reported.
    Snapshot,
    /// The outcomes of changes at an Alertmanager.
    Forwarded {
        to: Destination,
        outcomes: Vec<(Arc<Alert>, Change, ChangeOutcome)>,
    },
    /// An Alertmanager rejected an alert permanently.
    Rejected {
        url: Arc<str>,
        alert: Arc<Alert>,
        reason: Arc<str>,
    },
    /// Requests to an Alertmanager have started to fail with this error, or have stopped failing.
    Outage {
        url: Arc<str>,
        error: Option<String>,
        /// When the first failed request was sent, or the first successful one ended.
        at: Timestamp,
    },
    /// The decisions since the previous such report, oldest first.
    Decided(Vec<FiringDecision>),
    /// The new facts of firings since the previous such report, oldest first.
    Facts(Vec<RecordedFacts>),
    /// A group's flush begins.
    Flushing {
        group: Arc<str>,
        alerts: Vec<Arc<Alert>>,
    },
    /// A group's flush dropped these alerts.
    Muted {
        group: GroupOrigin,
        reason: Suppression,
        alerts: Vec<MutedAlert>,
    },
    NotifiedByPeer(Box<PeerNotification>),
    /// With `--delivery.confirm`: an Alertmanager's log has an entry that tocsin has not seen since
    /// its startup. It may be older than the firing that it confirms.
    NotifiedByAlertmanager(Box<UpstreamNotification>),
    /// With `--delivery.confirm`: these states of a firing alert have changed.
    Confirmations {
        alert: Arc<Alert>,
        changed: Vec<Confirmation>,
    },
    /// A notification request started or ended.
    Notify {
        request: Box<NotifyRequest>,
        answer: RequestStatus,
    },
    /// A request of `receiver_tests` ended. Its alert is made up, and is not in the store.
    Tested {
        request: Box<NotifyRequest>,
        answer: RequestStatus,
    },
}

impl Report {
    /// Returns true if this reports the end of a request of `delivery`.
    #[must_use]
    pub fn is_response_to(&self, delivery: DeliveryId) -> bool {
        matches!(self, Self::Notify { request, answer }
            if request.delivery == delivery && *answer != RequestStatus::InFlight)
    }
}

/// What is known about a firing from one time on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedFacts {
    pub at: Timestamp,
    /// The `hash_labels` of the alert.
    pub alert: u64,
    pub starts_at: Timestamp,
    pub facts: Arc<FiringFacts>,
}

/// Identifies a group and its route.
#[derive(Debug, Clone, PartialEq)]
pub struct GroupOrigin {
    pub key: Arc<str>,
    pub labels: LabelSet,
    pub receiver: Arc<str>,
    /// The route's index in the plan. `None` once a reload has removed the route.
    pub route: Option<usize>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct MutedAlert {
    pub alert: Arc<Alert>,
    pub by: MutedBy,
    /// Whether the cause differs from the previous flush.
    pub is_new: bool,
}

/// What mutes an alert.
#[derive(Debug, Clone, PartialEq)]
pub enum MutedBy {
    Silence(Arc<Silence>),
    /// The rule's index in the plan, and a firing source alert.
    Inhibition {
        rule: usize,
        source: Arc<Alert>,
    },
    /// The names of time intervals.
    Time(Arc<[Arc<str>]>),
}

impl MutedBy {
    /// A nonzero hash of the cause, to detect when it changes. Sources of the same inhibition rule
    /// count as one cause.
    pub(super) fn key(&self) -> u32 {
        let hash = match self {
            Self::Silence(silence) => xxh64(silence.id.as_bytes(), 1),
            Self::Inhibition { rule, .. } => xxh64(&rule.to_le_bytes(), 2),
            Self::Time(names) => names.iter().fold(3, |key, name| xxh64(name.as_bytes(), key)),
        };
        hash as u32 | 1
    }
}

/// One attempt to send a notification.
#[derive(Debug, Clone, PartialEq)]
pub struct NotifyRequest {
    pub delivery: DeliveryId,
    pub group: GroupOrigin,
    pub integration: IntegrationId,
    pub reason: NotificationReason,
    /// Whether it is sent because an acknowledgement has ended, although `reason` calls its alerts new.
    pub is_after_acknowledgement: bool,
    /// Whether tocsin is standing in for the Alertmanagers (`--delivery.local=fallback`).
    pub backup: bool,
    /// Why the request's alerts need the backup. Only set while the request is in flight.
    pub fallback_reason: String,
    /// The number of this attempt, from 1.
    pub attempts: u32,
    /// An alert is sent as firing if it was not resolved at this time.
    pub flushed_at: Timestamp,
    pub alerts: Vec<Arc<Alert>>,
    /// The alerts that are new to the integration, if `reason` is `NewAlertsAdded`.
    pub newly_firing: Arc<[Fingerprint]>,
    /// The alerts that the flush dropped. Empty unless the event recorder is on.
    pub muted: Vec<Arc<Alert>>,
}

/// A notification that a peer sent.
#[derive(Debug, Clone, PartialEq)]
pub struct PeerNotification {
    pub at: Timestamp,
    /// The peer's name, if its log entry has one.
    pub peer: Option<Arc<str>>,
    pub group: GroupOrigin,
    pub integration: IntegrationId,
    pub alerts: Vec<Arc<Alert>>,
}

/// The status of a notification request.
#[derive(Debug, Clone, PartialEq)]
pub enum RequestStatus {
    /// The request has just started.
    InFlight,
    /// Shadow mode did not send it.
    Withheld,
    Accepted,
    Failed {
        error: String,
        reason: FailureReason,
        is_retried: bool,
        /// Whether a request may have arrived anyway.
        unconfirmed: bool,
    },
}

/// The reports that the caller has not taken yet, each with its time.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    pub(super) detail: ReportLevel,
    /// Whether the event recorder is on.
    pub(super) with_events: bool,
    /// Reports up to this time are discarded.
    pub(super) after: Timestamp,
    waiting: Vec<(Timestamp, Report)>,
    /// Nearly every alert causes a decision, so the decisions share one report.
    decisions: Vec<FiringDecision>,
    /// The facts share one report too.
    facts: Vec<RecordedFacts>,
}

impl Reports {
    pub(crate) fn is_enabled(&self) -> bool {
        self.detail >= ReportLevel::Changes
    }

    pub(crate) fn push(&mut self, at: Timestamp, report: Report) {
        if at > self.after {
            self.waiting.push((at, report));
        }
    }

    /// Builds and adds a report if reporting is on.
    pub(crate) fn note(&mut self, at: Timestamp, report: impl FnOnce() -> Report) {
        if self.is_enabled() {
            self.push(at, report());
        }
    }

    /// Builds and adds a report if the event recorder is on.
    pub(super) fn note_event(&mut self, at: Timestamp, report: impl FnOnce() -> Report) {
        if self.with_events {
            self.push(at, report());
        }
    }

    pub(super) fn decide(&mut self, now: Timestamp, decision: FiringDecision) {
        if self.is_enabled() && now > self.after {
            self.decisions.push(decision);
        }
    }

    pub(super) fn record_facts(&mut self, facts: RecordedFacts) {
        if self.is_enabled() && facts.at > self.after {
            self.facts.push(facts);
        }
    }

    pub(super) fn count(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn take(&mut self) -> Vec<(Timestamp, Report)> {
        if let Some(last) = self.decisions.last() {
            let at = self.waiting.last().map_or(last.at, |(at, _)| last.at.max(*at));
            self.waiting.push((at, Report::Decided(std::mem::take(&mut self.decisions))));
        }
        if let Some(last) = self.facts.last() {
            let at = self.waiting.last().map_or(last.at, |(at, _)| last.at.max(*at));
            self.waiting.push((at, Report::Facts(std::mem::take(&mut self.facts))));
        }
        // The next batch is probably as large, so avoid regrowing the vector.
        let next = Vec::with_capacity(self.waiting.len());
        std::mem::replace(&mut self.waiting, next)
    }
}
