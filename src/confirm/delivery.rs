//! Follows one firing at one integration, until the notification log confirms it or it is overdue.
//!
//! A missing log entry does not show that a page was lost. The alert may be waiting for its group's
//! flush, it may be muted, or it may have ended. To page the backup in those cases would wake
//! someone for nothing. So an alert is overdue only if the Alertmanagers were read after its
//! deadline, none of them mutes it, and it still fires.
//!
//! Suppose that Alertmanager accepts an alert at 10:00, and never delivers it. The deadline is
//! 10:07:30. A silence from 10:05 to 10:20 makes the alert muted, and restarts the deadline when
//! tocsin next finds it unmuted. If that is at 10:20:30, the first round of reads from 10:28 finds
//! the alert overdue.
//!
//! A round calls, in order:
//!
//! 1. [`ExpectedDelivery::observe`], with each log entry that lists the alert.
//! 2. [`ExpectedDelivery::prepare`], which decides whether tocsin needs a *listing*: the response
//!    of `/api/v2/alerts/groups`, which shows the alert's mutes. See `mutes`.
//! 3. [`ExpectedDelivery::advance`], with that listing, which picks the new state. See `overdue`.
//!
//! If an Alertmanager has no log, its notification counters stand in for it. An alert then also
//! needs counted failures to become overdue, as `failing::without_log` explains.

mod mutes;
pub(super) mod overdue;

use std::sync::Arc;

use super::deadline::{self, Deadline, DeadlineKind, Start};
use super::expectation::Expectation;
use super::failing::health::IntegrationHealth;
use super::liveness::Presence;
use super::log_evidence::{LogEvidence, LogMention, MentionKind};
use super::round::Round;
use super::state::Mute;
use crate::engine::backup::counted_results::{CountedResults, Failures};
use crate::engine::backup::forwarded::ForwardedAlert;
use crate::engine::backup::resends::Resends;
use crate::model::{ConfirmationSubject, LabelSet, Timestamp};

/// The state of an alert that no log entry confirms.
#[derive(Debug)]
enum WaitState {
    Waiting,
    /// The last mute that an Alertmanager reported. It holds until a listing shows the alert
    /// unmuted.
    Muted(Box<Mute>),
    Overdue {
        deadline: Timestamp,
    },
    /// The alert became overdue before a restart or a reload, so the deadline that it missed is not
    /// known.
    StillOverdue,
}

/// The notification that one integration should get for one firing.
#[derive(Debug)]
pub(super) struct ExpectedDelivery {
    /// The integration, and the timers of the alert's routes to it.
    pub(super) expected: Arc<Expectation>,
    wait_state: WaitState,
    pub(super) deadline: Deadline,
    /// Without the log: the successes and failures that Alertmanager counted while the alert
    /// waited.
    pub(super) counted: CountedResults,
    /// Whether tocsin began to read the counters less than a deadline ago, and has seen no success.
    /// The alert's notification may have failed before that first read.
    may_hide_failure: bool,
    /// What the notification logs have shown.
    evidence: LogEvidence,
    /// Whether the Alertmanagers list the alert.
    presence: Presence,
    /// Since when the alert has kept its group alive at Alertmanager. That is the acceptance of
    /// this firing, or of an earlier one whose group may have lasted until this one.
    pub(super) in_group_since: Timestamp,
    /// The last time at which the alert was certainly muted. tocsin can notice the end of a mute
    /// much later.
    muted_at: Timestamp,
    /// The first of the consecutive rounds in which no Alertmanager showed whether the alert is
    /// muted.
    mute_unknown_since: Option<Timestamp>,
    /// Whether this round needs a listing of the alert.
    pub(super) is_asking: bool,
}

impl ExpectedDelivery {
    /// The deadline counts from `since`.
    pub(super) fn new(
        expected: Arc<Expectation>,
        accepted_at: Timestamp,
        since: Timestamp,
        is_overdue: bool,
    ) -> Self {
        Self {
            expected,
            wait_state: if is_overdue { WaitState::StillOverdue } else { WaitState::Waiting },
            deadline: Deadline::new(since),
            counted: CountedResults::default(),
            may_hide_failure: false,
            evidence: LogEvidence::default(),
            presence: Presence::default(),
            in_group_since: accepted_at,
            muted_at: Timestamp::ZERO,
            mute_unknown_since: None,
            is_asking: false,
        }
    }

    /// Starts over for the alert's `next` firing. This one lasted until `ended_at` at most.
    pub(super) fn refire(
        &mut self,
        ended_at: Timestamp,
        resends: Option<Resends>,
        next: &ForwardedAlert,
        round: &Round<'_>,
    ) {
        let since = next.waiting_since(round.own_startup);
        let is_overdue = next.is_overdue && self.is_overdue();
        let accepted_at = next.acceptance.earliest();
        let mut new = Self::new(Arc::clone(&self.expected), accepted_at, since, is_overdue);

        // Flapping must not reset the deadline of an alert that is known to be undelivered.
        if self.mute().is_none() && !self.is_confirmed(round) && round.basis.names_alerts() {
            new.deadline = self.deadline.carry_over(since, &self.expected, round);
        }

        let may_join_same_group = (self.in_group_until(ended_at, resends, round))
            .is_some_and(|until| until + self.expected.flush_within > accepted_at);
        if may_join_same_group {
            new.in_group_since = self.in_group_since;
        }

        new.evidence = self.evidence.for_next_firing();
        *self = new;
    }

    /// If the group may outlive an ended firing, the time after which its next flush ends it. An
    /// alert that arrives before that flush waits for `group_interval`.
    ///
    /// A notified resolve ends the group, unless it was resent during its flush. After a missed
    /// deadline it does not matter, because the pager has failed.
    pub(super) fn in_group_until(
        &self,
        ended_at: Timestamp,
        resends: Option<Resends>,
        round: &Round<'_>,
    ) -> Option<Timestamp> {
        if self.is_overdue() {
            return None;
        }
        match self.resolved_at() {
            Some(at) if at >= ended_at => resends?.may_have_met(at, &round.margins).then_some(at),
            _ => Some(ended_at),
        }
    }

    /// Applies a reload that has changed the alert's receivers, integrations or timers.
    pub(super) fn reroute(&mut self, expected: Arc<Expectation>, round: &Round<'_>) {
        self.expected = expected;
        self.deadline.restart(Start::Rerouted, round);
    }

    /// Returns true if the pager has delivered any notification while the alert was waiting, and so
    /// seems to work.
    pub(super) fn has_seen_delivery(&self, pager: &IntegrationHealth, round: &Round<'_>) -> bool {
        let age = round.began_at.since(pager.delivered_at);
        let has_delivered = pager.delivered_at > self.deadline.waiting_since
            && round.basis.trusts_delivery(age, &round.margins);

        // Without the log, `counted` also remembers a delivery from before tocsin's restart.
        has_delivered || (self.counted.has_success && !round.has_any_log())
    }

    /// Returns true if the integration is failing because of failed requests, or if a request has
    /// failed while the alert was waiting.
    pub(super) fn has_seen_failure(&self, health: &IntegrationHealth) -> bool {
        (health.is_failing() && !health.is_only_stalled())
            || health.request_failed_at > self.deadline.waiting_since
    }

    pub(super) const fn is_overdue(&self) -> bool {
        matches!(self.wait_state, WaitState::Overdue { .. } | WaitState::StillOverdue)
    }

    fn mute(&self) -> Option<&Mute> {
        match &self.wait_state {
            WaitState::Muted(mute) => Some(mute),
            _ => None,
        }
    }

    /// Returns true if the last listing without a mute had the alert.
    pub(super) const fn is_listed(&self) -> bool {
        self.presence.is_listed()
    }

    pub(super) const fn has_failing_pager(&self) -> bool {
        matches!(self.deadline.kind, DeadlineKind::FailingPager { .. })
    }

    /// Takes a log entry that lists the alert. `is_current` is false if its group has a newer one.
    pub(super) fn observe(
        &mut self,
        mention: LogMention,
        is_current: bool,
        accepted_at: Timestamp,
        round: &Round<'_>,
    ) {
        let LogMention { at, kind, .. } = mention;

        // The integration has worked since an earlier firing waited for it, so that wait stops
        // counting.
        if self.deadline.is_carry_cleared_by(at) {
            self.deadline.restart(Start::Accepted(accepted_at), round);
        }

        let is_newest = self.evidence.observe(mention, is_current);
        if is_newest && kind == MentionKind::Resolved {
            self.deadline.restart(Start::ResolveLogged(at), round);
        }
    }

    /// Called after a round's last log entry. If the entry that confirmed the firing is gone,
    /// Alertmanager must notify again, and gets a new deadline for that.
    pub(super) fn end_of_logs(&mut self, round: &Round<'_>) {
        if self.evidence.drop_if_replaced() {
            self.deadline.restart(Start::EntryReplaced, round);
        }
    }

    /// The log entry that confirms the firing. One from before the firing does so until
    /// Alertmanager's repeat is overdue, which takes `repeat_interval` plus a deadline.
    pub(super) fn confirmation(&self, round: &Round<'_>) -> Option<&LogMention> {
        let length = deadline::length(&self.expected, round);
        let max_age = self.expected.repeat_interval.saturating_add(length);
        self.evidence.confirmation(round.began_at, max_age)
    }

    pub(super) fn is_confirmed(&self, round: &Round<'_>) -> bool {
        self.confirmation(round).is_some()
    }

    /// When the alert was logged as resolved, if that is the newest entry.
    pub(super) fn resolved_at(&self) -> Option<Timestamp> {
        self.evidence.resolved_at()
    }

    /// Applies the Alertmanagers' counters and silences, and decides whether this round needs a
    /// listing of the alert.
    pub(super) fn prepare(
        &mut self,
        labels: &LabelSet,
        health: Option<&IntegrationHealth>,
        has_backup: bool,
        round: &Round<'_>,
    ) {
        let is_broken = health.is_some_and(IntegrationHealth::is_certainly_failing_pager);
        self.evidence.set_pager_failing(has_backup && is_broken);

        if let Some(health) = round.basis.counted(health).flatten() {
            self.count(health, round);
        }

        let is_failing = health.is_some_and(IntegrationHealth::is_failing);
        let notifies = !matches!(self.expected.subject, ConfirmationSubject::Receiver(_));
        self.is_asking = notifies && self.needs_listing(labels, is_failing, round);
    }

    /// Applies the counters, where they stand in for the log.
    fn count(&mut self, health: &IntegrationHealth, round: &Round<'_>) {
        let length = deadline::length(&self.expected, round);
        self.counted.update(health, self.deadline.waiting_since, self.expected.flush_interval());
        self.may_hide_failure =
            !self.counted.has_success && health.is_newly_counted(length, round.began_at);

        // An Alertmanager that was not read may still be failing, so the alert stays overdue.
        let is_repaired = self.is_overdue()
            && round.has_read_all()
            && self.counted.is_repaired(
                health,
                self.deadline.waiting_since,
                length,
                round.began_at,
            );
        if is_repaired {
            self.wait_state = WaitState::Waiting;
            self.counted.failures = Failures::Settled;
        }
    }

    /// Returns true if this round asks about the alert, and it is not known to be muted or overdue.
    pub(super) fn is_waiting(&self) -> bool {
        self.is_asking && matches!(self.wait_state, WaitState::Waiting)
    }

    /// Returns true if the alert has missed a deadline at this integration, and Alertmanager must
    /// have tried to send it. Any other overdue alert says nothing about the integration.
    pub(super) fn suggests_failure(&self) -> bool {
        // An alert that Alertmanager had lost for a while need not have met a flush since.
        let flushed_by = self.presence.missing_at + self.expected.flush_within;
        matches!(self.wait_state, WaitState::Overdue { deadline } if deadline >= flushed_by)
            && !self.evidence.is_taken_for_repeat()
    }

    /// When a read could first show that the alert's notification has failed. `None` unless the
    /// alert still waits for its deadline.
    pub(super) fn due_at(&self, round: &Round<'_>) -> Option<Timestamp> {
        let deadline = self.deadline.ends_at(&self.expected, round);
        let until = deadline + round.basis.watch_after_deadline(&round.margins);

        if self.is_waiting() && round.began_at < until {
            Some(self.deadline.waiting_since + self.expected.group_wait)
        } else {
            None
        }
    }
}
