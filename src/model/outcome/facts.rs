//! What is known about the page of one firing: where Alertmanager should have sent it, what
//! happened at each pager, and what the backup did.
//!
//! Alertmanager keeps no record of an ended alert. So the engine records these facts while the
//! alert fires, and `judge` derives the outcome from them alone.
//!
//! The journal and the history store these types, so the names and the order of their fields and
//! variants are part of both formats. Unless something fails, they hold no timestamp, so that many
//! firings can share one value.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::confirmation::{ConfirmationSubject, UpstreamMute};
use crate::model::time::Timestamp;

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FiringFacts {
    pub phase: FiringPhase,
    pub route: PageRoute,
    /// The pagers that should get the firing, or should have on an earlier route.
    pub pagers: Vec<PagerFacts>,
    pub backup: AtBackup,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FiringPhase {
    #[default]
    Firing,
    /// The firing has ended since the Alertmanagers were last read.
    Ended,
    /// The Alertmanagers have been read since the firing ended.
    Read,
}

/// Where Alertmanager's routes led while the alert fired. A string lists receivers, as in
/// `chat (slack)`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PageRoute {
    /// The alert has not been routed yet. The next read of the Alertmanagers does that.
    #[default]
    Pending,
    /// tocsin cannot tell whether the alert pages.
    Unknown,
    /// The alert reaches at least one pager.
    Pagers,
    /// The alert must page, and reaches no pager.
    Misrouted(Arc<str>),
    /// The alert reaches no integration, by accident.
    NoOne(Arc<str>),
    /// The alert deliberately reaches no pager.
    NoPager(Arc<str>),
    /// Relabeling drops the alert for every Alertmanager.
    Dropped,
    /// The alert is a dead man's switch, `ProtectionLost` or `PagesMissed`.
    Exempt,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PagerFacts {
    /// An integration, the missing pager of a misrouted alert, or the alert if its route is unknown.
    pub pager: ConfirmationSubject,
    /// The timers of the fastest route to the pager.
    pub group_wait: Duration,
    pub group_interval: Duration,
    pub stage: PageStage,
    pub evidence: PageEvidence,
    /// What stood in the way while the page was due.
    pub obstacle: Option<Obstacle>,
    /// Whether tocsin was reading the notification log while the page was unconfirmed. False if the
    /// Alertmanagers only seemed to be down, because tocsin alone could not reach them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_log: bool,
}

/// How far the firing has come at a pager, or had come when it ended.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PageStage {
    /// No Alertmanager has accepted the firing, although `group_wait` has passed.
    NotAccepted,
    /// The firing is younger than `group_wait`.
    GroupWait,
    /// The alert's group need not have been flushed yet.
    GroupInterval,
    /// The alert's group has been flushed with it.
    Flushed,
    /// Requests to the pager fail, or no route leads to one. `deadline` is when the alert becomes
    /// overdue, unless that time can still change.
    Failing {
        deadline: Option<Timestamp>,
    },
    /// The deadline has passed without a page. `is_certain` is false if that rests on counters that
    /// may be another integration's. `has_failures` is true if Alertmanager counted failed
    /// requests.
    Overdue {
        is_certain: bool,
        has_failures: bool,
    },
    /// Without the log: the deadline has passed, and no counted failure concerns the alert.
    PastDeadline,
    Muted(UpstreamMute),
    /// An Alertmanager gives no evidence. The string says why, and what to change.
    Unreadable(Arc<str>),
    /// A reload has removed the alert's route to this pager.
    Rerouted,
    /// As `NotAccepted`, but the firing has ended, and late delivery can still page for it.
    Late,
}

/// Whether the pager got the firing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PageEvidence {
    /// Every read so far has shown no page.
    NotSent,
    /// Alertmanager's notification log has the page.
    Logged,
    /// There is no log. A request of the pager's type has succeeded.
    Success,
    /// There is no log. Requests of the pager's type have succeeded and failed.
    Mixed,
    /// A page may have been sent without tocsin seeing it.
    Lost(LostEvidence),
}

/// Why a request may have gone unseen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LostEvidence {
    /// An Alertmanager that had the alert stopped responding, or restarted.
    AlertmanagerStopped,
    /// tocsin was down, or read too late.
    NotWatched,
    /// tocsin could not reach Alertmanager, while Prometheus could.
    LockedOut,
    /// The log shows no page, and nothing shows whether one was attempted.
    NoCounters,
    /// A release before 0.7.0 did not record enough.
    NotRecorded,
}

/// What kept a due page from being sent. A later variant is more specific, and replaces an earlier
/// one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Obstacle {
    /// No Alertmanager accepted the alert, or all of them stopped.
    Outage,
    /// Alertmanager missed the deadline without a failed request.
    Deadline,
    /// Requests of the pager's type failed.
    FailedRequests,
}

/// What has become of the firing at the backup. A list of strings has the backup's receivers.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AtBackup {
    /// There is no backup. tocsin only forwards and confirms.
    Absent,
    /// The alert does not need the backup, or ended before its page was sent.
    #[default]
    Idle,
    /// The alert will need the backup at this time, unless an Alertmanager accepts it.
    Expected(Timestamp),
    /// Only tocsin cannot reach the Alertmanagers, so the alert is left to Prometheus.
    LockedOut,
    /// tocsin withholds the page, for this reason.
    Held(Hold),
    /// The alert does not need the backup, which still has an open incident for it.
    OpenIncident(Vec<Arc<str>>),
    /// The alert needs the backup, and its page is on the way.
    Due(BackupCause),
    /// The request to the backup has failed.
    Failed(BackupCause),
    Paged(Vec<Arc<str>>, BackupCause),
}

/// Why tocsin does not page in Alertmanager's place.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Hold {
    Acknowledged,
    /// The backup's own configuration mutes or discards the alert.
    Fallback,
    /// tocsin's copy of Alertmanager's silences and rules mutes the alert. An inhibition has the
    /// source's name.
    Muted(UpstreamMute),
    /// As `Muted`, recorded by a release before 0.7.0, which did not name the mute.
    UnnamedMute,
}

/// Why the alert needs the backup.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum BackupCause {
    /// These `pagers` have missed the deadline. `failing` has the integration types with failed
    /// requests.
    Overdue { pagers: Vec<ConfirmationSubject>, is_certain: bool, failing: Vec<Arc<str>> },
    /// The alert must page, and reaches only these receivers, which have no pager.
    Misrouted(Arc<str>),
    /// `--delivery.fallback-on`
    Forced,
    /// All Alertmanagers are down.
    Outage { since: Option<Timestamp> },
    /// No Alertmanager has accepted the alert in time.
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

    /// Says whether late delivery can still make up for an outage.
    pub fn set_late(&mut self, may_be_late: bool) {
        let is_owed = may_be_late
            && (self.evidence, self.obstacle) == (PageEvidence::NotSent, Some(Obstacle::Outage));
        if matches!(self.stage, PageStage::NotAccepted | PageStage::Late) {
            self.stage = if is_owed { PageStage::Late } else { PageStage::NotAccepted };
        }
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
    /// The facts about the firing's page to one pager.
    #[must_use]
    pub fn page_to(&self, pager: &ConfirmationSubject) -> Option<&PagerFacts> {
        self.pagers.iter().find(|page| page.pager == *pager)
    }

    /// Returns false if it deliberately goes to no pager, and the backup has nothing to do with it.
    #[must_use]
    pub fn may_page(&self) -> bool {
        !matches!(self.route, PageRoute::NoPager(_) | PageRoute::Dropped | PageRoute::Exempt)
            || !self.pagers.is_empty()
            || !matches!(self.backup, AtBackup::Idle | AtBackup::Absent)
    }

    /// The facts if no late page were to follow.
    #[must_use]
    pub fn without_late_delivery(&self) -> Self {
        let mut facts = self.clone();
        facts.pagers.iter_mut().for_each(|page| page.set_late(false));
        facts
    }

    /// How long after its end a page can still arrive. A flush can retry until its group's next one.
    #[must_use]
    pub fn retry_time(&self) -> Duration {
        let unconfirmed = self.pagers.iter().filter(|page| page.evidence != PageEvidence::Logged);
        let waits = unconfirmed.map(|page| page.group_wait.saturating_add(page.group_interval));
        waits.max().unwrap_or_default()
    }

    /// Why the backup is due for a firing that is overdue.
    #[must_use]
    pub fn overdue_cause(&self) -> BackupCause {
        if let PageRoute::Misrouted(receivers) = &self.route {
            return BackupCause::Misrouted(Arc::clone(receivers));
        }
        let (mut pagers, mut is_any_certain, mut failing) = (Vec::new(), false, Vec::new());
        for page in &self.pagers {
            let PageStage::Overdue { is_certain, has_failures } = page.stage else { continue };
            let ConfirmationSubject::Integration(id) = &page.pager else { continue };
            pagers.push(page.pager.clone());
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
