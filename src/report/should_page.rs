//! Selects the firings that should have paged, and projects their outcomes onto the field `got`.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::history::PagedFiring;
use crate::model::{AtBackup, BackupCause, Hold, PageEvidence, PageOutcome, PageReason, Timestamp};

/// The most serious comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Got {
    NoOne,
    Backup,
    Unknown,
    NoFailureSeen,
    Pager,
    /// The table leaves it out, and a note counts it.
    Muted,
}

#[derive(Debug)]
pub(super) struct Paged {
    pub(super) firing: PagedFiring,
    pub(super) outcome: PageOutcome,
    pub(super) got: Got,
    /// The first page to those who got it, or else the firing's arrival.
    pub(super) at: Timestamp,
}

impl Paged {
    /// `None` if it is not for a pager, or is too short for a page so far.
    pub(super) fn new(firing: PagedFiring, must_page: bool) -> Option<Self> {
        let judgment = firing.facts.judge();
        let got = match (judgment.outcome(), judgment.reason) {
            (_, PageReason::BackupPaged(_, cause)) if is_repeat(&firing, cause) => Got::Pager,
            (PageOutcome::BackupPaged, _) => Got::Backup,
            (PageOutcome::Missed, _) => Got::NoOne,
            (PageOutcome::Paged, _) => Got::Pager,
            (PageOutcome::ProbablyPaged, _) => Got::NoFailureSeen,
            (PageOutcome::Unknown, _) => Got::Unknown,
            (_, PageReason::Muted(_) | PageReason::Held(Hold::Muted(_) | Hold::UnnamedMute))
                if !must_page =>
            {
                Got::Muted
            }
            (_, PageReason::NoPager(_)) if must_page => Got::NoOne,
            (
                _,
                PageReason::Muted(_)
                | PageReason::Held(_)
                | PageReason::EndedBetweenFlushes
                | PageReason::NotAccepted { .. }
                | PageReason::BackupDue(_),
            ) => Got::NoOne,
            (PageOutcome::NoPageDue | PageOutcome::Waiting, _) => return None,
        };
        let at = if got == Got::Pager { firing.paged_at } else { firing.backup_paged_at };
        Some(Self {
            outcome: judgment.outcome(),
            got,
            at: at.unwrap_or(firing.times.accepted_at),
            firing,
        })
    }

    pub(super) fn receivers(&self) -> BTreeSet<&str> {
        let facts = &self.firing.facts;
        match (self.got, &facts.backup) {
            (Got::Backup, AtBackup::Paged(receivers, _)) => {
                receivers.iter().map(|it| &**it).collect()
            }
            (Got::Pager, _) => {
                let paged = facts.pagers.iter().filter(|at| at.evidence == PageEvidence::Logged);
                paged.filter_map(|at| Some(&*at.pager.integration()?.receiver)).collect()
            }
            _ => BTreeSet::new(),
        }
    }
}

/// Returns true if the backup only repeated the pagers' page, as in an outage.
fn is_repeat(firing: &PagedFiring, cause: &BackupCause) -> bool {
    firing.paged_at.zip(firing.backup_paged_at).is_some_and(|(pager, backup)| pager < backup)
        && firing
            .facts
            .pagers
            .iter()
            .all(|at| at.evidence == PageEvidence::Logged || at.obstacle.is_none())
        && !matches!(cause, BackupCause::Overdue { .. } | BackupCause::Misrouted(_))
}
