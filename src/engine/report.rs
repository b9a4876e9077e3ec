//! What the engine says of its decisions, for people: the log at debug level and the history are written from it.
//! Nothing is decided by it, and nobody pays for it while nobody listens.

use std::sync::Arc;

use xxhash_rust::xxh64::xxh64;

use crate::model::{
    Alert, Change, DeliveryId, Destination, IntegrationId, LabelSet, NotificationReason, Outcome,
    Silence, Suppression, Timestamp,
};

/// How much is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Detail {
    #[default]
    Nothing,
    /// What changes: for the history.
    Changes,
    /// Also what stays as it is, at every flush: for the log.
    Everything,
}

/// Something that happened.
#[derive(Debug, Clone, PartialEq)]
pub enum Report {
    /// An alert fires, or is resolved. The hash is that of its labels ([`hash_labels`](crate::model::hash_labels)).
    Changed {
        alert: Arc<Alert>,
        hash: u64,
        change: Change,
    },
    /// An alert that fired is resolved, since nobody has repeated it.
    TimedOut(Arc<Alert>),
    /// An alert is heard of for the first time. Only the event recorder wants to know, and of the next three.
    Created(Arc<Alert>),
    /// An alert comes into a group.
    Grouped {
        group: GroupOrigin,
        alert: Arc<Alert>,
    },
    /// Alerts leave their group: whoever is to be notified has heard that they are resolved.
    Ungrouped {
        group: GroupOrigin,
        alerts: Vec<Arc<Alert>>,
    },
    /// Somebody has made a silence here, or changed one.
    SilenceSet {
        silence: Arc<Silence>,
        is_new: bool,
    },
    /// An alert was not accepted: this rule or limit dropped it.
    Dropped {
        labels: LabelSet,
        by: String,
    },
    /// There is a new version of a silence.
    Silence(Arc<Silence>),
    /// The configuration was read, at a start or a reload.
    Configured,
    /// We start: no answer comes any more to what was on its way.
    Started,
    /// We are back: nothing was heard or decided since this time, at most.
    Away(Timestamp),
    /// The journal begins anew: all that was decided until now has been reported.
    Snapshot,
    /// What became of changes at an Alertmanager.
    Forwarded {
        to: Destination,
        outcomes: Vec<(Arc<Alert>, Change, Outcome)>,
    },
    /// An Alertmanager refuses an alert for good.
    Rejected {
        url: Arc<str>,
        alert: Arc<Alert>,
        reason: Arc<str>,
    },
    /// A group's flush begins.
    Flushing {
        group: Arc<str>,
        alerts: Vec<Arc<Alert>>,
    },
    /// Nobody is notified of these alerts by their group.
    Muted {
        group: GroupOrigin,
        reason: Suppression,
        alerts: Vec<MutedAlert>,
    },
    NotifiedByPeer(Box<PeerNotification>),
    /// A request to notify somebody leaves, or has ended.
    Notify {
        request: Box<NotifyRequest>,
        answer: NotifyAnswer,
    },
}

impl Report {
    /// Whether it says how a request of this delivery has ended.
    #[must_use]
    pub fn is_answer_to(&self, delivery: DeliveryId) -> bool {
        matches!(self, Self::Notify { request, answer }
            if request.delivery == delivery && *answer != NotifyAnswer::Awaited)
    }
}

/// Which group, and whence its settings.
#[derive(Debug, Clone, PartialEq)]
pub struct GroupOrigin {
    pub key: Arc<str>,
    pub labels: LabelSet,
    pub receiver: Arc<str>,
    /// The place of its route in the plan; `None` once a reload has taken the route away.
    pub route: Option<usize>,
}

/// An alert of which nobody is notified.
#[derive(Debug, Clone, PartialEq)]
pub struct MutedAlert {
    pub alert: Arc<Alert>,
    pub by: MutedBy,
    /// Whether that was otherwise at the flush before.
    pub is_new: bool,
}

/// What keeps people from being notified of an alert.
#[derive(Debug, Clone, PartialEq)]
pub enum MutedBy {
    Silence(Arc<Silence>),
    /// The place of the rule in the plan, and an alert that fires and inhibits.
    Inhibition {
        rule: usize,
        source: Arc<Alert>,
    },
    /// The names of time intervals.
    Time(Arc<[Arc<str>]>),
}

impl MutedBy {
    /// A number that changes when something else mutes the alert. Which alert of many inhibits it does not matter.
    pub(super) fn key(&self) -> u32 {
        let hash = match self {
            Self::Silence(silence) => xxh64(silence.id.as_bytes(), 1),
            Self::Inhibition { rule, .. } => xxh64(&rule.to_le_bytes(), 2),
            Self::Time(names) => names.iter().fold(3, |key, name| xxh64(name.as_bytes(), key)),
        };
        hash as u32 | 1
    }
}

/// A notification on its way.
#[derive(Debug, Clone, PartialEq)]
pub struct NotifyRequest {
    pub delivery: DeliveryId,
    pub group: GroupOrigin,
    pub integration: IntegrationId,
    pub reason: NotificationReason,
    /// Whether we only step in for the Alertmanagers (`--delivery.local=fallback`).
    pub fallback: bool,
    /// Which attempt it is, from 1.
    pub attempts: u32,
    /// An alert is notified as firing if it was not resolved then.
    pub flushed_at: Timestamp,
    pub alerts: Vec<Arc<Alert>>,
    /// Those that this flush keeps from people, if the event recorder wants to know.
    pub muted: Vec<Arc<Alert>>,
}

/// A peer of the cluster has notified an integration of these alerts.
#[derive(Debug, Clone, PartialEq)]
pub struct PeerNotification {
    pub at: Timestamp,
    /// Which one, if it says so.
    pub peer: Option<Arc<str>>,
    pub group: GroupOrigin,
    pub integration: IntegrationId,
    pub alerts: Vec<Arc<Alert>>,
}

/// What is known of a request.
#[derive(Debug, Clone, PartialEq)]
pub enum NotifyAnswer {
    /// It has just left.
    Awaited,
    /// It would have left: this is a shadow.
    Withheld,
    Accepted,
    /// What went wrong, and whether there is another attempt.
    Failed {
        error: String,
        is_retried: bool,
        /// Whether a request may have arrived all the same.
        unconfirmed: bool,
    },
}

/// Reports that wait to be taken, each with its time.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    pub(super) detail: Detail,
    /// Whether the event recorder listens.
    pub(super) with_events: bool,
    /// What was decided until then is known.
    pub(super) after: Timestamp,
    waiting: Vec<(Timestamp, Report)>,
}

impl Reports {
    /// Whether anybody wants to know of changes.
    pub(crate) fn is_enabled(&self) -> bool {
        self.detail >= Detail::Changes
    }

    pub(crate) fn push(&mut self, at: Timestamp, report: Report) {
        if at > self.after {
            self.waiting.push((at, report));
        }
    }

    /// Reports a change, if anybody wants to know.
    pub(crate) fn note(&mut self, at: Timestamp, report: impl FnOnce() -> Report) {
        if self.is_enabled() {
            self.push(at, report());
        }
    }

    /// Reports what only the event recorder wants to know, if it listens.
    pub(super) fn note_event(&mut self, at: Timestamp, report: impl FnOnce() -> Report) {
        if self.with_events {
            self.push(at, report());
        }
    }

    pub(super) fn count(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn take(&mut self) -> Vec<(Timestamp, Report)> {
        // As many may come again, and a list that grows is copied.
        let next = Vec::with_capacity(self.waiting.len());
        std::mem::replace(&mut self.waiting, next)
    }
}
