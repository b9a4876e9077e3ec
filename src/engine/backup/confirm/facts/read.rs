//! What one round of reads shows about one firing at one pager. It is the input of `stage`,
//! `page_evidence` and `obstacle`.
//!
//! The `Confirmer` follows only an alert's latest firing, but an earlier one can still await its
//! outcome. Suppose that an alert fires from 10:00 to 10:01, and again from 10:03. A page that is
//! logged at 10:04 belongs to the second firing, and must not make the first one Paged. The methods
//! here pick out the evidence that concerns the firing at hand.

use std::sync::Arc;

use super::continuity::EntryRead;
use super::flushes::{self, Excused};
use crate::engine::backup::confirm::delivery::ExpectedDelivery;
use crate::engine::backup::failing::health::IntegrationHealth;
use crate::engine::backup::need::stored_evidence::LastSeen;
use crate::engine::backup::outcome::open::OpenFiring;
use crate::engine::backup::pagers::paging::Paging;
use crate::model::{
    AlertId, Confirmation, FiringPhase, LabelSet, Obstacle, PageEvidence, PageStage, PagerFacts,
    Timestamp,
};

pub(super) struct PagerRead<'a> {
    /// The facts before this round.
    pub(super) old: &'a PagerFacts,
    pub(super) entry: &'a EntryRead<'a>,
    id: AlertId,
    pub(super) firing: &'a OpenFiring,
    /// When the alert fired again, if it has.
    next_at: Option<Timestamp>,
    /// The pager's state for the alert's latest firing, which is another one if `next_at` is set.
    pub(super) delivery: Option<&'a ExpectedDelivery>,
    /// What the engine had stored about the firing. Set only until an Alertmanager has been read.
    pub(super) last_seen: Option<LastSeen>,
    /// The firing's state at the pager. `None` unless it still fires, and an Alertmanager has
    /// accepted it.
    pub(super) state: Option<&'a Confirmation>,
    pub(super) health: Option<&'a IntegrationHealth>,
    /// The time interval that mutes the alert's routes to the pager, by tocsin's copy of the
    /// configuration.
    pub(super) time_mute: Option<Arc<str>>,
    /// Whether such a time interval has ended so recently that `state` may still show it.
    pub(super) is_time_mute_over: bool,
    pub(super) now: Timestamp,
}

impl<'a> PagerRead<'a> {
    /// If several entries have the pager, one where the alert is overdue or confirmed counts.
    pub(super) fn new(
        entries: &[&'a EntryRead<'a>],
        id: AlertId,
        firing: &'a OpenFiring,
        next_at: Option<Timestamp>,
        old: &'a PagerFacts,
    ) -> Option<Self> {
        let all = entries.iter().map(|&read| {
            let (mut delivery, mut last_seen, mut state) = (None, None, None);
            if let Some(latest) = read.entry.alerts.get(&id) {
                delivery = latest.deliveries.iter().find(|it| it.expected.subject == old.pager);
                if latest.deliveries.is_empty() && next_at.is_none() {
                    last_seen = latest.forwarded.last_seen;
                }
                if firing.span.ended_at.is_none() {
                    state = latest.states.iter().find(|it| it.subject == old.pager);
                }
            }

            Self {
                old,
                entry: read,
                id,
                firing,
                next_at,
                delivery,
                last_seen,
                state,
                health: read.entry.health.of(old.pager.integration()),
                time_mute: None,
                is_time_mute_over: false,
                now: read.round.began_at,
            }
        });

        all.max_by_key(|it| {
            (it.delivery.map(ExpectedDelivery::is_overdue), it.is_logged(), it.health.is_some())
        })
    }

    /// Applies the copied time intervals. Alertmanager lists a group's time mute as of its last flush,
    /// and is asked again only after a deadline.
    pub(super) fn apply_time_intervals(&mut self, paging: &Paging, labels: &LabelSet) {
        let at = self.old;
        self.time_mute = paging.time_mute(labels, &at.pager, self.until());
        let deadline = at.group_wait + at.group_interval + self.entry.round.fallback_after;
        let listed_as_of = self.until() - at.group_interval - deadline;
        self.is_time_mute_over =
            self.time_mute.is_none() && paging.time_mute(labels, &at.pager, listed_as_of).is_some();
    }

    /// Returns false if an ended firing must be read again.
    pub(super) fn is_complete(&self, new: &PagerFacts) -> bool {
        self.entry.error.is_none()
            || new.evidence == PageEvidence::Logged
            || new.stage == PageStage::GroupWait
            || self.entry.round.sources.is_empty()
            || self.firing.span.accepted_at.is_none()
    }

    /// Returns true if Alertmanager may still retry the page of an alert that is muted or has ended.
    /// The log shows such a delivery only until the group's next flush, which omits the alert.
    pub(super) fn awaits_retry(&self, new: &PagerFacts) -> bool {
        let round = &self.entry.round;
        let is_retrying = self.health.is_some_and(|it| {
            it.request_failed_at > it.gave_up_at
                && self.now < it.request_failed_at + round.fallback_after
        });
        is_retrying
            && !round.by_counters
            && new.evidence == PageEvidence::NotSent
            && new.obstacle == Some(Obstacle::FailedRequests)
            && (self.has_ended() || matches!(new.stage, PageStage::Muted(_)))
    }

    /// Returns true if a log entry shows that the pager got this firing.
    pub(super) fn is_logged(&self) -> bool {
        let Some(delivery) = self.delivery else { return false };
        let Some(entry) = delivery.confirmation(&self.entry.round) else { return false };

        // A log entry from before the firing counts only if this read shows it, and only up to the
        // first read after the firing's end.
        let takes_older =
            self.firing.facts.phase != FiringPhase::Read && self.entry.error.is_none();
        if entry.at < self.firing.span.began_at && !takes_older {
            return false;
        }

        // The next firing's page says nothing about this one.
        self.next_at.is_none_or(|next| entry.at <= next)
    }

    pub(super) fn has_log(&self) -> bool {
        self.entry.has_logs.unwrap_or(self.old.has_log)
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.state.is_some_and(|it| it.state.needs_backup())
    }

    pub(super) fn has_ended(&self) -> bool {
        self.firing.span.ended_at.is_some()
    }

    /// The firing's end, or the present if it still fires.
    pub(super) fn until(&self) -> Timestamp {
        self.firing.span.ended_at.unwrap_or(self.now)
    }

    /// The end of the firing's `group_wait`.
    pub(super) fn due_at(&self) -> Timestamp {
        self.firing.span.began_at + self.old.group_wait
    }

    /// By when Alertmanager has certainly flushed the alert's group while the alert was unmuted.
    pub(super) fn flushed_by(&self) -> Timestamp {
        let own = self.delivery.filter(|_| self.next_at.is_none());
        let since = own.map(|it| it.deadline.waiting_since).max(self.firing.span.accepted_at);
        since.unwrap_or(self.now) + self.old.group_wait.max(self.old.group_interval)
    }

    /// From which read on a counted success or failure can be this alert's. `None` if the alert has
    /// been muted since the previous read, or was muted before it was due.
    pub(super) fn counted_from(&self, reached: &PageStage) -> Option<Timestamp> {
        let was_listed =
            self.firing.span.accepted_at.is_some_and(|it| self.entry.complete_at > Some(it));
        let was_due = was_listed && self.now >= self.due_at();
        match (&self.old.stage, reached) {
            (
                PageStage::Muted(_) | PageStage::Unreadable(_) | PageStage::NotAccepted,
                PageStage::Muted(_),
            ) => None,
            (PageStage::Muted(_), PageStage::Unreadable(_)) => None,
            (_, PageStage::Muted(_)) if !was_due => None,
            // The end of a mute is noticed late.
            (PageStage::Muted(_), _) => Some(self.now - self.entry.round.fallback_after),
            _ => Some(self.now),
        }
    }

    pub(super) fn has_failed_since(&self, time: Timestamp) -> bool {
        self.health.is_some_and(|it| it.request_failed_at.max(it.gave_up_at) >= time)
    }

    /// Returns true if this read shows a request that timed out within `group_interval` of the
    /// firing's end. That request was hanging while the alert fired.
    pub(super) fn was_hanging(&self) -> bool {
        self.health.is_some_and(|it| it.timed_out_at >= self.now)
            && self.entry.previous_at < self.until() + self.old.group_interval
            && !matches!(self.old.stage, PageStage::Muted(_))
            && !self.excused().failed_requests
    }

    /// The failures that cannot have cost the page, because no flush was due while the alert fired.
    pub(super) fn excused(&self) -> Excused {
        let Some(health) = self.health else { return Excused::default() };
        let fired = self.firing.span.began_at..self.until();

        // A flush during a mute sends nothing. An obstacle may be from before the mute, though.
        let own = self.delivery.filter(|_| self.next_at.is_none() && self.old.obstacle.is_none());
        let unmuted_at = own.and_then(ExpectedDelivery::unmuted_at).unwrap_or_default();
        flushes::excused(self.entry, self.id, fired, unmuted_at, self.old, health)
            .unwrap_or_default()
    }
}
