//! When a page counts as lost. `PagesMissed`, the check, the log, the history, `explain` and the report
//! all ask [`FiringFacts::losses`].
//!
//! A page is *due* at a pager once the firing has outlasted `group_wait` unmuted. It has met an
//! *obstacle* if a request failed while it waited, every Alertmanager was down, or it became overdue.
//!
//! Nothing is lost if the backup has the page, or if a request to the backup is under way. Nor is it
//! if a user has acknowledged or muted the alert in tocsin. Otherwise, at each pager:
//!
//! | The page | Loss | Outcome |
//! |---|---|---|
//! | Was or probably was delivered, is still expected, or was never due | none | |
//! | Was not sent, because the firing ended between two flushes without an obstacle | none | |
//! | Was not delivered, and met an obstacle | `Certain` | Missed |
//! | Was not delivered, and the backup's page failed too | `Certain` | Missed |
//! | Has no route to a pager, by accident | `Certain` | Missed |
//! | Met an obstacle, and tocsin lost track of the notification log | `Possible` | Unknown |
//! | Met failed requests, and tocsin missed a part of the firing, even without a log | `Possible` | Unknown |
//! | Is unknown otherwise, as when clustering is off and there is no log | none | Unknown |
//!
//! `Possible` also needs the firing to have ended, and no other pager to have got the page.

use super::facts::{
    FiringFacts, FiringPhase, LostEvidence, Obstacle, PageEvidence, PageRoute, PageStage,
    PagerFacts,
};
use super::judge::{Judgment, PageOutcome};
use crate::model::confirmation::ConfirmationSubject;
use crate::model::log_entry::IntegrationId;

/// The more serious comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PageLoss {
    Certain,
    Possible,
}

impl FiringFacts {
    /// Each lost page, with the judgment at its pager.
    pub fn losses(&self) -> impl Iterator<Item = (PageLoss, Judgment<'_>)> {
        self.judgments().filter_map(|judgment| match judgment.outcome() {
            PageOutcome::Missed => Some((PageLoss::Certain, judgment)),
            PageOutcome::Unknown if self.may_be_lost(judgment.pager?) => {
                Some((PageLoss::Possible, judgment))
            }
            _ => None,
        })
    }

    /// The most serious of its losses.
    #[must_use]
    pub fn loss(&self) -> Option<PageLoss> {
        self.losses().map(|(loss, _)| loss).min()
    }

    /// The failure that lost the evidence can have lost the page too.
    fn may_be_lost(&self, page: &PagerFacts) -> bool {
        let has_known_route = page.pager != ConfirmationSubject::Alert;
        let was_due = has_known_route && page.is_wanted() && page.stage != PageStage::GroupWait;
        let has_ended = self.phase != FiringPhase::Firing;
        let has_failed_unwatched = page.obstacle == Some(Obstacle::FailedRequests)
            && page.evidence == PageEvidence::Lost(LostEvidence::NotWatched);
        was_due
            && has_ended
            && (page.has_log || has_failed_unwatched)
            && page.obstacle.is_some()
            && !self.has_reached_a_pager()
    }

    fn has_reached_a_pager(&self) -> bool {
        let mut wanted = self.judgments().filter(Judgment::is_wanted);
        wanted.any(|it| matches!(it.outcome(), PageOutcome::Paged | PageOutcome::ProbablyPaged))
    }

    /// The pagers at which the report's `problems` list a Missed firing.
    pub fn missed_at(&self) -> impl Iterator<Item = &IntegrationId> {
        let certain = self.losses().filter(|(loss, _)| *loss == PageLoss::Certain);
        certain.filter_map(|(_, judgment)| judgment.pager?.pager.integration())
    }

    /// The pagers that still lack the page of a Missed firing. `None` stands for a pager that no
    /// known route leads to. A page that was muted, or that a reload has led elsewhere, is left out.
    pub fn unpaged(&self) -> impl Iterator<Item = Option<&IntegrationId>> {
        let certain = self.losses().filter(|(loss, _)| *loss == PageLoss::Certain);
        certain.filter_map(|(_, judgment)| match judgment.pager {
            Some(page) if page.is_wanted() => Some(page.pager.integration()),
            Some(PagerFacts { stage: PageStage::Muted(_), .. }) => None,
            Some(_) => matches!(self.route, PageRoute::NoOne(_)).then_some(None),
            None => Some(None),
        })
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

impl PagerFacts {
    const fn is_wanted(&self) -> bool {
        !matches!(self.stage, PageStage::Muted(_) | PageStage::Rerouted)
    }
}

impl Judgment<'_> {
    /// Returns true if it is about a pager for which the firing has been neither muted nor rerouted.
    #[must_use]
    pub fn is_wanted(&self) -> bool {
        self.pager.is_some_and(PagerFacts::is_wanted)
    }
}
