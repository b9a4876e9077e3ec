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
//!    of `/api/v2/alerts/groups`, which shows the alert's mutes.
//! 3. [`ExpectedDelivery::advance`], with that listing. [`state::next`] then picks the state.
//!
//! If an Alertmanager has no log, its notification counters stand in for it. An alert then also
//! needs counted failures to become overdue, as `failing::without_log` explains.

use std::sync::Arc;
use std::time::Duration;

use super::deadline::{self, Deadline, DeadlineKind, Start};
use super::expectation::Expectation;
use super::forwarded::ForwardedAlert;
use super::listing_summary::{ListingSummary, Unmuted};
use super::liveness::{Liveness, Presence};
use super::log_evidence::{LogEvidence, LogMention, MentionKind};
use super::round::Round;
use super::state::{self, DeadlineCheck, Mute, Role, RoundFacts};
use crate::engine::backup::failing::health::IntegrationHealth;
use crate::engine::backup::failing::without_log::{CountedResults, Failures};
use crate::model::{ConfirmationState, ConfirmationSubject, LabelSet, Timestamp, UpstreamMute};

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
    evidence: LogEvidence,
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

/// What the Alertmanagers listed in a round that asked about the alert.
pub(super) struct ListingEvidence<'a> {
    pub(super) summary: ListingSummary,
    /// Whether the listing shows a time interval that has ended. Alertmanager updates that only at
    /// the group's next flush.
    pub(super) is_mute_stale: bool,
    /// How long the alert had been resolved before this firing.
    pub(super) resolved_for: Duration,
    /// Picks the deadline of an unmuted alert, which depends on when its mute ended.
    pub(super) deadline_kind: &'a dyn Fn(&ExpectedDelivery, &Unmuted) -> DeadlineKind,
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
    pub(super) fn refire(&mut self, ended_at: Timestamp, next: &ForwardedAlert, round: &Round<'_>) {
        let since = next.waiting_since(round.own_startup);
        let is_overdue = next.is_overdue && self.is_overdue();
        let mut new = Self::new(Arc::clone(&self.expected), next.accepted_at, since, is_overdue);

        // Only the log shows that the last firing was not delivered.
        if self.mute().is_none() && !self.is_confirmed(round) && !round.by_counters {
            new.deadline = self.deadline.carry_over(since, &self.expected, round);
        }

        let may_join_same_group = self.leaves_group_waiting(ended_at)
            && ended_at + self.expected.flush_within > next.accepted_at;
        if may_join_same_group {
            new.in_group_since = self.in_group_since;
        }

        new.evidence = self.evidence.for_next_firing();
        *self = new;
    }

    /// Returns true if the firing's group may wait for `group_interval` after it has ended. A notified
    /// resolve ends the wait. After a missed deadline it does not matter, because the pager has failed.
    pub(super) fn leaves_group_waiting(&self, ended_at: Timestamp) -> bool {
        self.resolved_at() < Some(ended_at) && !self.is_overdue()
    }

    /// Applies a reload that has changed the alert's receivers, integrations or timers.
    pub(super) fn reroute(&mut self, expected: Arc<Expectation>, round: &Round<'_>) {
        self.expected = expected;
        self.deadline.restart(Start::Rerouted, round);
    }

    const fn set_deadline_kind(&mut self, kind: DeadlineKind) {
        // Keep the first `noticed_at`, or each round would postpone the deadline.
        if self.has_failing_pager() && matches!(kind, DeadlineKind::FailingPager { .. }) {
            return;
        }
        self.deadline.kind = kind;
    }

    /// Returns true if the pager has delivered any notification while the alert was waiting. With
    /// the log, only one within `--delivery.fallback-after` counts. Without the log, `counted` also
    /// remembers a delivery from before tocsin's restart.
    pub(super) fn has_seen_delivery(&self, pager: &IntegrationHealth, round: &Round<'_>) -> bool {
        let counts =
            round.by_counters || round.began_at < pager.delivered_at + round.fallback_after;
        (counts && pager.delivered_at > self.deadline.waiting_since)
            || (self.counted.has_success && !round.has_any_log())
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

    /// The earliest time at which the alert's last mute can have ended. `None` while it is muted.
    pub(super) fn unmuted_at(&self) -> Option<Timestamp> {
        if self.mute().is_some() { None } else { Some(self.muted_at) }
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
        if self.deadline.is_carry_cleared_by(at) {
            self.deadline.restart(Start::Accepted(accepted_at), round);
        }

        let is_newest = self.evidence.observe(mention, is_current);
        if is_newest && kind == MentionKind::Resolved {
            self.deadline.restart(Start::ResolveLogged(at), round);
        }
    }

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
        round: &Round<'_>,
    ) {
        if let Some(health) = health
            && round.by_counters
        {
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

    /// Applies the silences that were read with the logs. Returns true if the Alertmanagers must be
    /// asked whether they mute the alert. While the pager `is_failing`, the end of a mute is
    /// urgent.
    fn needs_listing(&mut self, labels: &LabelSet, is_failing: bool, round: &Round<'_>) -> bool {
        let now = round.began_at;
        // A mute matters again as soon as a repeat is due, because it may delay that.
        if self.evidence.confirmation(now, self.expected.repeat_interval).is_some() {
            return false;
        }

        // The logs are back, and may show a missed page that the counters did not.
        if self.counted.is_settled() && round.has_logs() {
            self.counted.failures = Failures::None;
        }
        if self.counted.is_settled() {
            self.mute_unknown_since.get_or_insert(now);
            return false;
        }

        if let Some((url, silence)) = round.last_silence(labels) {
            if silence.ends_at >= now {
                let cause = UpstreamMute::Silence(silence.id.clone());
                self.set_muted(Mute { url: Arc::clone(url), cause, recheck_at: now }, now);
                return false;
            }
            // Alertmanager could not notify during the silence, so that time does not count.
            self.deadline.restart(Start::SilenceEnded(silence.ends_at), round);
            self.muted_until(silence.ends_at);
            self.muted_at = self.muted_at.max(silence.ends_at);
        }

        is_failing || self.mute().is_none_or(|mute| mute.recheck_at <= now)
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
        let mut until = self.deadline.ends_at(&self.expected, round);
        if !round.by_counters {
            // The first reads after the deadline may fail, as in a crash loop.
            until = until + round.fallback_after;
        }

        if self.is_waiting() && round.began_at < until {
            Some(self.deadline.waiting_since + self.expected.group_wait)
        } else {
            None
        }
    }

    fn set_muted(&mut self, mute: Mute, now: Timestamp) {
        self.wait_state = WaitState::Muted(Box::new(mute));
        self.mute_unknown_since = None;
        self.muted_until(now);
        self.muted_at = now;
    }

    /// Alertmanager sends no muted alert, so nothing that it counted before `at` concerns this one.
    fn muted_until(&mut self, at: Timestamp) {
        self.deadline.waiting_since = self.deadline.waiting_since.max(at);
        self.counted = CountedResults::default();
    }

    /// Takes a listing that shows no mute.
    fn set_unmuted(&mut self, round: &Round<'_>) {
        let Some(mute) = self.mute() else { return };
        let was_silenced = matches!(mute.cause, UpstreamMute::Silence(_));
        self.wait_state = WaitState::Waiting;
        self.deadline.restart(Start::Unmuted, round);

        if !was_silenced {
            // An inhibited alert often ends just after its source, so it gets its full time.
            self.muted_until(round.began_at);
        } else if round.by_counters {
            // A silence's end is read together with the log, so here it is known only to within a
            // round. An older failure may have been during the silence.
            self.muted_until(round.began_at - round.fallback_after / 2);
        }
    }

    fn apply_listings(
        &mut self,
        answer: ListingEvidence<'_>,
        forwarded: &ForwardedAlert,
        round: &Round<'_>,
    ) -> DeadlineCheck {
        let ListingEvidence { summary, is_mute_stale, resolved_for, deadline_kind } = answer;
        let length = deadline::length(&self.expected, round);

        match summary {
            ListingSummary::Muted(url, cause) => {
                // The log would show a silence's end, and the page that follows any mute. So with
                // the log, it is enough to ask again after a deadline, and otherwise tocsin asks
                // after 45s.
                let asks_soon = round.by_counters || is_mute_stale;
                let wait = if asks_soon { round.fallback_after / 8 * 3 } else { length };
                self.set_muted(
                    Mute { url, cause, recheck_at: round.began_at + wait },
                    round.began_at,
                );
                DeadlineCheck::Open
            }
            ListingSummary::NoEvidence(unknown) => {
                self.mute_unknown_since.get_or_insert(round.began_at);
                unknown.map_or(DeadlineCheck::Open, DeadlineCheck::Unknown)
            }
            ListingSummary::NotAsked => {
                self.end_unknown_mute(length, round);
                DeadlineCheck::Open
            }
            ListingSummary::Unmuted(unmuted) => {
                self.set_unmuted(round);
                self.set_deadline_kind(deadline_kind(self, &unmuted));
                self.end_unknown_mute(length, round);

                if let Some(earliest) = unmuted.starts_at {
                    let excess = resolved_for.saturating_sub(length);
                    self.evidence.check_replicas(earliest, forwarded.alert.starts_at, excess);
                }
                self.check_deadline(unmuted, forwarded, round)
            }
        }
    }

    /// Restarts the deadline if the alert's mutes were unknown for a whole one. A mute may have
    /// ended just now, and Alertmanager then needs its time again.
    fn end_unknown_mute(&mut self, deadline_length: Duration, round: &Round<'_>) {
        let Some(since) = self.mute_unknown_since.take() else { return };
        // The counters take over only after a whole deadline, and page only for a failure.
        if round.began_at.since(since) >= deadline_length && !round.by_counters {
            self.deadline.restart(Start::EvidenceReturned, round);
        }
    }

    /// Decides whether an alert that no Alertmanager mutes has missed its deadline.
    fn check_deadline(
        &mut self,
        unmuted: Unmuted,
        forwarded: &ForwardedAlert,
        round: &Round<'_>,
    ) -> DeadlineCheck {
        self.presence.update(unmuted.starts_at.is_some(), round);
        // Only the Alertmanagers get a resolve that is sent while tocsin is down.
        let starts_at = self.deadline.starts_at(&self.expected, round).max(round.own_startup);
        let liveness = self.presence.liveness(forwarded, self.evidence.resolved_at(), starts_at);
        if liveness == Liveness::MayHaveEnded {
            // Alertmanager does not notify an alert that has ended, so a page could be false.
            self.deadline.restart(Start::MayHaveEnded, round);
        }

        let deadline = self.deadline.ends_at(&self.expected, round);
        let is_undelivered =
            liveness == Liveness::Live && !unmuted.is_in_doubt && !self.is_confirmed(round);
        if is_undelivered {
            // The listing's time counts, not the round's: an Alertmanager that has not been read
            // since the deadline may have paged.
            let absent_until = self.deadline.see_absent(unmuted.listed_at);
            if absent_until >= deadline {
                return self.past_deadline(deadline, absent_until, forwarded, round);
            }
        }

        match unmuted.unknown {
            // Before the deadline, the missing evidence would change nothing.
            Some(failure) if deadline <= round.began_at => DeadlineCheck::Unknown(failure),
            _ => DeadlineCheck::Open,
        }
    }

    /// Judges an unconfirmed alert after its deadline. Without the log, every alert is unconfirmed,
    /// so it is overdue only with a counted failure.
    fn past_deadline(
        &mut self,
        deadline: Timestamp,
        absent_until: Timestamp,
        forwarded: &ForwardedAlert,
        round: &Round<'_>,
    ) -> DeadlineCheck {
        let needs_failure = round.by_counters && self.expected.integration().is_some();
        let has_failure = self.has_failing_pager() || self.counted.failures == Failures::Repeated;
        if !needs_failure || has_failure || self.is_overdue() || forwarded.is_abandoned() {
            return DeadlineCheck::Missed(deadline);
        }

        // tocsin stops watching an alert whose failures are `Settled`. So it first waits until even
        // a hanging request would have failed twice.
        if !self.may_hide_failure && absent_until >= self.deadline.settles_at(&self.expected, round)
        {
            self.counted.failures = Failures::Settled;
        }
        DeadlineCheck::NoFailureSeen
    }

    /// Ends the round. Returns the new state, and the push URL of the Alertmanager that shows it,
    /// if one stands out.
    pub(super) fn advance(
        &mut self,
        role: Role,
        forwarded: &ForwardedAlert,
        answer: Option<ListingEvidence<'_>>,
        round: &Round<'_>,
    ) -> (ConfirmationState, Option<Arc<str>>) {
        let mut check = match answer {
            Some(answer) => self.apply_listings(answer, forwarded, round),
            None => DeadlineCheck::Open,
        };
        if self.counted.is_settled() {
            check = DeadlineCheck::NoFailureSeen;
        }

        let facts = RoundFacts {
            role,
            accepted_at: forwarded.accepted_at,
            deadline: self.deadline.ends_at(&self.expected, round),
            confirmed_by: self.confirmation(round),
            mute: self.mute(),
            check,
        };
        let missed = match self.wait_state {
            WaitState::Overdue { deadline } => Some(deadline),
            // That is how the history's rows mark a deadline that they already have.
            WaitState::StillOverdue => Some(Timestamp::ZERO),
            WaitState::Waiting | WaitState::Muted(_) => None,
        };
        let (state, url) = state::next(missed, facts);

        match (missed, state.missed_deadline()) {
            (None, Some(deadline)) => self.wait_state = WaitState::Overdue { deadline },
            (Some(_), None) => self.wait_state = WaitState::Waiting,
            _ => {}
        }
        (state, url)
    }
}
