//! How far a page has come that is neither confirmed nor overdue.
//!
//! An integration that is not a pager has no facts, and neither has a tocsin that records no
//! outcomes. The firing's `ConfirmationState` stands in for the facts there.

use super::facts::{FiringFacts, PageEvidence, PageStage};
use super::judge::PageReason;
use crate::model::confirmation::{Confirmation, ConfirmationState as State};

/// What a line of `/api/v1/groups` and the `label` of `explain` say about an alert that is neither
/// confirmed nor overdue. The most serious comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Progress {
    Failing,
    Unconfirmed,
    Pending,
    NoFailureSeen,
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
