//! The one function that turns a firing's recorded facts into its outcome: `FiringFacts::judge`.
//!
//! If each view read the facts itself, `explain` could call a firing paged that the report lists as
//! missed. The judgment has three steps:
//!
//! 1. `at_pager` finds a reason at each pager, from Alertmanager's side alone. Without a pager,
//!    `by_route` does.
//! 2. `with_backup` replaces that reason if the backup was paged, is due, has failed or is
//!    withheld.
//! 3. Of all pagers, the outcome that comes first in `PageOutcome` wins.
//!
//! Suppose that an alert fires from 10:00 to 10:01, and has two pagers. The log shows the page to
//! one, and the request to the other failed. The firing is Missed, because one pager's page does
//! not make up for another's. Had it kept firing until the backup was paged, it would be Backup
//! paged.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::facts::{
    AtBackup, BackupCause, FiringFacts, FiringPhase, Hold, LostEvidence, Obstacle, PageEvidence,
    PageRoute, PageStage, PagerFacts,
};
use crate::model::confirmation::{ConfirmationSubject, UpstreamMute};
use crate::model::time::Timestamp;

/// The first that applies at any pager is the firing's outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PageOutcome {
    BackupPaged,
    Missed,
    Paged,
    ProbablyPaged,
    Waiting,
    Unknown,
    NoPageDue,
}

/// The color in which views show an outcome. The most alarming comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Tone {
    Red,
    Amber,
    Green,
    Gray,
}

/// Why a firing has its outcome. Each reason belongs to one outcome, and each block of variants has
/// the same one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PageReason<'a> {
    BackupPaged(&'a [Arc<str>], &'a BackupCause),
    OpenIncident(&'a [Arc<str>]),

    NotSent(Obstacle),
    NoRoute(&'a str),
    BackupFailed(&'a BackupCause),

    Logged,
    Success { may_be_unsent: bool },

    NotRead,
    AwaitsFlush,
    Failing { deadline: Option<Timestamp> },
    NotAccepted { backup_at: Option<Timestamp> },
    BackupDue(&'a BackupCause),
    Late,

    Mixed,
    NoRequest,
    Lost(LostEvidence),
    Unreadable(&'a str),
    UnknownRoute,

    NoPager(&'a str),
    Dropped,
    Exempt,
    Muted(&'a UpstreamMute),
    Held(&'a Hold),
    EndedInGroupWait,
    EndedBetweenFlushes,
}

#[derive(Debug, Clone, Copy)]
pub struct Judgment<'a> {
    pub reason: PageReason<'a>,
    /// The pager whose facts gave the reason. `None` if the firing has no pager.
    pub(super) pager: Option<&'a PagerFacts>,
    pub(super) facts: &'a FiringFacts,
}

impl PageOutcome {
    /// The outcomes that a firing can have once the Alertmanagers have been read after its end.
    pub const FINAL: [Self; 6] = [
        Self::BackupPaged,
        Self::Missed,
        Self::Paged,
        Self::ProbablyPaged,
        Self::Unknown,
        Self::NoPageDue,
    ];
}

impl PageReason<'_> {
    pub(super) const fn outcome(self) -> PageOutcome {
        match self {
            Self::BackupPaged(..) | Self::OpenIncident(_) => PageOutcome::BackupPaged,
            Self::NotSent(_) | Self::NoRoute(_) | Self::BackupFailed(_) => PageOutcome::Missed,
            Self::Logged => PageOutcome::Paged,
            Self::Success { .. } => PageOutcome::ProbablyPaged,
            Self::NotRead
            | Self::AwaitsFlush
            | Self::Failing { .. }
            | Self::NotAccepted { .. }
            | Self::BackupDue(_)
            | Self::Late => PageOutcome::Waiting,
            Self::Mixed
            | Self::NoRequest
            | Self::Lost(_)
            | Self::Unreadable(_)
            | Self::UnknownRoute => PageOutcome::Unknown,
            Self::NoPager(_)
            | Self::Dropped
            | Self::Exempt
            | Self::Muted(_)
            | Self::Held(_)
            | Self::EndedInGroupWait
            | Self::EndedBetweenFlushes => PageOutcome::NoPageDue,
        }
    }
}

impl Judgment<'_> {
    #[must_use]
    pub const fn outcome(&self) -> PageOutcome {
        self.reason.outcome()
    }

    #[must_use]
    pub const fn tone(&self) -> Tone {
        match (self.outcome(), self.reason) {
            (PageOutcome::Missed, _) => Tone::Red,
            (PageOutcome::Paged | PageOutcome::ProbablyPaged, _) => Tone::Green,
            (PageOutcome::NoPageDue, _) | (_, PageReason::NotRead | PageReason::AwaitsFlush) => {
                Tone::Gray
            }
            (PageOutcome::BackupPaged | PageOutcome::Waiting | PageOutcome::Unknown, _) => {
                Tone::Amber
            }
        }
    }
}

impl FiringFacts {
    #[must_use]
    pub fn judge(&self) -> Judgment<'_> {
        let first = self.judgments().min_by_key(|it| (it.outcome(), it.tone()));
        first.unwrap_or_else(|| self.judgment(None))
    }

    /// One judgment for each pager, or one for the route if it leads to none.
    pub(super) fn judgments(&self) -> impl Iterator<Item = Judgment<'_>> {
        let of_route = self.pagers.is_empty().then(|| self.judgment(None));
        self.pagers.iter().map(|page| self.judgment(Some(page))).chain(of_route)
    }

    fn judgment<'a>(&'a self, pager: Option<&'a PagerFacts>) -> Judgment<'a> {
        let reason = pager.map_or_else(|| self.by_route(), |page| self.at_pager(page));
        Judgment { reason: self.with_backup(reason), pager, facts: self }
    }

    /// The part that concerns a receiver, or everything without a name. `None` unless the receiver
    /// is a pager, or a backup that was paged.
    #[must_use]
    pub fn at_receiver(&self, name: Option<&str>) -> Option<Self> {
        use PageOutcome::{NoPageDue, Paged, ProbablyPaged};
        let mut part = self.clone();
        let Some(name) = name else { return Some(part) };
        if matches!(&self.backup, AtBackup::Paged(to, _) if to.iter().any(|it| **it == *name)) {
            return Some(part);
        }
        part.pagers.retain(|page| page.pager.integration().is_some_and(|id| *id.receiver == *name));
        // The backup may stand in for another receiver.
        let mut outcomes = part.pagers.iter().map(|page| self.at_pager(page).outcome());
        if outcomes.all(|it| matches!(it, Paged | ProbablyPaged | NoPageDue)) {
            part.backup = AtBackup::Idle;
        }
        (!part.pagers.is_empty()).then_some(part)
    }

    fn by_route(&self) -> PageReason<'_> {
        match &self.route {
            PageRoute::Pending if self.phase != FiringPhase::Read => PageReason::NotRead,
            PageRoute::Pending | PageRoute::Unknown | PageRoute::Pagers => PageReason::UnknownRoute,
            PageRoute::Misrouted(to) | PageRoute::NoOne(to) => PageReason::NoRoute(to),
            PageRoute::NoPager(to) => PageReason::NoPager(to),
            PageRoute::Dropped => PageReason::Dropped,
            PageRoute::Exempt => PageReason::Exempt,
        }
    }

    /// What became of the page at one pager, apart from the backup.
    pub(super) fn at_pager<'a>(&'a self, page: &'a PagerFacts) -> PageReason<'a> {
        use FiringPhase::{Ended, Firing, Read};
        let has_backup = self.backup != AtBackup::Absent;
        match (page.evidence, &page.stage, self.phase) {
            (PageEvidence::Logged, ..) => PageReason::Logged,
            (_, PageStage::Late, _) => PageReason::Late,
            (_, PageStage::GroupWait, Read) => PageReason::EndedInGroupWait,
            (_, PageStage::GroupWait | PageStage::NotAccepted, Ended) => PageReason::NotRead,
            (_, PageStage::GroupWait, Firing) => PageReason::AwaitsFlush,
            (_, PageStage::NotAccepted, Firing) => PageReason::NotAccepted { backup_at: None },
            (_, PageStage::Overdue { .. }, Firing) if has_backup => {
                PageReason::Failing { deadline: None }
            }
            (_, PageStage::NotAccepted | PageStage::Overdue { .. }, _) => self.unconfirmed(page),
            (PageEvidence::Success, stage, phase) => PageReason::Success {
                may_be_unsent: *stage == PageStage::GroupInterval && phase != Firing,
            },
            // The mute would have applied without an outage too.
            (_, PageStage::Muted(by), _)
                if matches!(page.obstacle, None | Some(Obstacle::Outage)) =>
            {
                PageReason::Muted(by)
            }
            (_, PageStage::Unreadable(why), _) => PageReason::Unreadable(why),
            (_, PageStage::Muted(_) | PageStage::Rerouted | PageStage::PastDeadline, _)
            | (.., Read) => self.unconfirmed(page),
            (.., Ended) => PageReason::NotRead,
            (_, PageStage::Failing { deadline }, Firing) => {
                PageReason::Failing { deadline: *deadline }
            }
            (_, _, Firing) if page.pager == ConfirmationSubject::Alert => PageReason::UnknownRoute,
            (_, PageStage::GroupInterval | PageStage::Flushed, Firing) => PageReason::AwaitsFlush,
        }
    }

    /// The reason for a page that is not confirmed, and that Alertmanager is not expected to send
    /// any more.
    fn unconfirmed(&self, page: &PagerFacts) -> PageReason<'_> {
        match (page.evidence, page.obstacle) {
            _ if page.pager == ConfirmationSubject::Pager => self.by_route(),
            (PageEvidence::Lost(why), _) => PageReason::Lost(why),
            _ if page.pager == ConfirmationSubject::Alert
                && page.stage != PageStage::NotAccepted =>
            {
                PageReason::UnknownRoute
            }
            (PageEvidence::NotSent, Some(obstacle)) => PageReason::NotSent(obstacle),
            (PageEvidence::NotSent, None) if page.stage == PageStage::PastDeadline => {
                PageReason::NoRequest
            }
            (PageEvidence::NotSent, None) => PageReason::EndedBetweenFlushes,
            _ => PageReason::Mixed,
        }
    }

    fn with_backup<'a>(&'a self, reason: PageReason<'a>) -> PageReason<'a> {
        use PageOutcome::{Missed, NoPageDue, Paged, ProbablyPaged, Unknown, Waiting};
        match (&self.backup, reason.outcome()) {
            (AtBackup::Paged(to, cause), _) => PageReason::BackupPaged(to, cause),
            (_, Paged | ProbablyPaged) => reason,
            (AtBackup::Due(cause), _) => PageReason::BackupDue(cause),
            (_, NoPageDue) => reason,
            (AtBackup::Held(hold), _) => PageReason::Held(hold),
            (AtBackup::OpenIncident(to), Missed | Unknown) => PageReason::OpenIncident(to),
            (AtBackup::Failed(cause), Missed | Waiting) if self.is_unsent() => {
                PageReason::BackupFailed(cause)
            }
            (AtBackup::LockedOut, Waiting | Unknown) => PageReason::Lost(LostEvidence::LockedOut),
            (AtBackup::Expected(at), Waiting | Unknown) => {
                PageReason::NotAccepted { backup_at: Some(*at) }
            }
            _ => reason,
        }
    }

    fn is_unsent(&self) -> bool {
        self.pagers.is_empty()
            || self.pagers.iter().any(|page| page.evidence == PageEvidence::NotSent)
    }
}
