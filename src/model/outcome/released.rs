//! Derives the values of the JSON fields that are older than the outcomes.
//!
//! Programs depend on these fields, so their values stay. Deriving them from the same facts keeps
//! them from contradicting the outcome.
//!
//! An integration that is not a pager has no facts, and neither has a tocsin that records no
//! outcomes. The firing's `ConfirmationState` stands in for the facts there.

use serde::{Deserialize, Serialize};

use super::facts::{FiringFacts, Hold, PageEvidence, PageStage};
use super::judge::{Judgment, PageOutcome, PageReason};
use super::loss::PageLoss;
use crate::model::confirmation::{Confirmation, ConfirmationState as State};
use crate::model::log_entry::IntegrationId;

/// The report's field `got`. The most serious comes first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Got {
    NoOne,
    /// Only the receivers of local routes.
    Local,
    Backup,
    #[default]
    Unknown,
    NoFailureSeen,
    Pager,
    /// The report's table leaves such a firing out, and a note counts it.
    Muted,
}

/// What a line of `/api/v1/groups` and the `label` of `explain` say about an alert that is neither
/// confirmed nor overdue. The most serious comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Progress {
    Failing,
    Unconfirmed,
    Pending,
    NoFailureSeen,
}

impl Judgment<'_> {
    /// `None` if the firing is not for a pager, or is too short for a page so far.
    #[must_use]
    pub const fn got(&self, must_page: bool) -> Option<Got> {
        Some(match (self.outcome(), self.reason) {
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
        })
    }
}

impl FiringFacts {
    /// The pagers at which the report's `problems` list a Missed firing.
    pub fn missed_at(&self) -> impl Iterator<Item = &IntegrationId> {
        let certain = self.losses().filter(|(loss, _)| *loss == PageLoss::Certain);
        certain.filter_map(|(_, judgment)| judgment.pager?.pager.integration())
    }

    /// The `kind` in the report's `unnotified`, which leaves out the firings that became overdue.
    /// The last recorded facts can be older than the end of the firing.
    #[must_use]
    pub fn unnotified_kind(&self, must_page: bool, has_ended: bool) -> Option<&'static str> {
        let judgment = self.judge();
        match (judgment.outcome(), &judgment.pager?.stage) {
            (PageOutcome::Paged | PageOutcome::BackupPaged, _) | (_, PageStage::Overdue { .. }) => {
                None
            }
            (_, PageStage::Muted(by)) => must_page.then_some(by.state_name()),
            _ => has_ended.then_some("unconfirmed"),
        }
    }

    /// Whether the web UI's timeline strips count the firing in `missed`. A backup's page that only
    /// repeats the pagers' does not count.
    #[must_use]
    pub fn has_failed_page(&self) -> bool {
        let is_paged = self.pagers.iter().all(|page| {
            matches!(page.evidence, PageEvidence::Logged | PageEvidence::Success)
                && page.obstacle.is_none()
        });
        match self.judge().outcome() {
            PageOutcome::BackupPaged => self.pagers.is_empty() || !is_paged,
            _ => self.loss() == Some(PageLoss::Certain),
        }
    }
}

impl Confirmation {
    /// `None` if the alert does not wait here.
    #[must_use]
    pub fn progress(&self, facts: Option<&FiringFacts>) -> Option<Progress> {
        let is_past_deadline = match self.state {
            State::Waiting { .. } => false,
            State::NoFailureSeen { .. } => true,
            _ => return None,
        };
        let has_log = !self.by_counters && !is_past_deadline;
        let page = facts.and_then(|facts| facts.page_to(&self.subject));
        Some(match facts.zip(page).map(|(facts, page)| (page.evidence, facts.at_pager(page))) {
            Some((PageEvidence::Mixed, _)) => Progress::Unconfirmed,
            Some((_, PageReason::Failing { .. } | PageReason::NotSent(_))) => Progress::Failing,
            Some((_, PageReason::Success { .. })) => Progress::NoFailureSeen,
            Some((PageEvidence::NotSent, _)) if !is_past_deadline => Progress::Pending,
            None if self.requests_failed => Progress::Failing,
            None if is_past_deadline => Progress::NoFailureSeen,
            _ if has_log => Progress::Pending,
            _ => Progress::Unconfirmed,
        })
    }

    /// The field `uncertain`. If it is true, `explain` does not know that no one was notified.
    #[must_use]
    pub fn may_have_arrived(&self, facts: Option<&FiringFacts>) -> bool {
        match (
            &self.state,
            facts.and_then(|facts| facts.page_to(&self.subject)).map(|page| &page.stage),
        ) {
            (State::Overdue { .. }, Some(PageStage::Overdue { is_certain, .. })) => !is_certain,
            (State::NoFailureSeen { .. }, _) => false,
            _ => self.by_counters && self.progress(facts) != Some(Progress::Failing),
        }
    }
}
