//! Sends one batch to one Alertmanager.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::Manager;
use super::state::{Recipient, SendResult, TaskResult};
use crate::forward::alertmanager::Batch;
use crate::forward::post::{Cause, FailureKind, PostError, PostRequest, PostVerdict};
use crate::forward::set::Entry;
use crate::forward::unanswered::Effect;
use crate::model::{
    Accepted, AlertId, ChangeOutcome, DueStates, ForwardOutcome, GateReason, Suppression,
    Timestamp, Timing,
};

/// Timeout of the empty request that diagnoses a failure.
const EMPTY_POST_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a rejected alert is retried after an accepted empty list. A load balancer that
/// alternates between a broken and a working proxy sends the first retry to the broken one.
const REJECTION_RETRIES: usize = 2;
/// How long a late event follows an alert that has overtaken it. By default, `resolve_timeout` equals
/// `group_interval`, so the event then just outlasts the flush that follows the one it has missed.
const LATE_EVENT_DELAY: Duration = Duration::from_millis(300);

/// A backlog of resolves reads the status again this often.
const MAX_SHARED_STATUS_AGE: Duration = Duration::from_secs(1);

/// The body of a request.
struct Payload {
    body: Bytes,
    content: Content,
    /// From this time on, a firing alert in the body would read as resolved.
    valid_until: Timestamp,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    Empty,
    Firing,
    /// At least one resolve, which can close a whole incident at a process that has restarted. Or a late firing, whose hold ends only once the same process has responded.
    Resolves {
        /// The status must have been read after this time.
        pushed_at: Timestamp,
    },
}

impl Manager {
    /// Sends the latest states of these alerts to one Alertmanager, and reports the outcomes to the
    /// store.
    pub(super) async fn send_one(&self, to: &Recipient, ids: Vec<AlertId>) -> TaskResult {
        let DueStates { states, held } = self.0.store.batch(to.contact.clone(), ids.clone()).await;
        let (states, dropped) = to.entry.relabel(states);
        self.leave_out(to, &dropped, ChangeOutcome::Suppressed(Suppression::Relabel)).await;

        let states = self.without_silenced(to, states).await;
        let is_held = held.is_some_and(|it| it.reason == GateReason::OtherSenders);
        let begins_round = last_end_pushed_at(&states).is_some_and(|at| at >= to.contact.round_at);
        let mut result = if is_held && states.is_empty() {
            // A push still finds a closed connection, and so another restart.
            to.unsent(Vec::new(), self.post_probe(to).await)
        } else {
            self.send_states(to, ids, states).await
        };
        if let TaskResult::Posted { batch, .. } = &mut result {
            batch.held = held;
        }
        if begins_round {
            to.observed.begin_round();
        }
        result
    }

    /// Reports why these states are not sent.
    pub(super) async fn leave_out(&self, to: &Recipient, states: &[Accepted], why: ChangeOutcome) {
        if !states.is_empty() {
            self.0.store.report(to.destination(), outcomes(states, why), true).await;
        }
    }

    /// Sends `states`, which are those of `ids` that are due.
    async fn send_states(
        &self,
        to: &Recipient,
        ids: Vec<AlertId>,
        states: Vec<Accepted>,
    ) -> TaskResult {
        let (store, own) = (&self.0.store, &self.0.options.id);
        let states = match self.without_outdated(to, states).await {
            Ok(states) if states.is_empty() => return to.unsent(ids, SendResult::Nothing),
            Ok(states) => states,
            Err(interrupted) => return to.unsent(ids, interrupted),
        };

        let (states, later) = first_request(states);
        let path = self.path_of(&states);
        if let Some(at) = to.delivered_at.filter(|_| states.iter().any(goes_first)) {
            tokio::time::sleep_until(at + LATE_EVENT_DELAY).await;
        }

        let sent = self.post_alerts(to, &states, &path).await;
        let is_unverified = sent.is_rejected() && to.defers_verification;
        let sent = if is_unverified {
            sent
        } else if sent.is_rejected() {
            self.verify_rejection(to, sent, &states, &path).await
        } else {
            self.diagnose_failure(to, sent, &path).await
        };

        if let SendResult::Responded { verdict, tocsin, .. } = &sent {
            let outcome = match verdict {
                PostVerdict::Delivered => Some(ChangeOutcome::Delivered),
                PostVerdict::Looped => Some(ChangeOutcome::Suppressed(Suppression::Peer)),
                // Without an outcome, the changes stay pending in the store.
                PostVerdict::Rejected { .. } | PostVerdict::Failed { .. } => None,
            };
            if let Some(outcome) = outcome {
                let notifies = tocsin.as_ref().is_none_or(|tocsin| tocsin.notifies(own));
                store.report(to.destination(), outcomes(&states, outcome), notifies).await;
            }
        }
        let batch = Batch { is_unverified, ..Batch::of(&states) };
        TaskResult::Posted { destination: to.destination(), batch, later, sent }
    }

    /// The `Tocsin-Path` of a request with these states.
    pub(super) fn path_of(&self, states: &[Accepted]) -> Arc<str> {
        let own = &self.0.options.id;
        match states.first().and_then(|first| first.path.as_ref()) {
            Some(through) => Arc::from(format!("{through},{own}")),
            None => Arc::clone(own),
        }
    }

    pub(super) fn body(&self, entry: &Entry, states: &[Accepted]) -> Bytes {
        let mut json_cache = self.0.json_cache.lock().unwrap_or_else(PoisonError::into_inner);
        json_cache.body(states, entry.relabels())
    }

    async fn post_alerts(
        &self,
        to: &Recipient,
        states: &[Accepted],
        path: &Arc<str>,
    ) -> SendResult {
        let now = (self.0.options.clock)();
        let payload = Payload {
            body: self.body(&to.entry, states),
            content: last_end_pushed_at(states)
                .map_or(Content::Firing, |pushed_at| Content::Resolves { pushed_at }),
            valid_until: first_timeout(states),
        };

        let sent = self.post(to, payload, Arc::clone(path), to.entry.config.timeout).await;
        if let SendResult::Responded { verdict: PostVerdict::Failed { error, .. }, .. } = &sent
            && error.effect != Effect::NotApplied
        {
            to.unanswered.record(states, now);
        }
        sent
    }

    pub(super) async fn post_empty(
        &self,
        to: &Recipient,
        path: &Arc<str>,
        timeout: Duration,
    ) -> SendResult {
        let body = Bytes::from_static(b"[]");
        let payload = Payload { body, content: Content::Empty, valid_until: Timestamp::MAX };
        self.post(to, payload, Arc::clone(path), timeout).await
    }

    /// Posts `payload`. A handshake precedes each new connection and follows each failure, because a
    /// restarted Alertmanager must get the firing alerts first. A connection to a proxy outlives
    /// the Alertmanager behind it, so one also comes between a resolve's push and its request, and is repeated periodically.
    ///
    /// The handshake can take seconds, or hours if the machine sleeps. So the payload is checked again
    /// after it.
    async fn post(
        &self,
        to: &Recipient,
        payload: Payload,
        path: Arc<str>,
        timeout: Duration,
    ) -> SendResult {
        let Payload { body, content, valid_until } = payload;
        let is_outdated = || {
            (self.0.options.clock)() >= valid_until
                || (matches!(content, Content::Resolves { .. }) && to.has_begun_to_hold())
        };
        if is_outdated() {
            return SendResult::Outdated;
        }

        let client = &to.entry.client;
        let started = Instant::now();
        let mut request = PostRequest {
            url: Arc::clone(&to.contact.destination.url),
            body,
            timeout,
            path,
            may_connect: false,
        };

        let may_have_restarted = to.is_failing
            || matches!(content, Content::Resolves { pushed_at } if !self.has_status_after(to, pushed_at))
            || to.observed.is_due(self.max_status_age())
            || to.observed.start_delay(|it| it.is_read_due(to.now));
        let mut response = if may_have_restarted {
            Err(PostError::NoConnection)
        } else {
            client.post(request.clone()).await
        };
        if matches!(response, Err(PostError::NoConnection)) {
            let handshake = match content {
                Content::Empty => to.handshake(&*self.0.store).await,
                Content::Firing => to.handshake_before_alerts(&*self.0.store).await,
                Content::Resolves { .. } => to.handshake_before_resolves(&*self.0.store).await,
            };
            response = match handshake {
                SendResult::Connected if is_outdated() => return SendResult::Outdated,
                SendResult::Connected => {
                    request.may_connect = true;
                    client.post(request).await
                }
                interrupted => return interrupted,
            };
        }

        to.responded(response, started.elapsed())
    }

    fn has_status_after(&self, to: &Recipient, pushed_at: Timestamp) -> bool {
        let (now, read_at) = ((self.0.options.clock)(), to.observed.read_for_resolves_at());
        read_at
            .map(|at| at.elapsed())
            .is_some_and(|age| age < MAX_SHARED_STATUS_AGE && pushed_at < now - age)
    }

    /// Checks a status that blames the alerts, because a proxy may respond with it to everything, as
    /// nginx does for an expired client certificate. The rejection stands if an empty list is
    /// accepted. A single alert, which would be dropped, must then also be rejected again.
    async fn verify_rejection(
        &self,
        to: &Recipient,
        mut sent: SendResult,
        states: &[Accepted],
        path: &Arc<str>,
    ) -> SendResult {
        // With a shorter timeout, an invalid alert would stay pending at a slow Alertmanager.
        let probed = self.post_empty(to, path, to.entry.config.timeout).await;
        match probed {
            SendResult::Responded {
                verdict: PostVerdict::Delivered | PostVerdict::Looped, ..
            } => self.report_attempt(&to.contact.destination, &probed).await,
            SendResult::Responded {
                verdict: PostVerdict::Rejected { error, .. },
                tocsin,
                took,
            } => {
                // Bisecting continues, because a target may reject empty lists but accept alerts.
                let verdict =
                    PostVerdict::Failed { error, cause: Cause::Unknown, retry_after: None };
                return SendResult::Responded { verdict, tocsin, took };
            }
            failed => return failed,
        }

        if states.len() == 1 {
            for _ in 0..REJECTION_RETRIES {
                sent = self.post_alerts(to, states, path).await;
                if !sent.is_rejected() {
                    break;
                }
            }
        }
        sent
    }

    /// Determines whether the Alertmanager or the batch caused an ambiguous failure. If the
    /// Alertmanager accepts an empty list, the batch is to blame.
    async fn diagnose_failure(
        &self,
        to: &Recipient,
        sent: SendResult,
        path: &Arc<str>,
    ) -> SendResult {
        if to.unanswered.is_timing_out()
            && matches!(&sent, SendResult::Responded { verdict, .. } if verdict.is_timeout())
        {
            return sent;
        }
        let SendResult::Responded {
            verdict: PostVerdict::Failed { error, cause: Cause::Unknown, .. },
            tocsin,
            took,
        } = sent
        else {
            return sent;
        };

        let timeout = to.entry.config.timeout.min(EMPTY_POST_TIMEOUT);
        let probed = self.post_empty(to, path, timeout).await;
        self.report_attempt(&to.contact.destination, &probed).await;

        let verdict = match probed {
            SendResult::Responded {
                verdict: PostVerdict::Failed { cause, retry_after, .. },
                ..
            } => PostVerdict::Failed { error, cause, retry_after },
            SendResult::Responded { .. } => {
                PostVerdict::Rejected { error, kind: FailureKind::Retryable }
            }
            // The Alertmanager is unreachable or has restarted.
            other => return other,
        };
        SendResult::Responded { verdict, tocsin, took }
    }
}

/// An old alert flushes its group at once. A late event without `endsAt` that came just after it would
/// time out before the next flush.
fn goes_first(state: &Accepted) -> bool {
    state.timing == Timing::LateEvent && state.alert.timeout
}

/// Splits off the alerts that cannot share the first request.
pub(super) fn first_request(states: Vec<Accepted>) -> (Vec<Accepted>, Vec<AlertId>) {
    let Some(leader) = states.iter().find(|state| goes_first(state)).or_else(|| states.first())
    else {
        return (states, Vec::new());
    };

    // A request has one `Tocsin-Path` header.
    let (path, are_late) = (leader.path.clone(), goes_first(leader));
    let (mut first, mut others) = (Vec::with_capacity(states.len()), Vec::new());
    for state in states {
        // The firing alerts come first, and no resolve may overtake one of them.
        let is_resolve = matches!(state.timing, Timing::Resolve(..));
        let fits = state.path == path && goes_first(&state) == are_late;
        if fits && (others.is_empty() || !is_resolve) { &mut first } else { &mut others }
            .push(state);
    }
    (first, others.iter().map(|state| state.id).collect())
}

/// When the latest resolve was pushed. A late firing always needs a new status, so it counts as later
/// than any.
fn last_end_pushed_at(states: &[Accepted]) -> Option<Timestamp> {
    let pushes = states.iter().filter_map(|it| match it.timing {
        Timing::Resolve(..) => Some(it.alert.updated_at),
        Timing::Ended(_) => Some(Timestamp::MAX),
        Timing::AsPushed | Timing::LateEvent => None,
    });
    pushes.max()
}

/// The earliest `endsAt` among the firing alerts.
fn first_timeout(states: &[Accepted]) -> Timestamp {
    let firing =
        states.iter().map(|state| &state.alert).filter(|alert| alert.ends_at > alert.updated_at);
    firing.map(|alert| alert.ends_at).min().unwrap_or(Timestamp::MAX)
}

fn outcomes(states: &[Accepted], outcome: ChangeOutcome) -> Vec<ForwardOutcome> {
    let report = |state: &Accepted| {
        let Accepted { id, sequence, change, .. } = *state;
        ForwardOutcome { id, sequence, change, outcome }
    };
    states.iter().map(report).collect()
}
