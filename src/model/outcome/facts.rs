//! What is known about the page of one firing.
//!
//! The journal and the history store these types, so the names and the order of their fields and
//! variants are part of both formats. On a calm day they hold no time, so that firings share them.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::confirmation::{ConfirmationSubject, UpstreamMute};
use crate::model::time::Timestamp;

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FiringFacts {
    pub phase: FiringPhase,
    pub route: PageRoute,
    /// Where it should page, or should have on an earlier route.
    pub pagers: Vec<PagerFacts>,
    pub backup: AtBackup,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FiringPhase {
    #[default]
    Firing,
    /// It has ended since the Alertmanagers were last read.
    Ended,
    /// They have been read since it ended.
    Read,
}

/// Where Alertmanager's routes led while it fired. A string lists receivers, as in `chat (slack)`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PageRoute {
    /// The next read routes it.
    #[default]
    Pending,
    /// tocsin cannot tell whether it pages.
    Unknown,
    Pagers,
    /// It must page, and reaches no pager.
    Misrouted(Arc<str>),
    /// It reaches no integration, by accident.
    NoOne(Arc<str>),
    /// It deliberately reaches no pager.
    NoPager(Arc<str>),
    /// Relabeling drops it for every Alertmanager.
    Dropped,
    /// It is a dead man's switch, `ProtectionLost` or `PagesMissed`.
    Exempt,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PagerFacts {
    /// An integration, the missing pager of a misrouted alert, or the alert if its route is unknown.
    pub pager: ConfirmationSubject,
    /// The timers of the fastest route to it.
    pub group_wait: Duration,
    pub group_interval: Duration,
    pub stage: PageStage,
    pub evidence: PageEvidence,
    /// What stood in the way while the page was due.
    pub obstacle: Option<Obstacle>,
    /// Whether tocsin was following the notification log while the page was unconfirmed. It was not
    /// if a lockout only looked like an outage.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_log: bool,
}

/// How far the firing has come at a pager, or had come when it ended.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PageStage {
    NotAccepted,
    GroupWait,
    /// Its group need not have been flushed yet.
    GroupInterval,
    /// It has met a flush.
    Flushed,
    /// Requests fail. The deadline is set only if it will hold.
    Failing {
        deadline: Option<Timestamp>,
    },
    Overdue {
        is_certain: bool,
        has_failures: bool,
    },
    /// Without the log: its deadline has passed, and no failure concerns it.
    PastDeadline,
    Muted(UpstreamMute),
    /// An Alertmanager gives no evidence. The string says why, and what to change.
    Unreadable(Arc<str>),
    /// A reload has removed its route to this pager.
    Rerouted,
}

/// Whether the pager got it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PageEvidence {
    /// Every read so far has shown that it did not.
    NotSent,
    Logged,
    /// There is no log. A request of its type has succeeded.
    Success,
    /// There is no log. Requests of its type have succeeded and failed.
    Mixed,
    Lost(LostEvidence),
}

/// Why a request may have gone unseen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LostEvidence {
    /// An Alertmanager that had the alert stopped responding, or restarted.
    AlertmanagerStopped,
    /// tocsin was down, or read too late.
    NotWatched,
    LockedOut,
    /// The log shows no page, and nothing shows whether one was attempted.
    NoCounters,
    /// A release before 0.7.0 did not record enough.
    NotRecorded,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Obstacle {
    Outage,
    /// Alertmanager missed the deadline without a failed request.
    Deadline,
    FailedRequests,
}

/// A list of strings has the backup's receivers.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AtBackup {
    /// tocsin only forwards and confirms.
    Absent,
    /// It is not due, or the alert ended before it was sent.
    #[default]
    Idle,
    /// It becomes due at this time, unless an Alertmanager accepts the alert.
    Expected(Timestamp),
    /// Only tocsin cannot reach the Alertmanagers, so the alert is left to Prometheus.
    LockedOut,
    Held(Hold),
    /// It is not due, and has an open incident for the alert.
    OpenIncident(Vec<Arc<str>>),
    Due(BackupCause),
    Failed(BackupCause),
    Paged(Vec<Arc<str>>, BackupCause),
}

/// Why tocsin does not page in Alertmanager's place.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Hold {
    Acknowledged,
    /// The fallback's own configuration mutes or discards the alert.
    Fallback,
    /// By tocsin's copy of Alertmanager's silences and rules. An inhibition has the source's name.
    Muted(UpstreamMute),
    /// Likewise, by a mute that a release before 0.7.0 did not name.
    UnnamedMute,
}

/// Why the backup is due.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum BackupCause {
    /// `failing` has the types with failed requests.
    Overdue {
        pagers: Vec<ConfirmationSubject>,
        is_certain: bool,
        failing: Vec<Arc<str>>,
    },
    /// The receivers that it reaches instead of a pager.
    Misrouted(Arc<str>),
    /// `--delivery.fallback-on`
    Forced,
    Outage {
        since: Option<Timestamp>,
    },
    NotAccepted,
    /// The reason on `PagesMissed`, or on a page of a release before 0.7.0. It may be empty.
    Recorded(Arc<str>),
}

impl PagerFacts {
    #[must_use]
    pub const fn new(
        pager: ConfirmationSubject,
        group_wait: Duration,
        group_interval: Duration,
    ) -> Self {
        let (stage, evidence) = (PageStage::GroupWait, PageEvidence::NotSent);
        Self { pager, group_wait, group_interval, stage, evidence, obstacle: None, has_log: false }
    }
}

impl PageEvidence {
    /// The evidence once a request may have gone unseen.
    #[must_use]
    pub fn after_gap(self, why: LostEvidence) -> Self {
        if self == Self::NotSent { Self::Lost(why) } else { self }
    }
}

impl FiringFacts {
    #[must_use]
    pub fn at(&self, pager: &ConfirmationSubject) -> Option<&PagerFacts> {
        self.pagers.iter().find(|at| at.pager == *pager)
    }

    /// Returns false if it deliberately goes to no pager, and the backup has nothing to do with it.
    #[must_use]
    pub fn may_page(&self) -> bool {
        !matches!(self.route, PageRoute::NoPager(_) | PageRoute::Dropped | PageRoute::Exempt)
            || !self.pagers.is_empty()
            || !matches!(self.backup, AtBackup::Idle | AtBackup::Absent)
    }

    /// How long after its end a page can still arrive. A flush can retry until its group's next one.
    #[must_use]
    pub fn retry_time(&self) -> Duration {
        let unconfirmed = self.pagers.iter().filter(|at| at.evidence != PageEvidence::Logged);
        let waits = unconfirmed.map(|at| at.group_wait.saturating_add(at.group_interval));
        waits.max().unwrap_or_default()
    }

    /// Why the backup is due for a firing that is overdue.
    #[must_use]
    pub fn overdue_cause(&self) -> BackupCause {
        if let PageRoute::Misrouted(receivers) = &self.route {
            return BackupCause::Misrouted(Arc::clone(receivers));
        }
        let (mut pagers, mut is_any_certain, mut failing) = (Vec::new(), false, Vec::new());
        for at in &self.pagers {
            let PageStage::Overdue { is_certain, has_failures } = at.stage else { continue };
            let ConfirmationSubject::Integration(id) = &at.pager else { continue };
            pagers.push(at.pager.clone());
            is_any_certain |= is_certain;
            if has_failures && !failing.contains(&id.kind) {
                failing.push(Arc::clone(&id.kind));
            }
        }
        if pagers.is_empty() {
            pagers.push(ConfirmationSubject::Pager);
            is_any_certain = true;
        }
        BackupCause::Overdue { pagers, is_certain: is_any_certain, failing }
    }
}
