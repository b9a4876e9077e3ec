//! The time that the Alertmanagers have to notify one integration of one firing.

use std::time::Duration;

use super::expectation::Expectation;
use super::round::Round;
use crate::model::Timestamp;

/// Why a deadline starts. The latest of these counts.
#[derive(Debug, Clone, Copy)]
pub(super) enum Start {
    /// An Alertmanager first accepted this firing.
    Accepted(Timestamp),
    /// tocsin or the longest-running Alertmanager started, or tocsin's clock jumped.
    Startup(Timestamp),
    /// A reload changed the alert's receivers, integrations or timers.
    Rerouted,
    /// A log entry of this time lists the alert as resolved.
    ResolveLogged(Timestamp),
    /// The older log entry that confirmed the firing was replaced by one that omits the alert.
    EntryReplaced,
    /// A silence ended at this time. It may have begun and ended between two reads.
    SilenceEnded(Timestamp),
    /// The alert is not muted, and the previous listing showed it muted.
    Unmuted,
    /// An Alertmanager lists its alerts after none did for a whole deadline. A mute may have ended
    /// just now.
    EvidenceReturned,
    /// The alert may have ended. If it is pushed again, it is a new firing to the Alertmanagers.
    MayHaveEnded,
}

/// Which deadline applies.
#[derive(Debug, Clone, Copy)]
pub(super) enum Pace {
    Normal,
    /// The pager is evidently failing. The short deadline counts from the acceptance, and does not
    /// apply once the deadline has restarted. It ends no sooner than the round that noticed.
    FailingPager {
        noticed_at: Timestamp,
    },
    /// The alert has no pager to wait for. The short deadline restarts like the normal one.
    Misrouted,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Deadline {
    pub(super) pace: Pace,
    /// The latest start so far. Time that is carried over puts it before the acceptance.
    since: Timestamp,
    /// Until when every Alertmanager was seen to neither notify nor mute the alert.
    absent_until: Timestamp,
}

/// The length of the normal deadline: 7m30s with default timers.
pub(super) fn length(expected: &Expectation, round: &Round<'_>) -> Duration {
    expected.flush_within.saturating_add(round.fallback_after)
}

/// The length of the short deadline: 2m30s with default timers.
pub(super) fn short_length(expected: &Expectation, round: &Round<'_>) -> Duration {
    expected.group_wait.saturating_add(round.fallback_after)
}

impl Deadline {
    pub(super) const fn new(accepted_at: Timestamp) -> Self {
        Self { pace: Pace::Normal, since: accepted_at, absent_until: Timestamp::ZERO }
    }

    /// Starts the deadline again, unless it already counts from a later time. Nothing else delays it.
    pub(super) fn restart(&mut self, reason: Start, round: &Round<'_>) {
        let at = match reason {
            Start::Accepted(at)
            | Start::Startup(at)
            | Start::ResolveLogged(at)
            | Start::SilenceEnded(at) => at,
            // Only the round that noticed these is known.
            Start::Rerouted
            | Start::EntryReplaced
            | Start::Unmuted
            | Start::EvidenceReturned
            | Start::MayHaveEnded => round.began_at,
        };
        self.since = self.since.max(at);
    }

    /// The startup is applied to a copy, because it can move back: an Alertmanager that has been
    /// running for longer may become readable again.
    fn starts_at(mut self, round: &Round<'_>) -> Timestamp {
        self.restart(Start::Startup(round.running_since), round);
        self.since
    }

    pub(super) fn ends_at(
        self,
        accepted_at: Timestamp,
        expected: &Expectation,
        round: &Round<'_>,
    ) -> Timestamp {
        let starts_at = self.starts_at(round);
        let normal = starts_at + length(expected, round);
        // Time that is carried over never counts toward the short deadline.
        let short = short_length(expected, round);
        match self.pace {
            Pace::FailingPager { noticed_at } if starts_at <= accepted_at => {
                normal.min((accepted_at + short).max(noticed_at))
            }
            Pace::Misrouted => normal.min(starts_at.max(accepted_at) + short),
            Pace::FailingPager { .. } | Pace::Normal => normal,
        }
    }

    /// Notes that the alert was neither notified nor muted when the Alertmanagers last listed it.
    /// Returns the time until which that is known.
    pub(super) fn see_absent(&mut self, round: &Round<'_>) -> Timestamp {
        self.absent_until = self.absent_until.max(round.all_listed_at());
        self.absent_until
    }

    /// The deadline of the next firing, after this one has ended unconfirmed and unmuted.
    ///
    /// Flapping does not reset a deadline. If this firing waited long enough to meet a flush, and the
    /// next one is accepted within one deadline, the time that it waited carries over.
    pub(super) fn carry_over(
        self,
        next_accepted_at: Timestamp,
        expected: &Expectation,
        round: &Round<'_>,
    ) -> Self {
        let length = length(expected, round);
        let waited = self.absent_until.since(self.starts_at(round));
        let has_met_flush = waited >= expected.flush_within.saturating_sub(expected.group_wait);
        let is_soon = (self.absent_until..=self.absent_until + length).contains(&next_accepted_at);
        if !(has_met_flush && is_soon) {
            return Self::new(next_accepted_at);
        }
        // A repaired receiver is not notified before `group_wait` has passed.
        let carried = waited.min(length.saturating_sub(expected.group_wait));
        Self { pace: Pace::Normal, since: next_accepted_at - carried, ..self }
    }

    /// Returns true if a log entry of this time shows that the receiver has worked since the time
    /// that was carried over.
    pub(super) fn is_carry_cleared_by(self, logged_at: Timestamp) -> bool {
        logged_at >= self.since.min(self.absent_until)
    }
}
