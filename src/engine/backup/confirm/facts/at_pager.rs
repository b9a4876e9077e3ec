//! What one round shows about one firing at one pager.

use std::sync::Arc;

use super::flushes::{self, Excused};
use super::watch::EntryRead;
use crate::engine::backup::confirm::tracked::Tracked;
use crate::engine::backup::failing::health::IntegrationHealth;
use crate::engine::backup::failing::without_log::Tally;
use crate::engine::backup::fallback::evidence::Mark;
use crate::engine::backup::outcome::open::OpenFiring;
use crate::engine::backup::pagers::paging::Paging;
use crate::model::{
    AlertId, AtBackup, Confirmation, ConfirmationState, ConfirmationSubject, FiringFacts,
    FiringPhase, LabelSet, LostEvidence, Obstacle, PageEvidence, PageStage, PagerFacts, Timestamp,
    UpstreamMute,
};

pub(super) struct PagerRead<'a> {
    read: &'a EntryRead<'a>,
    id: AlertId,
    firing: &'a OpenFiring,
    /// When the alert fired again. `tracked` is about its latest firing.
    next_at: Option<Timestamp>,
    tracked: Option<&'a Tracked>,
    /// What was stored about it, until an Alertmanager has been read.
    mark: Option<Mark>,
    /// `None` unless it fires, and the entry has accepted it.
    state: Option<&'a Confirmation>,
    health: Option<&'a IntegrationHealth>,
    /// What mutes its routes to the pager, by the copied configuration.
    time_mute: Option<Arc<str>>,
    /// Whether such a mute has ended so recently that `state` may still show it.
    is_time_mute_over: bool,
    now: Timestamp,
}

impl<'a> PagerRead<'a> {
    /// If several entries have the pager, one where the alert is overdue or confirmed counts.
    pub(super) fn new(
        entries: &[&'a EntryRead<'a>],
        id: AlertId,
        firing: &'a OpenFiring,
        next_at: Option<Timestamp>,
        pager: &ConfirmationSubject,
    ) -> Option<Self> {
        let all = entries.iter().map(|&read| {
            let (mut tracked, mut mark, mut state) = (None, None, None);
            if let Some(latest) = read.entry.alerts.get(&id) {
                tracked = latest.subjects.iter().find(|it| it.expected.subject == *pager);
                if latest.subjects.is_empty() && next_at.is_none() {
                    mark = latest.forwarded.mark;
                }
                if firing.span.ended_at.is_none() {
                    state = latest.states.iter().find(|it| it.subject == *pager);
                }
            }

            let health = read.entry.health.of(pager.integration());
            let now = read.round.began_at;
            Self {
                read,
                id,
                firing,
                next_at,
                tracked,
                mark,
                state,
                health,
                time_mute: None,
                is_time_mute_over: false,
                now,
            }
        });

        all.max_by_key(|it| {
            (it.tracked.map(Tracked::is_overdue), it.is_logged(), it.health.is_some())
        })
    }

    /// Applies the copied time intervals. Alertmanager lists a group's time mute as of its last flush,
    /// and is asked again only after a deadline.
    pub(super) fn apply_time_intervals(
        &mut self,
        paging: &Paging,
        labels: &LabelSet,
        at: &PagerFacts,
    ) {
        self.time_mute = paging.time_mute(labels, &at.pager, self.until());
        let deadline = at.group_wait + at.group_interval + self.read.round.fallback_after;
        let listed_as_of = self.until() - at.group_interval - deadline;
        self.is_time_mute_over =
            self.time_mute.is_none() && paging.time_mute(labels, &at.pager, listed_as_of).is_some();
    }

    /// `earlier` is the alert's previous firing, while that is open. Returns false if an ended firing
    /// must be read again.
    pub(super) fn update(&self, at: &mut PagerFacts, earlier: Option<&FiringFacts>) -> bool {
        at.evidence = match (self.mark, at.evidence) {
            _ if self.is_logged() => PageEvidence::Logged,
            // A release before 0.7.0 stored only the mark.
            (Some(Mark::Paged(_)), PageEvidence::NotSent) => PageEvidence::Logged,
            (Some(Mark::NoFailureSeen(_)), PageEvidence::NotSent) => PageEvidence::Success,
            (_, known) => known,
        };

        if self.firing.facts.phase == FiringPhase::Read {
            self.count_late_retry(at);
            self.count_late_timeout(at);
            return true;
        }
        if at.evidence == PageEvidence::Logged {
            // The page that follows a withdrawn confirmation needs its reason.
            at.stage = self.overdue(at).unwrap_or(PageStage::Flushed);
            return true;
        }

        let before = at.stage.clone();
        at.stage = self.stage(at);
        at.has_log = self.read.has_logs.unwrap_or(at.has_log);
        self.note_obstacle(at, &before);
        self.note_lost_evidence(at, &before);
        if self.has_ended() && at.has_log {
            self.settle_obstacle(at);
        }
        if self.read.round.by_counters {
            self.inherit_evidence(at, earlier);
            self.count(at, &before);
        }
        if let Some(failing) = self.failing(at) {
            at.stage = failing;
        }

        self.read.error.is_none()
            || at.stage == PageStage::GroupWait
            || self.read.round.sources.is_empty()
            || self.firing.span.accepted_at.is_none()
    }

    /// Returns true if Alertmanager may still retry the page of an alert that is muted or has ended.
    /// The log shows such a delivery only until the group's next flush, which omits the alert.
    pub(super) fn awaits_retry(&self, at: &PagerFacts) -> bool {
        let round = &self.read.round;
        let is_retrying = self.health.is_some_and(|it| {
            it.request_failed_at > it.gave_up_at
                && self.now < it.request_failed_at + round.fallback_after
        });
        is_retrying
            && !round.by_counters
            && (at.evidence, at.obstacle) == (PageEvidence::NotSent, Some(Obstacle::FailedRequests))
            && (self.has_ended() || matches!(at.stage, PageStage::Muted(_)))
    }

    fn is_logged(&self) -> bool {
        let Some(tracked) = self.tracked else { return false };
        let Some(entry) = tracked.confirmation(&self.read.round) else { return false };

        // An older entry counts only if this read shows it, up to the first one after the end.
        let takes_older = self.firing.facts.phase != FiringPhase::Read && self.read.error.is_none();
        if entry.at < self.firing.span.began_at && !takes_older {
            return false;
        }

        // The next firing's page says nothing about this one.
        self.next_at.is_none_or(|next| entry.at <= next)
    }

    fn has_ended(&self) -> bool {
        self.firing.span.ended_at.is_some()
    }

    fn until(&self) -> Timestamp {
        self.firing.span.ended_at.unwrap_or(self.now)
    }

    fn due_at(&self, at: &PagerFacts) -> Timestamp {
        self.firing.span.began_at + at.group_wait
    }

    /// When its group has certainly been flushed with it, unmuted.
    fn flushed_by(&self, at: &PagerFacts) -> Timestamp {
        let own = self.tracked.filter(|_| self.next_at.is_none());
        let since = own.map(|it| it.deadline.waiting_since).max(self.firing.span.accepted_at);
        since.unwrap_or(self.now) + at.group_wait.max(at.group_interval)
    }

    /// Only the log, or a failing pager's own counters, make a miss certain.
    fn overdue(&self, at: &PagerFacts) -> Option<PageStage> {
        if !self.state?.state.strands() {
            return None;
        }

        let round = &self.read.round;
        let (mut is_certain, mut has_failures) = match at.stage {
            PageStage::Overdue { is_certain, has_failures } => {
                (is_certain || round.has_logs(), has_failures)
            }
            _ => (true, false),
        };
        if let (Some(tracked), Some(health)) = (self.tracked, self.health) {
            has_failures |= tracked.has_seen_failure(health);
            if round.by_counters {
                is_certain = tracked.has_failing_pager() && !health.is_sharing;
            }
        }
        Some(PageStage::Overdue { is_certain, has_failures })
    }

    fn stage(&self, at: &PagerFacts) -> PageStage {
        if let Some(overdue) = self.overdue(at) {
            return overdue;
        }

        match (self.state.map(|it| &it.state), &at.stage) {
            (Some(ConfirmationState::Muted(by)), _) | (None, PageStage::Muted(by))
                if !(self.is_time_mute_over && matches!(by, UpstreamMute::Time(_))) =>
            {
                PageStage::Muted(by.clone())
            }
            (None, last @ PageStage::Overdue { .. }) => last.clone(),
            // Alertmanager lists a group as muted only once it has flushed it.
            (Some(ConfirmationState::Waiting { .. }) | None, _)
                if let Some(interval) = &self.time_mute =>
            {
                PageStage::Muted(UpstreamMute::Time((**interval).into()))
            }
            _ if self.until() < self.due_at(at) => PageStage::GroupWait,
            _ if self.firing.span.accepted_at.is_none() => PageStage::NotAccepted,
            (Some(ConfirmationState::Unknown(why)), _) => PageStage::Unreadable(Arc::clone(why)),
            (None, _) if let Some(why) = &self.read.error => PageStage::Unreadable(Arc::clone(why)),
            // It may have been muted.
            (None, last @ PageStage::Unreadable(_)) => last.clone(),
            (Some(ConfirmationState::NoFailureSeen { .. }), _)
            | (None, PageStage::PastDeadline) => PageStage::PastDeadline,
            _ if self.until() < self.flushed_by(at) => PageStage::GroupInterval,
            _ => PageStage::Flushed,
        }
    }

    /// The stage of an alert that waits while something fails.
    fn failing(&self, at: &PagerFacts) -> Option<PageStage> {
        let tracked = self.tracked?;
        if matches!(at.stage, PageStage::Muted(_)) {
            return None;
        }

        let has_failed =
            at.obstacle == Some(Obstacle::FailedRequests) && at.evidence != PageEvidence::Success;
        let deadline = match self.state?.state {
            ConfirmationState::Waiting { deadline, .. }
                if tracked.has_failing_pager() || at.pager == ConfirmationSubject::Pager =>
            {
                if deadline >= self.now {
                    Some(deadline)
                } else {
                    None
                }
            }
            // The deadline shortens if the pager turns out to be failing.
            ConfirmationState::Waiting { .. } if has_failed => None,
            ConfirmationState::NoFailureSeen { .. }
                if has_failed && !tracked.tally.is_settled() =>
            {
                None
            }
            _ => return None,
        };
        Some(PageStage::Failing { deadline })
    }

    /// From which read on the counters can concern the alert. `None` if a mute has lasted.
    fn counted_from(&self, at: &PagerFacts, before: &PageStage) -> Option<Timestamp> {
        let was_listed =
            self.firing.span.accepted_at.is_some_and(|it| self.read.complete_at > Some(it));
        let was_due = was_listed && self.now >= self.due_at(at);
        match (before, &at.stage) {
            (
                PageStage::Muted(_) | PageStage::Unreadable(_) | PageStage::NotAccepted,
                PageStage::Muted(_),
            ) => None,
            (PageStage::Muted(_), PageStage::Unreadable(_)) => None,
            (_, PageStage::Muted(_)) if !was_due => None,
            // The end of a mute is noticed late.
            (PageStage::Muted(_), _) => Some(self.now - self.read.round.fallback_after),
            _ => Some(self.now),
        }
    }

    fn failed_at(&self) -> Option<Timestamp> {
        self.health.map(|it| it.request_failed_at.max(it.gave_up_at))
    }

    fn excused(&self, at: &PagerFacts) -> Excused {
        let Some(health) = self.health else { return Excused::default() };
        let fired = self.firing.span.began_at..self.until();
        flushes::excused(self.read, self.id, fired, at, health).unwrap_or_default()
    }

    fn note_obstacle(&self, at: &mut PagerFacts, before: &PageStage) {
        let is_muted = matches!(at.stage, PageStage::Muted(_));
        if is_muted && self.read.previous_at < self.due_at(at) {
            // `group_wait` exists to let an inhibiting alert arrive.
            at.obstacle = None;
        }

        let Some(from) = self.counted_from(at, before) else { return };
        let is_failing = self.has_ended() && self.health.is_some_and(IntegrationHealth::is_failing);
        let mut has_failed = is_failing || self.failed_at() >= Some(from);
        if (has_failed || at.obstacle.is_some()) && self.excused(at).failed_requests {
            has_failed = false;
            at.obstacle.take_if(|it| *it == Obstacle::FailedRequests);
        }

        let obstacle = match at.stage {
            PageStage::NotAccepted => Some(Obstacle::Outage),
            _ if has_failed => Some(Obstacle::FailedRequests),
            PageStage::Overdue { .. } => Some(Obstacle::Deadline),
            _ if self.read.have_all_stopped_since(self.firing.span.began_at) => {
                Some(Obstacle::Outage)
            }
            _ => None,
        };
        at.obstacle = at.obstacle.max(obstacle);
    }

    /// Applies what the log shows only once the firing has ended.
    fn settle_obstacle(&self, at: &mut PagerFacts) {
        let was_stranded =
            matches!(self.firing.facts.backup, AtBackup::Due(_) | AtBackup::Failed(_));
        if at.obstacle == Some(Obstacle::Outage) && !was_stranded && self.excused(at).outage {
            at.obstacle = None;
        }

        // After tocsin's restart, the counters do not show when their requests failed.
        let may_have_failed = at.evidence == PageEvidence::Lost(LostEvidence::NotWatched)
            && matches!(at.stage, PageStage::GroupInterval | PageStage::Flushed)
            && self
                .health
                .is_some_and(|it| it.has_failed_requests && it.delivered_at < self.due_at(at));
        if may_have_failed && !self.excused(at).failed_requests {
            at.obstacle.get_or_insert(Obstacle::FailedRequests);
        }
    }

    fn note_lost_evidence(&self, at: &mut PagerFacts, before: &PageStage) {
        let EntryRead { round, complete_at, stopped_by, error, previous_at, .. } = self.read;
        let span = self.firing.span;
        if self.firing.facts.backup == AtBackup::LockedOut {
            at.lose_evidence(LostEvidence::LockedOut);
        }
        if span.accepted_at.is_some() && span.accepted_at <= *stopped_by {
            at.lose_evidence(LostEvidence::AlertmanagerStopped);
        }
        // Alertmanager may have had an old alert before tocsin.
        if *before == PageStage::GroupWait && self.due_at(at) < *previous_at {
            at.lose_evidence(LostEvidence::NotWatched);
        }
        if error.is_some() {
            return;
        }

        // The first read of the counters is only a baseline. With the log, that can hide a failure.
        let may_hide_failure = at.obstacle.is_none() && self.until() >= self.due_at(at);
        if complete_at.is_none() && (round.by_counters || may_hide_failure) {
            at.lose_evidence(LostEvidence::NotWatched);
        }
        if round.by_counters {
            return;
        }

        // A group's next entry replaces the page's, and omits an alert that has ended or is muted.
        let unread_since = complete_at.unwrap_or_default().max(span.began_at);
        let logged_at =
            self.health.map(|it| it.delivered_at).max(self.tracked.and_then(Tracked::resolved_at));
        if self.now.since(unread_since) >= at.group_interval && logged_at > Some(unread_since) {
            at.lose_evidence(LostEvidence::NotWatched);
        }

        let has_counters = round.sources.iter().all(|(_, it)| it.counters.was_read_at(self.now));
        if self.has_ended() && at.obstacle.is_none() && !has_counters {
            at.lose_evidence(LostEvidence::NoCounters);
        }

        if self.overdue(at).is_some() {
            at.evidence = PageEvidence::NotSent;
        }
    }

    /// Alertmanager sends nothing new while the previous firing's incident is open, so a new firing
    /// starts with what the counters showed about that one.
    fn inherit_evidence(&self, at: &mut PagerFacts, earlier: Option<&FiringFacts>) {
        let is_new = self.firing.span.began_at >= self.read.previous_at;
        if !is_new || at.evidence != PageEvidence::NotSent {
            return;
        }

        let Some(earlier) = earlier else { return };
        let Some(earlier) = earlier.pagers.iter().find(|it| it.pager == at.pager) else { return };
        at.evidence = match earlier.evidence {
            PageEvidence::Logged => return,
            PageEvidence::Lost(LostEvidence::LockedOut) => {
                PageEvidence::Lost(LostEvidence::NotWatched)
            }
            evidence => evidence,
        };
    }

    /// Applies the counters, where they stand in for the log.
    fn count(&self, at: &mut PagerFacts, before: &PageStage) {
        let (Some(health), Some(from)) = (self.health, self.counted_from(at, before)) else {
            return;
        };
        let retry_gap = self.read.round.fallback_after;
        let tally = match self.tracked {
            Some(tracked) if !self.has_ended() => tracked.tally,
            _ => Tally::default(),
        };
        let has_success = health.succeeded_at >= from || tally.has_success;
        let has_failed =
            at.obstacle == Some(Obstacle::FailedRequests) || self.is_in_doubt(at, health);

        at.evidence = match at.evidence {
            PageEvidence::NotSent | PageEvidence::Lost(_) if !has_success => at.evidence,
            PageEvidence::NotSent | PageEvidence::Lost(_)
                if self.now > self.until() + retry_gap =>
            {
                PageEvidence::Lost(LostEvidence::NotWatched)
            }
            PageEvidence::NotSent | PageEvidence::Lost(_) if has_failed => PageEvidence::Mixed,
            PageEvidence::Success
                if self.failed_at() >= Some(from) && self.may_be_first_page(at) =>
            {
                PageEvidence::Mixed
            }
            PageEvidence::Mixed if !tally.is_settled() && !self.is_cleared(at, health) => {
                PageEvidence::Mixed
            }
            _ => PageEvidence::Success,
        };
    }

    /// Returns true if a failure in this read can be its first page's. A request that hangs fails only
    /// at the next flush.
    fn may_be_first_page(&self, at: &PagerFacts) -> bool {
        self.now <= self.flushed_by(at) + at.group_interval + self.read.round.fallback_after
    }

    /// Returns true if a failed request may still be retried, or a failed notification repeated.
    fn is_in_doubt(&self, at: &PagerFacts, health: &IntegrationHealth) -> bool {
        let retry_gap = self.read.round.fallback_after;
        self.until() < health.request_failed_at + retry_gap
            || self.until() < health.failed_at + at.group_interval + retry_gap
    }

    /// Returns true if a failure of this alert's notification would have been seen again by now.
    fn is_cleared(&self, at: &PagerFacts, health: &IntegrationHealth) -> bool {
        let round = &self.read.round;
        let watched_for = self.until().since(round.running_since);
        !self.is_in_doubt(at, health)
            && self.read.error.is_none()
            && watched_for >= at.group_interval.saturating_add(round.fallback_after)
    }

    /// A request that times out within `group_interval` of the end was hanging while the alert fired.
    fn count_late_timeout(&self, at: &mut PagerFacts) {
        let was_hanging = self.health.is_some_and(|it| it.timed_out_at >= self.now)
            && self.read.previous_at < self.until() + at.group_interval;
        if !was_hanging
            || matches!(at.stage, PageStage::Muted(_))
            || self.excused(at).failed_requests
        {
            return;
        }

        at.obstacle.get_or_insert(Obstacle::FailedRequests);
        if at.evidence == PageEvidence::Success && self.may_be_first_page(at) {
            at.evidence = PageEvidence::Mixed;
        }
    }

    /// Without the log: a request that Alertmanager was still retrying may have arrived after the end.
    fn count_late_retry(&self, at: &mut PagerFacts) {
        if !self.read.round.by_counters {
            return;
        }

        let Some(health) = self.health else { return };
        if (at.evidence, at.obstacle) == (PageEvidence::NotSent, Some(Obstacle::FailedRequests))
            && health.succeeded_at >= self.now
            && health.request_failed_at > health.gave_up_at
        {
            at.evidence = PageEvidence::Mixed;
        }
    }
}
