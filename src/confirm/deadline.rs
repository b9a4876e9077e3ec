//! The time that the Alertmanagers have to notify one integration of one firing.
//!
//! A working Alertmanager can stay silent for minutes. An alert may just miss its group's flush,
//! wait `group_interval`, and then need retries. A deadline that is too short pages the backup
//! needlessly, and one that is too long delays a lost page.
//!
//! | Deadline | Length | With default timers |
//! |---|---|---|
//! | Normal | `group_wait`, the longer of the two timers, and `--delivery.fallback-after` | 7m30s |
//! | Misrouted | `group_wait` and `--delivery.fallback-after` | 2m30s |
//! | Failing pager | `group_wait` and 45s | 1m15s |
//!
//! The deadline counts from when an Alertmanager accepted the firing. It restarts whenever
//! Alertmanager needs its time again, as after a silence. [`Start`] lists those cases.
//!
//! Restarts must not hold a page back forever, so two of them are limited:
//!
//! - An alert is accepted at 10:00, and Alertmanager restarts every minute. Its startups move the
//!   start to 10:07:30 at most, so the deadline is 10:15.
//! - An alert is seen undelivered from 10:00 to 10:06, resolves, and fires again at 10:08. Those 6m
//!   carry over, so the deadline is 10:09:30.

use std::time::Duration;

use super::expectation::Expectation;
use super::round::Round;
use crate::model::Timestamp;

/// Why a deadline starts. The latest of these counts.
#[derive(Debug, Clone, Copy)]
pub(super) enum Start {
    /// An Alertmanager first accepted this firing.
    Accepted(Timestamp),
    /// A reload or a time interval changed the alert's receivers, integrations or timers.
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
pub(super) enum DeadlineKind {
    Normal,
    /// The pager is known to be failing. Only a mute restarts this deadline. It ends no sooner than
    /// `noticed_at`, the round that chose it.
    FailingPager {
        noticed_at: Timestamp,
    },
    /// The alert has no pager to wait for. This deadline restarts like the normal one.
    Misrouted,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Deadline {
    pub(super) kind: DeadlineKind,
    /// When the deadline last started. Time that is carried over from an earlier firing puts that
    /// before the acceptance.
    since: Timestamp,
    /// Since when Alertmanager has been free to send the alert: its acceptance, or the end of its
    /// last mute.
    pub(super) waiting_since: Timestamp,
    /// Until when every Alertmanager was seen to neither notify nor mute the alert.
    absent_until: Timestamp,
}

/// The length of the normal deadline: 7m30s with default timers.
pub(super) fn length(expected: &Expectation, round: &Round<'_>) -> Duration {
    expected.flush_within.saturating_add(round.margins.retries)
}

/// The length of a misrouted alert's deadline: 2m30s with default timers.
fn misrouted_length(expected: &Expectation, round: &Round<'_>) -> Duration {
    expected.group_wait.saturating_add(round.margins.retries)
}

/// The length at a failing pager: 1m15s with default timers.
fn failing_length(expected: &Expectation, round: &Round<'_>) -> Duration {
    expected.group_wait.saturating_add(round.margins.delivery)
}

impl Deadline {
    /// A normal deadline that counts from `since`.
    pub(super) const fn new(since: Timestamp) -> Self {
        Self {
            kind: DeadlineKind::Normal,
            since,
            waiting_since: since,
            absent_until: Timestamp::ZERO,
        }
    }

    /// The start from which the deadline continues after a restart of tocsin.
    pub(super) fn stored_start(self) -> Timestamp {
        self.since.max(self.waiting_since)
    }

    /// Starts the deadline again, unless it already counts from a later time.
    pub(super) fn restart(&mut self, reason: Start, round: &Round<'_>) {
        let at = match reason {
            Start::Accepted(at) | Start::ResolveLogged(at) | Start::SilenceEnded(at) => at,
            // Only the round that noticed these is known.
            Start::Rerouted
            | Start::EntryReplaced
            | Start::Unmuted
            | Start::EvidenceReturned
            | Start::MayHaveEnded => round.began_at,
        };
        self.since = self.since.max(at);
    }

    /// When the deadline starts, given that no Alertmanager could notify before its startup.
    /// Startups and jumps of the clock together postpone the start by at most one deadline, so that
    /// a crash loop cannot hold a page back.
    pub(super) fn starts_at(self, expected: &Expectation, round: &Round<'_>) -> Timestamp {
        round.notifying_since.clamp(self.since, self.since + length(expected, round))
    }

    pub(super) fn ends_at(self, expected: &Expectation, round: &Round<'_>) -> Timestamp {
        let starts_at = self.starts_at(expected, round);
        let normal = starts_at + length(expected, round);

        // The shorter deadlines count from `waiting_since`, so that time that is carried over from an
        // earlier firing counts only toward the normal deadline.
        match self.kind {
            DeadlineKind::Normal => normal,
            DeadlineKind::FailingPager { noticed_at } => {
                normal.min(noticed_at.max(self.waiting_since + failing_length(expected, round)))
            }
            DeadlineKind::Misrouted => {
                normal.min(starts_at.max(self.waiting_since) + misrouted_length(expected, round))
            }
        }
    }

    /// Returns true if the deadline counts from a later time than the acceptance.
    pub(super) fn has_restarted(self, accepted_at: Timestamp, round: &Round<'_>) -> bool {
        self.since.max(round.running_since) > accepted_at
    }

    /// Without the log: until when a counted failure can concern the alert. That is two flushes
    /// after the normal deadline, when even a request that hangs has failed twice.
    pub(super) fn settles_at(self, expected: &Expectation, round: &Round<'_>) -> Timestamp {
        let starts_at = self.starts_at(expected, round).max(self.waiting_since);
        starts_at + length(expected, round) + expected.flush_interval().saturating_mul(2)
    }

    /// Notes that the alert was neither notified nor muted when the Alertmanagers last listed it.
    /// Returns the time until which that is known.
    pub(super) fn see_absent(&mut self, listed_at: Timestamp) -> Timestamp {
        self.absent_until = self.absent_until.max(listed_at);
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
        let waited = self.absent_until.since(self.starts_at(expected, round));
        let has_met_flush = waited >= expected.flush_interval();
        let is_soon = (self.absent_until..=self.absent_until + length).contains(&next_accepted_at);
        if !(has_met_flush && is_soon) {
            return Self::new(next_accepted_at);
        }

        // A repaired receiver is not notified before `group_wait` has passed.
        let carried = waited.min(length.saturating_sub(expected.group_wait));
        let since = next_accepted_at - carried;
        Self { since, absent_until: self.absent_until, ..Self::new(next_accepted_at) }
    }

    /// Returns true if a log entry of this time shows that the receiver has worked since the time
    /// that was carried over.
    pub(super) fn is_carry_cleared_by(self, logged_at: Timestamp) -> bool {
        logged_at >= self.since.min(self.absent_until)
    }
}
