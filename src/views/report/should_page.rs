//! Selects the firings that should have paged.

use std::collections::BTreeSet;

use super::response::Got;
use crate::history::PagedFiring;
use crate::model::{
    Answer, AtBackup, BackupCause, Hold, PageEvidence, PageOutcome, PageReason, Timestamp,
};

#[derive(Debug)]
pub(super) struct Paged {
    pub(super) firing: PagedFiring,
    pub(super) outcome: PageOutcome,
    pub(super) answer: Answer,
    pub(super) got: Got,
    /// The first page to those who got it, or else the firing's arrival.
    pub(super) at: Timestamp,
}

impl Paged {
    /// `None` if it is not for a pager, or still waits for its flush.
    pub(super) fn new(firing: PagedFiring, must_page: bool) -> Option<Self> {
        let judgment = firing.facts.judge();
        let got = match judgment.reason {
            PageReason::BackupPaged(_, cause) if is_repeat(&firing, cause) => Got::Pager,
            _ => got(judgment.outcome(), judgment.reason, must_page)?,
        };
        let is_only_local = matches!(got, Got::NoOne | Got::Muted) && !firing.local.is_empty();
        let got = if is_only_local { Got::Local } else { got };
        let at = if got == Got::Pager { firing.paged_at } else { firing.backup_paged_at };
        Some(Self {
            outcome: judgment.outcome(),
            answer: firing.record.answer(),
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
            (Got::Local, _) => self.firing.local.iter().map(|name| name.as_str()).collect(),
            (Got::Pager, _) => {
                let paged =
                    facts.pagers.iter().filter(|page| page.evidence == PageEvidence::Logged);
                paged.filter_map(|page| Some(&*page.pager.integration()?.receiver)).collect()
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
            .all(|page| page.evidence == PageEvidence::Logged || page.obstacle.is_none())
        && !matches!(cause, BackupCause::Overdue { .. } | BackupCause::Misrouted(_))
}

const fn got(outcome: PageOutcome, reason: PageReason<'_>, must_page: bool) -> Option<Got> {
    Some(match (outcome, reason) {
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
            | PageReason::EndedInGroupWait
            | PageReason::EndedBetweenFlushes
            | PageReason::NotAccepted { .. }
            | PageReason::BackupDue(_),
        ) => Got::NoOne,
        (PageOutcome::NoPageDue | PageOutcome::Waiting, _) => return None,
    })
}
