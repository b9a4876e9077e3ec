//! Decodes the facts of a firing from the rows that releases before 0.7.0 wrote in their place.
//! With local routes, releases before 0.14.0 recorded no facts either.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::activity::record::ActivityRecord;
use super::observed::{Observed, ObservedPager};
use crate::history::format::upstream::{REQUESTS_FAILED, subject_of};
use crate::history::records::NotificationOutcome as Stored;
use crate::history::types::RecordedFiring;
use crate::model::{
    AtBackup, BackupCause, ConfirmationSubject, FiringFacts, FiringPhase, Hold, LostEvidence,
    Obstacle, PageEvidence, PageRoute, PageStage, PagerFacts, Timestamp,
};

/// Such rows name an alert's other receivers only by their hashes.
const OTHER_RECEIVERS: &str = "other receivers";
const NOT_RECORDED: PageEvidence = PageEvidence::Lost(LostEvidence::NotRecorded);

/// What the history has about one firing. The lists are oldest first.
#[derive(Debug, Default)]
pub(super) struct FiringRows<'a> {
    pub(super) times: RecordedFiring,
    pub(super) facts: Option<&'a Arc<FiringFacts>>,
    pub(super) observed: Vec<&'a Observed>,
    /// The backup's notifications, by tocsin and its peers.
    pub(super) own: Vec<&'a ActivityRecord>,
    /// Those of local routes.
    pub(super) local: Vec<&'a ActivityRecord>,
    pub(super) has_local_routes: bool,
    pub(super) is_forwarded: bool,
    /// When the backup last found it muted.
    pub(super) muted_at: Option<Timestamp>,
    pub(super) is_acknowledged: bool,
    /// Whether the backup's incident from an earlier firing was still open.
    pub(super) has_open_incident: bool,
}

impl FiringRows<'_> {
    pub(super) fn pages(&self) -> impl Iterator<Item = &Observed> {
        self.observed.iter().copied().filter(|one| one.pager.is_some() && is_page(one))
    }

    /// `present` is what the present routes give, if they may page. They count only where no row does.
    pub(super) fn decode(&self, present: Option<FiringFacts>, until: Timestamp) -> FiringFacts {
        let no_pager = || FiringFacts {
            route: PageRoute::NoPager(OTHER_RECEIVERS.into()),
            ..FiringFacts::default()
        };
        let mut facts = present.unwrap_or_else(no_pager);

        let group_wait = facts.pagers.iter().map(|page| page.group_wait).min().unwrap_or_default();
        let pagers = self.pagers(group_wait);
        if facts.route == PageRoute::Exempt {
            // Its states at a pager do not count.
        } else if !pagers.is_empty() {
            let is_misrouted = pagers.iter().any(|page| page.pager == ConfirmationSubject::Pager);
            facts.route = if is_misrouted {
                PageRoute::Misrouted(OTHER_RECEIVERS.into())
            } else {
                PageRoute::Pagers
            };
            facts.pagers = pagers;
        } else if self
            .observed
            .iter()
            .any(|one| one.outcome.is_confirmation() && one.receiver.is_some())
        {
            facts = no_pager();
        } else {
            facts.pagers.iter_mut().for_each(|page| self.without_state(page));
        }

        let lasted = self.times.resolved_at.unwrap_or(until).since(self.times.began());
        for page in &mut facts.pagers {
            if lasted <= group_wait && page.obstacle <= Some(Obstacle::Outage) {
                page.stage = PageStage::GroupWait;
            }
        }

        if self.times.resolved_at.is_some() {
            facts.phase = FiringPhase::Read;
        }
        facts.backup = self.backup(&facts);
        facts
    }

    fn without_state(&self, page: &mut PagerFacts) {
        if self.is_forwarded {
            (page.stage, page.evidence) = (PageStage::GroupInterval, NOT_RECORDED);
        } else {
            (page.stage, page.obstacle) = (PageStage::NotAccepted, Some(Obstacle::Outage));
        }
    }

    fn pagers(&self, group_wait: Duration) -> Vec<PagerFacts> {
        let mut all: Vec<PagerFacts> = Vec::new();
        for one in &self.observed {
            let Some(row) = one.pager.as_ref().filter(|_| one.is_firing) else { continue };
            let pager = subject_of(&row.receiver, &row.integration);
            // A repaired route replaces the missing pager.
            all.retain(|page| page.pager == pager || page.pager != ConfirmationSubject::Pager);
            let index = all.iter().position(|page| page.pager == pager).unwrap_or(all.len());
            if index == all.len() {
                all.push(PagerFacts::new(pager, group_wait, Duration::ZERO));
            }
            if all[index].evidence != PageEvidence::Logged {
                apply(&mut all[index], one, row);
            }
        }
        all
    }

    fn backup(&self, facts: &FiringFacts) -> AtBackup {
        let cause = |page: &ActivityRecord| BackupCause::Recorded((*page.fallback_reason).into());
        let delivered = self.own.iter().filter(|page| page.delivered_at.is_some());
        let receivers =
            BTreeSet::from_iter(delivered.clone().map(|page| Arc::from(&*page.receiver)));
        let is_overdue =
            facts.pagers.iter().any(|page| matches!(page.stage, PageStage::Overdue { .. }));
        let was_due = is_overdue || !self.is_forwarded;
        if let Some(first) = delivered.clone().next() {
            AtBackup::Paged(receivers.into_iter().collect(), cause(first))
        } else if self.has_local_routes && self.own.is_empty() {
            // A local silence does not reach Alertmanager. What mutes a local route stands in for
            // Alertmanager's state only if that was never read.
            let state = self.last_state();
            let is_muted = state.map_or_else(|| self.muted_at.is_some(), |it| is_mute(it.outcome))
                && !is_overdue;
            if is_muted { AtBackup::Held(Hold::UnnamedMute) } else { AtBackup::Absent }
        } else if self.has_open_incident && was_due {
            AtBackup::OpenIncident(Vec::new())
        } else if let Some(failed) = self.own.first() {
            AtBackup::Failed(cause(failed))
        } else if self.is_acknowledged && was_due {
            AtBackup::Held(Hold::Acknowledged)
        } else if self.was_last_muted() && !is_overdue {
            AtBackup::Held(Hold::UnnamedMute)
        } else if is_overdue && facts.phase == FiringPhase::Firing {
            AtBackup::Absent
        } else {
            AtBackup::Idle
        }
    }

    fn was_last_muted(&self) -> bool {
        let last = self.last_state();
        self.muted_at > last.map(|one| one.at) || last.is_some_and(|one| is_mute(one.outcome))
    }

    /// An outage makes every state unknown, but does not undo what was known.
    fn last_state(&self) -> Option<&Observed> {
        let states =
            self.observed.iter().filter(|one| one.pager.is_some() && one.outcome.is_confirmation());
        states.copied().rfind(|one| one.outcome != Stored::UpstreamUnknown)
    }
}

pub(super) fn is_page(one: &Observed) -> bool {
    one.is_firing && matches!(one.outcome, Stored::UpstreamConfirmed | Stored::UpstreamNotified)
}

const fn is_mute(outcome: Stored) -> bool {
    matches!(outcome, Stored::UpstreamSilenced | Stored::UpstreamInhibited | Stored::UpstreamMuted)
}

/// Decodes a state's columns `cause` and `rule`: what the counters showed since the alert began to
/// wait, and whether that included a failed request.
pub(super) fn counted(cause: &str, rule: &str) -> (PageEvidence, bool) {
    let otherwise = if rule == "ended unsent" { PageEvidence::NotSent } else { NOT_RECORDED };
    match cause {
        "all requests succeeded" => (PageEvidence::Success, false),
        "requests recovered" | "later requests failed" | "some requests failed" => {
            (PageEvidence::Mixed, true)
        }
        REQUESTS_FAILED => (PageEvidence::NotSent, true),
        "all requests failed" | "no request succeeded" => (otherwise, true),
        _ => (otherwise, false),
    }
}

/// Applies a pager's next row.
fn apply(page: &mut PagerFacts, one: &Observed, row: &ObservedPager) {
    let (counted, has_failures) = row.counted;
    if has_failures {
        page.obstacle = Some(Obstacle::FailedRequests);
    }
    (page.stage, page.evidence) = match one.outcome {
        _ if is_page(one) => (PageStage::Flushed, PageEvidence::Logged),
        Stored::UpstreamOverdue | Stored::UpstreamMisrouted => {
            page.obstacle.get_or_insert(Obstacle::Deadline);
            let evidence =
                if row.by_counters { PageEvidence::Mixed } else { PageEvidence::NotSent };
            (PageStage::Overdue { is_certain: !row.by_counters, has_failures }, evidence)
        }
        _ if matches!(page.stage, PageStage::Overdue { .. }) => return,
        Stored::UpstreamWaiting => (PageStage::GroupInterval, counted),
        Stored::UpstreamNoFailureSeen => (PageStage::PastDeadline, counted),
        _ if page.evidence == PageEvidence::Success => return,
        // For a mute, the flag says that a request had succeeded before.
        mute if is_mute(mute) && row.by_counters => {
            (PageStage::GroupInterval, PageEvidence::Success)
        }
        _ => (PageStage::PastDeadline, NOT_RECORDED),
    };
}
