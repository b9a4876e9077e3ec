//! One integration in a group's flush: whether it has something to hear, its attempts, and what follows from their end.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::action::{Action, Notice, PipelineCounts};
use super::flush::{Content, Context, FlushAlert, time_of};
use super::group::record_outcome;
use super::memory::LastNotified;
use super::pipeline::dedup::{Candidate, dedup};
use super::pipeline::fallback::is_left_to_alertmanagers;
use super::pipeline::retry::next_attempt;
use super::pipeline::set_notifies::{lifetime, set_notifies};
use super::report::{NotifyAnswer, NotifyRequest, PeerNotification, Report};
use super::turns::queued_since;
use crate::model::{
    Alert, DeliveryId, DeliveryOutcome, FailureReason, IntegrationId, LogEntry, LogKey,
    Notification, NotificationReason, NotifiedBy, Outcome, ReceiverData, Suppression, Timestamp,
};

/// For how long it is repeated that an alert is resolved to a receiver that takes it and never answers in time.
const UNANSWERED: Duration = Duration::from_mins(15);
/// How often a flush repeats that.
const MOST_UNANSWERED: u32 = 3;

/// How one integration is doing.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Run {
    pub(crate) integration: IntegrationId,
    pub(crate) send_resolved: bool,
    /// Its bit in the group; of no meaning once a reload has removed it.
    pub(crate) bit: u8,
    pub(crate) state: RunState,
    pub(crate) reason: NotificationReason,
    pub(crate) delivery: DeliveryId,
    pub(crate) attempts: u32,
    /// When the last attempt began.
    pub(crate) started: Timestamp,
    pub(crate) receiver_data: Option<Arc<ReceiverData>>,
    pub(crate) last_error: Option<(String, FailureReason)>,
    /// Whether an attempt that failed, or was given up, may have arrived all the same.
    pub(crate) unconfirmed: bool,
    /// When the entry of the notification log was written by which it was decided what there is to say.
    pub(crate) decided_by: Timestamp,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RunState {
    /// Nothing has been asked for yet.
    New,
    /// An attempt is on its way.
    InFlight,
    /// Waits for the next attempt.
    BackOff(Timestamp),
    /// Over: well, or not.
    Done(bool),
    /// Since then it waits for one of the requests that are under way to end.
    Queued(Timestamp),
}

impl Run {
    pub(crate) fn new(integration: &IntegrationId, send_resolved: bool, bit: u8) -> Self {
        Self {
            integration: integration.clone(),
            send_resolved,
            bit,
            state: RunState::New,
            reason: NotificationReason::None,
            delivery: DeliveryId(0),
            attempts: 0,
            started: Timestamp::ZERO,
            receiver_data: None,
            last_error: None,
            unconfirmed: false,
            decided_by: Timestamp::ZERO,
        }
    }

    pub(crate) fn mask(&self) -> u64 {
        1 << self.bit
    }

    pub(crate) fn is_done(&self) -> bool {
        matches!(self.state, RunState::Done(_))
    }

    /// Whether a request may have arrived that was not acknowledged.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.state == RunState::InFlight || (self.unconfirmed && self.state != RunState::Done(true))
    }

    /// Whether the integration's message has the alert.
    pub(crate) fn tells(&self, alert: &FlushAlert) -> bool {
        let bits = if self.send_resolved { alert.firing | alert.over } else { alert.firing };
        bits & self.mask() != 0
    }

    /// Dedup: why the integration is to be notified, given what it was last notified of. If there is no reason, it is
    /// done.
    pub(crate) fn dedup(&mut self, content: &mut Content, context: &mut Context<'_>) {
        // The fallback stage or a reload has dropped every alert. That does not resolve what the log lists.
        if content.kept().next().is_none() {
            self.state = RunState::Done(true);
            if context.group.failing & self.mask() != 0
                && let Some(counts) = context.counts.integrations.get_mut(&self.integration)
            {
                // The notification that failed is not retried, so no success would ever clear this.
                counts.trouble = None;
            }
            return;
        }
        let entry = context.nflog.query(&context.group.key, &self.integration);
        let last = LastNotified::of(entry.as_ref());
        self.decided_by = entry.as_ref().map(|entry| entry.timestamp).unwrap_or_default();
        content.look(self.mask(), &last, context);
        let entry = entry.map(|entry| self.with_quiet(entry, &last, content, context));
        self.reason = if content.kept().all(|alert| (alert.firing | alert.over) & self.mask() == 0)
        {
            // We only remember these, and it knows of none. What it knows is not over for that.
            NotificationReason::None
        } else if is_left_to_peer(&last, context) {
            // What it does not know of is said from here after that.
            let is_known = |hash| {
                last.has_firing(hash) || entry.iter().any(|entry| entry.resolved.contains(&hash))
            };
            content
                .alerts
                .iter_mut()
                .filter(|alert| !is_known(alert.hash))
                .for_each(|alert| alert.over &= !self.mask());
            NotificationReason::None
        } else {
            self.reason(content, entry.as_ref(), &last, context)
        };
        if self.reason == NotificationReason::None {
            let nothing_new = Outcome::Suppressed(Suppression::NothingNew);
            self.done(last.is_by_peer(), nothing_new, content, context);
            let next = context.now + content.options.group_interval * 2;
            if entry.is_some_and(|entry| entry.expires_at <= next)
                && self.is_quiet(content, context)
            {
                self.stay_in_log(content, context);
            }
            return;
        }
        self.receiver_data = match self.reason {
            NotificationReason::FirstNotification => None,
            _ => entry.and_then(|entry| entry.receiver_data),
        };
    }

    /// The log forgets an alert while it is muted. If the alert is [quiet](is_quiet), the end of the silence is
    /// no reason to notify it again.
    fn with_quiet(
        &self,
        entry: LogEntry,
        last: &LastNotified,
        content: &Content,
        context: &Context<'_>,
    ) -> LogEntry {
        let mask = self.mask();
        let is_forgotten = |alert: &&FlushAlert| {
            alert.firing & mask != 0
                && !last.has_firing(alert.hash)
                && context.group.member(alert.id).is_some_and(|member| member.notified & mask != 0)
                && is_quiet(alert, context)
        };
        let mut forgotten = content.kept().filter(is_forgotten).map(|alert| alert.hash).peekable();
        if forgotten.peek().is_none() {
            return entry;
        }
        LogEntry { firing: entry.firing.iter().copied().chain(forgotten).collect(), ..entry }
    }

    /// Returns true if alerts fire, and all of them are [quiet](is_quiet).
    fn is_quiet(&self, content: &Content, context: &Context<'_>) -> bool {
        let mut firing = content.kept().filter(|alert| alert.firing & self.mask() != 0).peekable();
        firing.peek().is_some() && firing.all(|alert| is_quiet(alert, context))
    }

    /// Returns true if a stranded alert's reminder has come due since the last notification.
    fn is_reminder_due(&self, entry: &LogEntry, content: &Content, context: &Context<'_>) -> bool {
        let Some(coverage) = context.coverage else { return false };
        content.kept().filter(|alert| !alert.remembered && alert.firing & self.mask() != 0).any(
            |alert| {
                let at = coverage.reminder_at(alert.id, content.options.group_interval);
                at.is_some_and(|at| entry.timestamp < at && at <= content.at)
                    && !is_quiet(alert, context)
            },
        )
    }

    fn reason(
        &self,
        content: &Content,
        entry: Option<&LogEntry>,
        last: &LastNotified,
        context: &Context<'_>,
    ) -> NotificationReason {
        let mask = self.mask();
        let (firing, resolved) = content.hashes(mask);
        // Restored alerts and quiet ones cause no repeats.
        let is_heard = content.kept().any(|alert| !alert.remembered && alert.firing & mask != 0);
        let is_repeated = entry.is_some() && is_heard && !self.is_quiet(content, context);
        let candidate = Candidate {
            firing: &firing,
            resolved: &resolved,
            send_resolved: self.send_resolved,
            repeat_interval: is_repeated.then_some(content.options.repeat_interval),
        };
        let reason = dedup(entry, candidate, content.at);
        if reason != NotificationReason::None {
            return reason;
        }
        if entry.is_some_and(|entry| self.is_reminder_due(entry, content, context)) {
            return NotificationReason::RepeatIntervalElapsed;
        }
        // The log does not know all: a request had no answer, or the alert was muted when the log was written, or a peer
        // wrote it that had just started and did not know of the alert.
        let is_confirmed = last.by_peer_after(context.group.unconfirmed_at);
        let is_owed = |alert: &&FlushAlert| {
            let Some(member) = context.group.member(alert.id) else { return false };
            let end = context.memory.end_of(&alert.alert);
            let in_time = end + content.options.group_interval;
            let is_unknown = last.is_by_peer() && !last.by_peer_after(in_time);
            let is_forgotten = (member.orphaned || alert.unmutable || is_unknown)
                && alert.over & member.known_to() & mask != 0
                && !entry.is_some_and(|entry| entry.resolved.contains(&alert.hash));
            let since = end.max(context.memory.ended_before());
            let was_tried =
                alert.over & mask != 0 && context.group.unconfirmed_at > since + UNANSWERED;
            is_forgotten || (!is_confirmed && !was_tried && member.unconfirmed & mask != 0)
        };
        let mut owed = content.kept().filter(|alert| self.tells(alert)).filter(is_owed).peekable();
        if owed.peek().is_none() {
            NotificationReason::None
        } else if owed.any(|alert| alert.firing & mask != 0) {
            NotificationReason::NewAlertsAdded
        } else if firing.is_empty() {
            NotificationReason::AllAlertsResolved
        } else {
            NotificationReason::SomeAlertsResolved
        }
    }

    /// The integration knows all that the flush has for it: the group remembers that, and changes get their outcome.
    fn done(
        &mut self,
        by_peer: bool,
        outcome: Outcome,
        content: &mut Content,
        context: &mut Context<'_>,
    ) {
        self.state = RunState::Done(true);
        let mask = self.mask();
        let started_at = context.memory.started_at;
        let is_known =
            matches!(outcome, Outcome::Delivered | Outcome::Suppressed(Suppression::Shadow));
        if by_peer {
            self.report_peer(content, context);
        }
        for alert in content.alerts.iter_mut().filter(|alert| alert.muted.is_none()) {
            if let Some(member) = context.group.member_mut(alert.id) {
                if alert.firing & mask != 0 {
                    member.notified |= mask;
                } else if alert.over & mask != 0 {
                    member.notified &= !mask;
                }
                // Of an orphaned alert nothing was said if it fires again: that it is resolved is still to come.
                if !member.orphaned || alert.over & mask != 0 {
                    member.unconfirmed &= !mask;
                }
            }
            let outcome = if alert.over & mask != 0 && !self.send_resolved {
                Outcome::Suppressed(Suppression::SendResolved)
            } else if by_peer {
                Outcome::Suppressed(Suppression::Peer)
            } else if alert.firing & mask == 0 && alert.alert.updated_at < started_at && !is_known {
                // It was over before we were back.
                Outcome::Unnoticed
            } else {
                outcome
            };
            let decided = alert.decided() & mask;
            record_outcome(context.balance, outcome, decided);
            alert.pending &= !decided;
        }
    }

    /// Reports of which changes a peer has notified the integration.
    fn report_peer(&self, content: &Content, context: &mut Context<'_>) {
        let is_pending =
            |alert: &&FlushAlert| alert.decided() & self.mask() != 0 && self.tells(alert);
        let alerts: Vec<_> =
            content.kept().filter(is_pending).map(|alert| Arc::clone(&alert.alert)).collect();
        if !alerts.is_empty() {
            let (group, integration) = (context.group.origin(), self.integration.clone());
            let peer =
                context.nflog.get(&group.key, &integration).and_then(|entry| entry.peer.clone());
            let notification =
                PeerNotification { at: self.decided_by, peer, group, integration, alerts };
            let report = || Report::NotifiedByPeer(Box::new(notification));
            context.outbox.reports.note(context.now, report);
        }
    }

    /// The integration has something to hear.
    pub(crate) fn start(&mut self, place: u8, content: &mut Content, context: &mut Context<'_>) {
        if context.plan.options().shadow {
            self.withhold(content, context);
            return;
        }
        if self.state == RunState::New {
            context
                .counts
                .integrations
                .entry(self.integration.clone())
                .or_default()
                .notifications += 1;
        }
        if !content.kept().any(|alert| self.tells(alert)) {
            // All is resolved, and it does not want to hear that.
            self.acknowledged(self.receiver_data.clone(), content, context);
            return;
        }
        self.attempt(place, content, context);
    }

    /// A shadow notes what it would have sent, as if that had arrived.
    fn withhold(&mut self, content: &mut Content, context: &mut Context<'_>) {
        if content.kept().any(|alert| self.tells(alert)) {
            context.counts.integrations.entry(self.integration.clone()).or_default().withheld += 1;
            self.delivery = context.outbox.withhold();
            self.attempts = 1;
            self.report(NotifyAnswer::Withheld, content, context);
        }
        self.done(false, Outcome::Suppressed(Suppression::Shadow), content, context);
        self.log(NotifiedBy::Nobody, None, content, context);
    }

    /// Retry: asks for an attempt, or is queued while too many others are under way. That takes no time from the first.
    pub(crate) fn attempt(&mut self, place: u8, content: &mut Content, context: &mut Context<'_>) {
        let was_queued = matches!(self.state, RunState::Queued(_));
        if !context.outbox.has_room(&self.integration, context.plan.options().max_requests) {
            if !was_queued {
                let since = context.group.queued_since.filter(|_| self.attempts == 0);
                self.state = RunState::Queued(since.unwrap_or_else(|| queued_since(context)));
            }
            context.group.failing |= self.mask();
            return;
        }
        if self.attempts == 0 {
            self.delivery = context.outbox.new_delivery();
            if was_queued {
                content.deadline = content.deadline.max(context.now + time_of(&content.options));
                context.group.queued_since = None;
            }
        }
        self.attempts += 1;
        self.started = context.now;
        self.state = RunState::InFlight;
        let alerts = content.kept().filter(|alert| self.tells(alert));
        let notification = Notification {
            delivery: self.delivery,
            attempt: self.attempts,
            integration: self.integration.clone(),
            group_key: Arc::clone(&context.group.key),
            group_labels: content.options.notified_labels(&context.group.labels),
            route_id: Arc::clone(&context.group.route_id),
            route_labels: Arc::clone(&content.options.labels),
            reason: self.reason,
            at: content.at,
            alerts: alerts.map(|alert| shown(alert, self.mask(), content.at)).collect(),
            receiver_data: self.receiver_data.clone(),
            deadline: content.deadline,
            fallback: is_fallback(content, context),
        };
        context.outbox.send(notification, context.slot, place);
        self.report(NotifyAnswer::Awaited, content, context);
    }

    /// Reports how a request is doing.
    pub(crate) fn report(
        &self,
        answer: NotifyAnswer,
        content: &Content,
        context: &mut Context<'_>,
    ) {
        if !context.outbox.reports.wanted() {
            return;
        }
        let alerts = content.kept().filter(|alert| self.tells(alert));
        let is_wanted = context.outbox.reports.with_events;
        let muted = content.alerts.iter().filter(|alert| is_wanted && alert.muted.is_some());
        let request = Box::new(NotifyRequest {
            delivery: self.delivery,
            group: context.group.origin(),
            integration: self.integration.clone(),
            reason: self.reason,
            fallback: is_fallback(content, context),
            attempts: self.attempts,
            flushed_at: content.at,
            alerts: alerts.map(|alert| shown(alert, self.mask(), content.at)).collect(),
            muted: muted.map(|alert| Arc::clone(&alert.alert)).collect(),
        });
        context.outbox.reports.push(context.now, Report::Notify { request, answer });
    }

    /// An attempt ended. Whether there may be another one says `is_in_time`.
    pub(crate) fn attempt_ended(
        &mut self,
        outcome: DeliveryOutcome,
        is_in_time: bool,
        content: &mut Content,
        context: &mut Context<'_>,
    ) {
        let counts = context.counts.integrations.entry(self.integration.clone()).or_default();
        counts.add_request(outcome.error(), context.now);
        let (error, reason, unconfirmed, retry) = match outcome {
            DeliveryOutcome::Delivered(data) => {
                self.report(NotifyAnswer::Accepted, content, context);
                self.acknowledged(data.or_else(|| self.receiver_data.clone()), content, context);
                if self.attempts > 1 {
                    context.outbox.push(Action::Notice(Notice::NotifyRecovered {
                        group_key: Arc::clone(&context.group.key),
                        integration: self.integration.clone(),
                        attempts: self.attempts,
                    }));
                }
                return;
            }
            DeliveryOutcome::Retry { error, reason, unconfirmed, after } => {
                (error, reason, unconfirmed, Some(after))
            }
            DeliveryOutcome::Failed { error, reason, unconfirmed } => {
                (error, reason, unconfirmed, None)
            }
        };
        self.unconfirmed |= unconfirmed;
        let is_new = self.last_error.as_ref().is_none_or(|(last, _)| *last != error);
        self.last_error = Some((error.clone(), reason));
        let was_tried = unconfirmed
            && self.attempts >= MOST_UNANSWERED
            && !content.kept().any(|alert| alert.firing & self.mask() != 0);
        let retry = retry.filter(|_| is_in_time && !was_tried);
        let (is_retried, unconfirmed) = (retry.is_some(), self.unconfirmed);
        let answer = NotifyAnswer::Failed { error: error.clone(), is_retried, unconfirmed };
        self.report(answer, content, context);
        let Some(after) = retry else {
            self.fail(context.counts);
            return;
        };
        self.state = RunState::BackOff(next_attempt(self, context.now, after));
        if is_new {
            context.outbox.push(Action::Notice(Notice::NotifyRetry {
                group_key: Arc::clone(&context.group.key),
                integration: self.integration.clone(),
                attempts: self.attempts,
                error,
            }));
        }
    }

    /// The flush ends, and the next one need not begin at the end of the queue.
    pub(crate) fn keep_turn(&mut self, context: &mut Context<'_>) {
        if let RunState::Queued(since) = self.state {
            context.group.queued_since =
                Some(context.group.queued_since.map_or(since, |other| other.min(since)));
            let error =
                "as many requests are under way as the limit of open files allows (ulimit -n)";
            self.last_error
                .get_or_insert_with(|| (error.to_owned(), FailureReason::ContextDeadlineExceeded));
        }
    }

    pub(crate) fn fail(&mut self, counts: &mut PipelineCounts) {
        self.state = RunState::Done(false);
        let reason = self
            .last_error
            .as_ref()
            .map_or(FailureReason::ContextDeadlineExceeded, |(_, reason)| *reason);
        let counts = counts.integrations.entry(self.integration.clone()).or_default();
        *counts.failed.entry(reason).or_default() += 1;
    }

    /// Set-notifies: the integration knows, which goes into the group, the log and to the peers.
    fn acknowledged(
        &mut self,
        data: Option<Arc<ReceiverData>>,
        content: &mut Content,
        context: &mut Context<'_>,
    ) {
        self.done(false, Outcome::Delivered, content, context);
        self.log(NotifiedBy::Us, data, content, context);
    }

    fn log_key(&self, context: &Context<'_>) -> LogKey {
        LogKey { group_key: Arc::clone(&context.group.key), integration: self.integration.clone() }
    }

    fn log(
        &self,
        by: NotifiedBy,
        data: Option<Arc<ReceiverData>>,
        content: &Content,
        context: &mut Context<'_>,
    ) {
        let (key, notified) = (self.log_key(context), content.notified(self.mask(), by, data));
        let (now, retention) = (context.now, context.plan.options().retention);
        let entry =
            set_notifies(context.nflog, key.clone(), notified, &content.options, now, retention);
        context.outbox.share(key, entry);
    }

    /// What is not repeated would drop out of the log while it fires, and be notified as new.
    fn stay_in_log(&self, content: &Content, context: &mut Context<'_>) {
        let key = self.log_key(context);
        let expiry = lifetime(&content.options, context.plan.options().retention);
        if let Some(entry) = context.nflog.renew(&key, expiry, context.now) {
            context.outbox.share(key, entry);
        }
    }

    /// Whether others notify the integration since it was decided what there is to say: a peer has done so, and what we
    /// have may be older by now; or an Alertmanager has accepted an alert that was stranded.
    pub(crate) fn is_overtaken(&self, content: &Content, context: &Context<'_>) -> bool {
        let entry = context.nflog.get(&context.group.key, &self.integration);
        entry.is_some_and(|entry| entry.by == NotifiedBy::Peer && entry.timestamp > self.decided_by)
            || content.kept().any(|alert| is_left_to_alertmanagers(alert, context))
    }

    /// The group's next flush decides anew about what has not been asked for.
    pub(crate) fn cancel(&mut self, context: &mut Context<'_>) {
        self.keep_turn(context);
        self.state = RunState::Done(false);
        let changed =
            || ("what there was to say has changed".to_owned(), FailureReason::ContextCanceled);
        self.last_error.get_or_insert_with(changed);
    }

    /// What a failed flush says of it.
    pub(crate) fn error_text(&self) -> String {
        let error = self
            .last_error
            .as_ref()
            .map_or("context deadline exceeded", |(error, _)| error.as_str());
        format!("{}: notify failed after {} attempts: {error}", self.integration, self.attempts)
    }
}

/// Returns true if a firing alert causes no repeats: it is acknowledged, or an Alertmanager covers it.
fn is_quiet(alert: &FlushAlert, context: &Context<'_>) -> bool {
    context.coverage.is_some_and(|coverage| !coverage.is_stranded(alert.id))
        || context.silences.is_acknowledged(alert.id, alert.alert.starts_at, context.now)
}

/// A group can outlive the `--delivery.local` under which it opened its incident, in both directions.
fn is_fallback(content: &Content, context: &Context<'_>) -> bool {
    content.options.fallback.is_some() || context.coverage.is_some()
}

/// Whether a peer has to say how the group ends: a reload has left only orphaned alerts in it, and the peer has notified
/// others with them of which we never heard. It knows when all are over.
fn is_left_to_peer(last: &LastNotified, context: &Context<'_>) -> bool {
    let members = &context.group.members;
    last.is_by_peer()
        && members.iter().all(|member| member.orphaned)
        && last.has_others_firing(members.iter().map(|member| member.hash))
}

/// The alert as the message has it. One that fires although its `endsAt` has passed, since nobody could say more, is
/// shown without an end.
fn shown(alert: &FlushAlert, mask: u64, at: Timestamp) -> Arc<Alert> {
    if alert.firing & mask == 0 || !alert.alert.is_resolved_at(at) {
        return Arc::clone(&alert.alert);
    }
    Arc::new(Alert { ends_at: Timestamp::ZERO, ..Alert::clone(&alert.alert) })
}
