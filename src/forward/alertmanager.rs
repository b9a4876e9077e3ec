//! The send state of one Alertmanager: its queue, the request in flight and the backoff. This is
//! Prometheus's `sendLoop` as a state machine that the manager drives.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tracing::{error, info};

use super::bisect::Bisector;
use super::chain::PeerInfo;
use super::observed::Observed;
use super::post::{Api, ForwardError, PostVerdict, StatusResponse};
use super::queue::Queue;
use crate::backoff::Backoff;
use crate::model::{
    AlertId, Destination, FailureReason, PendingAlerts, Refill, Sequence, Timestamp,
};
use crate::net::Redirect;

/// Backoff after a failed request. The cap is low so that a recovered Alertmanager gets alerts
/// soon.
const BACKOFF: Backoff =
    Backoff { initial: Duration::from_millis(500), max: Duration::from_secs(4) };
/// Upper limit on a `Retry-After` delay.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(30);
/// After this many consecutive failures, including those of empty requests, bisecting stops and the
/// suspects return to the queue. The Alertmanager is down, so no alert is to blame.
const BISECT_RESET_FAILURES: u32 = 8;
/// How often an ongoing outage is logged.
const OUTAGE_LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Pushes count as blocked once only empty ones have been accepted for this long. Bisecting a batch
/// with a bad alert takes less.
const BLOCKED_AFTER: Duration = Duration::from_secs(5);

/// The result of the last request to an Alertmanager.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastResponse {
    /// When the request ended, in RFC 3339 format.
    pub at: String,
    /// Whether the Alertmanager accepted the request.
    pub delivered: bool,
    /// Empty if the request was accepted.
    pub error: String,
    /// `None` if the request was accepted.
    #[serde(skip)]
    pub reason: Option<FailureReason>,
    #[serde(skip)]
    pub redirect: Option<Box<Redirect>>,
}

impl LastResponse {
    pub(super) fn new(at: Timestamp, error: Option<&ForwardError>) -> Self {
        Self {
            at: at.to_rfc3339_millis(),
            delivered: error.is_none(),
            error: error.map(|error| error.message.clone()).unwrap_or_default(),
            reason: error.map(|error| error.reason),
            redirect: error.and_then(|error| error.redirect.clone()),
        }
    }
}

/// The task that is running for an Alertmanager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct InFlight {
    pub(super) task: tokio::task::Id,
    /// The number of alerts in its request.
    pub(super) count: usize,
    pub(super) since: Instant,
}

/// The alerts of one request.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) ids: Vec<AlertId>,
    /// The highest sequence number among their states.
    pub(super) newest: Sequence,
}

/// An alert that the Alertmanager rejected permanently in a request of its own.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RejectedAlert {
    pub(super) id: AlertId,
    /// The rejected state.
    pub(super) sequence: Sequence,
    pub(super) reason: String,
    /// Whether the alert was rejected before, and so has been logged already.
    pub(super) is_repeat: bool,
}

/// The next action for an Alertmanager.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Read its start time, to detect a restart.
    Handshake,
    /// Fetch up to `limit` of its pending alerts from the store.
    FetchBacklog { refill: Refill, limit: usize },
    /// Post an empty list.
    Probe,
    /// Post these alerts.
    Post(Vec<AlertId>),
}

#[derive(Debug)]
pub(super) struct Alertmanager {
    pub(super) destination: Destination,
    pub(super) queue: Queue,
    pub(super) in_flight: Option<InFlight>,
    /// The latest known start time of its process.
    pub(super) started_at: Option<Timestamp>,
    pub(super) observed: Observed,
    /// When its last outage ended. States received before then are being sent late.
    pub(super) healthy_since: Timestamp,
    /// Whether its start time must be read before the next request.
    pub(super) needs_handshake: bool,
    /// The daemon has seen a later start time than `started_at`.
    has_new_process: bool,
    /// Whether its pending alerts have yet to be fetched from the store.
    pub(super) needs_backlog: bool,
    /// It has restarted, so these firing alerts must be sent first.
    refill: Refill,
    /// It has accepted everything that was pushed, so only a probe can find a restart.
    is_idle: bool,
    /// A probe has found a restart, and the rule engines' alerts wait for the next push.
    awaits_push: bool,
    /// When to check whether the store still holds back resolves.
    hold_check_at: Option<Instant>,
    bisector: Bisector,
    /// When the oldest failed batch that `bisector` still holds was queued. Its alerts are called
    /// suspects.
    suspects_since: Option<Timestamp>,
    /// Whether the last request came from `bisector` rather than from the queue.
    carries_suspects: bool,
    /// Consecutive failed requests.
    failures: u32,
    backoff_until: Option<Instant>,
    /// When it last accepted a request.
    accepted_at: Option<Instant>,
    /// Whether the last request was a probe.
    was_probed: bool,
    outage_logged_at: Option<Instant>,
    /// The last logged error, while it accepts empty pushes but no alerts, as behind a web application
    /// firewall. That starts no backoff, because the next alert may pass.
    pub(super) blocked: Option<LastResponse>,
    /// From when another such failure sets `blocked` and is logged.
    blocked_check_at: Option<Instant>,
    /// Whether the store was last told of an outage or of its end.
    reported_failing: Option<bool>,
    pub(super) last_response: Option<LastResponse>,
    /// Set if the target identified itself as a tocsin.
    pub(super) tocsin: Option<PeerInfo>,
}

impl Alertmanager {
    pub(super) fn new(
        destination: Destination,
        capacity: usize,
        started_at: Option<Timestamp>,
        observed: Observed,
        now: Timestamp,
    ) -> Self {
        Self {
            destination,
            queue: Queue::new(capacity),
            in_flight: None,
            started_at,
            observed,
            healthy_since: now,
            needs_handshake: true,
            has_new_process: false,
            needs_backlog: true,
            refill: Refill::Nothing,
            is_idle: false,
            awaits_push: false,
            hold_check_at: None,
            bisector: Bisector::default(),
            suspects_since: None,
            carries_suspects: false,
            failures: 0,
            backoff_until: None,
            accepted_at: None,
            was_probed: false,
            outage_logged_at: None,
            blocked: None,
            blocked_check_at: None,
            reported_failing: None,
            last_response: None,
            tocsin: None,
        }
    }

    /// Queues pushed alerts. Returns how many were left in the store.
    pub(super) fn push(&mut self, ids: &[AlertId], now: Timestamp) -> usize {
        self.is_idle = false;
        if std::mem::take(&mut self.awaits_push) {
            self.refill = if self.refill.is_restart() { Refill::All } else { Refill::RuleEngines };
        }
        self.queue.push(ids, now)
    }

    /// The number of waiting alerts, excluding those in flight.
    pub(super) fn len(&self) -> usize {
        self.queue.len() + self.bisector.waiting().filter(|id| !self.queue.contains(*id)).count()
    }

    /// When the oldest of the waiting alerts was queued.
    pub(super) fn oldest(&self) -> Option<Timestamp> {
        let suspects = self.bisector.waiting().next().and(self.suspects_since);
        self.queue.oldest().into_iter().chain(suspects).min()
    }

    pub(super) fn is_failing(&self) -> bool {
        self.failures > 0
    }

    /// After a request, returns the error if an outage has started, or `Some(None)` if none is
    /// running. Returns `None` if nothing has changed since the last call.
    pub(super) fn outage_change(&mut self) -> Option<Option<String>> {
        let is_failing = self.is_failing();
        let last = self.last_response.as_ref().filter(|_| is_failing);
        (self.reported_failing.replace(is_failing) != Some(is_failing))
            .then(|| last.map(|response| response.error.clone()))
    }

    /// The end of the backoff, if one is running at `now`.
    pub(super) fn backoff(&self, now: Instant) -> Option<Instant> {
        self.backoff_until.filter(|until| *until > now)
    }

    /// When the next timer expires: backoff, suspect retry, hold check or probe.
    pub(super) fn next_timeout(&self, now: Instant, probe_interval: Duration) -> Option<Instant> {
        let due = [
            self.bisector.next_due(),
            self.hold_check_at,
            Some(self.probe_at(probe_interval, now)),
        ];
        self.backoff(now)
            .or_else(|| due.into_iter().flatten().min().filter(|_| self.in_flight.is_none()))
    }

    fn probe_at(&self, interval: Duration, now: Instant) -> Instant {
        self.accepted_at.map_or(now, |at| at + interval)
    }

    /// Returns the next action, or `None` if it is busy, backing off or idle. There are no probes
    /// during shutdown.
    pub(super) fn next_step(
        &mut self,
        max: usize,
        probe_interval: Option<Duration>,
        now: Instant,
    ) -> Option<Step> {
        if self.in_flight.is_some() || self.backoff(now).is_some() {
            return None;
        }
        if self.needs_backlog && self.refill == Refill::Nothing {
            return Some(self.fetch_backlog());
        }
        // With alerts queued, `send_one` does the handshake after relabeling. That way a target
        // whose alerts are all dropped is not contacted.
        if (std::mem::take(&mut self.needs_handshake) && self.len() == 0)
            | std::mem::take(&mut self.has_new_process)
        {
            return Some(Step::Handshake);
        }
        if self.refill != Refill::Nothing {
            // The store returns the queued alerts too, ordered after the firing ones.
            self.queue.clear();
            self.bisector.reset();
            return Some(self.fetch_backlog());
        }
        let is_hold_check_due = self.hold_check_at.is_some_and(|at| at <= now);
        if self.queue.is_empty() && (is_hold_check_due || self.queue.is_behind()) {
            return Some(self.fetch_backlog());
        }
        if is_hold_check_due {
            // The queue keeps its order, so this only asks whether resolves are still held.
            return Some(Step::FetchBacklog { refill: Refill::Nothing, limit: 0 });
        }
        // Probes alternate with alerts: an Alertmanager that fails on every queued alert may still
        // be up.
        let is_probe_due =
            probe_interval.is_some_and(|interval| self.probe_at(interval, now) <= now);
        let has_turn = !is_probe_due || self.was_probed || !self.is_failing();
        let batch = has_turn.then(|| self.next_batch(max, now)).flatten();
        self.was_probed = batch.is_none();
        batch.map(Step::Post).or_else(|| is_probe_due.then_some(Step::Probe))
    }

    /// Alerts that are pushed during the fetch are queued, because the store's response may lack them.
    fn fetch_backlog(&mut self) -> Step {
        self.needs_backlog = false;
        self.hold_check_at = None;
        self.queue.set_behind(false);
        let refill = std::mem::take(&mut self.refill);
        Step::FetchBacklog { refill, limit: self.queue.capacity() }
    }

    fn next_batch(&mut self, max: usize, now: Instant) -> Option<Vec<AlertId>> {
        // Suspects alternate with the other alerts and never share a request with them.
        let suspects = if self.carries_suspects { None } else { self.bisector.next(now) };
        let others = if suspects.is_none() { self.next_others(max, now) } else { None };
        self.carries_suspects = others.is_none();
        others.or(suspects).or_else(|| self.bisector.next(now))
    }

    /// The next batch from the queue, without suspects.
    fn next_others(&mut self, max: usize, now: Instant) -> Option<Vec<AlertId>> {
        while !self.queue.is_empty() {
            let others = self.bisector.filter_out(self.queue.next_batch(max), now);
            if !others.is_empty() {
                return Some(others);
            }
        }
        None
    }

    /// Requeues alerts that were not sent, or whose request failed for an unrelated reason.
    pub(super) fn put_back(&mut self, ids: Vec<AlertId>, now: Timestamp, instant: Instant) {
        if self.carries_suspects {
            self.bisector.put_back(ids, instant);
        } else {
            self.queue.put_back(&ids, now);
        }
    }

    /// Queues the pending alerts that the store returned.
    pub(super) fn fill_backlog(
        &mut self,
        backlog: &PendingAlerts,
        now: Timestamp,
        instant: Instant,
    ) {
        let was_hold_check = self.hold_check_at.is_some();
        self.hold_check_at = backlog.retry_after.map(|pause| instant + pause);
        if !was_hold_check {
            self.queue.fill(backlog, now);
        } else if backlog.retry_after.is_none() {
            // The queue keeps its order, and the released resolves follow it.
            self.queue.set_behind(true);
        }
    }

    /// Records a status that was read outside the manager. That used another connection, so a
    /// handshake verifies any change.
    pub(super) fn note_status(&mut self, status: StatusResponse) {
        self.observed.record(&self.destination.url, status);
        match status.api {
            Api::V2 { started_at } if Some(started_at) == self.started_at => return,
            Api::V2 { started_at } if Some(started_at) > self.started_at => {
                self.has_new_process = true;
                self.is_idle = false;
            }
            Api::V2 { .. } | Api::Other | Api::Missing | Api::Unknown => {}
        }
        self.observed.expire();
    }

    /// Records the start time of a process that has kept running while tocsin restarted.
    pub(super) fn resumed(&mut self, at: Timestamp, now: Timestamp, refill: Refill) {
        self.mark_healthy(now);
        self.refill = refill;
        self.started_at = Some(at);
        self.has_new_process = false;
    }

    /// Records a restart. Queued alerts then wait until the firing alerts have been resent.
    ///
    /// If nothing has been pushed meanwhile, the rule engines may have restarted too, and their alerts
    /// may be stale. A fallback needs them accepted, or it would page for them.
    pub(super) fn restarted(&mut self, at: Timestamp, now: Timestamp, has_fallback: bool) {
        self.awaits_push = self.is_idle && self.started_at.is_some() && !has_fallback;
        self.resumed(at, now, if self.awaits_push { Refill::Scripts } else { Refill::All });
    }

    /// Whether resolves wait until a restarted process has the firing alerts again.
    pub(super) fn holds_resolves(&self) -> bool {
        self.refill != Refill::Nothing || self.hold_check_at.is_some()
    }

    /// Forgets alerts that no longer need to be sent.
    pub(super) fn skip(&mut self, ids: &[AlertId]) {
        self.bisector.forget(ids);
        if self.len() == 0 {
            self.mark_unblocked();
        }
        if self.is_failing() {
            // The queue may be empty now, so only a handshake can show that it has recovered.
            self.needs_handshake = true;
        }
    }

    /// Updates the queue, the suspects and the backoff after a request. Returns the alert that was
    /// rejected permanently, if any.
    pub(super) fn handle_verdict(
        &mut self,
        batch: Batch,
        verdict: PostVerdict,
        jitter: f64,
        now: Timestamp,
        instant: Instant,
    ) -> Option<RejectedAlert> {
        let sequence = batch.newest;
        if verdict != PostVerdict::Delivered
            && !self.carries_suspects
            && self.bisector.waiting().next().is_none()
        {
            self.suspects_since = self.queue.taken_since();
        }
        let (reason, rejected) = match verdict {
            PostVerdict::Delivered | PostVerdict::Looped => {
                self.mark_healthy(now);
                self.accepted_at = Some(instant);
                self.is_idle = self.len() == 0 && !self.queue.is_behind();
                if batch.ids.is_empty() {
                    return None;
                }
                self.mark_unblocked();
                self.bisector.record_success(&batch.ids, instant);
                return None;
            }
            PostVerdict::Rejected { error, permanent } => {
                self.mark_healthy(now);
                let rejected = self.bisector.record_failure(batch.ids, permanent, instant);
                if permanent || rejected.is_some() {
                    self.mark_unblocked();
                } else {
                    self.mark_blocked(&error, now, instant);
                }
                (error.message, rejected)
            }
            PostVerdict::Failed { error, is_server_error, retry_after } => {
                let rejected = if is_server_error {
                    self.put_back(batch.ids, now, instant);
                    None
                } else if (self.failures + 1).is_multiple_of(BISECT_RESET_FAILURES) {
                    let mut waiting = batch.ids;
                    waiting.extend(self.bisector.reset());
                    self.queue.put_back(&waiting, now);
                    None
                } else {
                    self.bisector.record_failure(batch.ids, false, instant)
                };
                let requested = retry_after.unwrap_or_default().min(MAX_RETRY_AFTER);
                self.mark_failed(
                    &error.message,
                    now,
                    BACKOFF.delay(self.failures, jitter).max(requested),
                    instant,
                );
                (error.message, rejected)
            }
        };
        rejected.map(|(id, is_repeat)| RejectedAlert { id, sequence, reason, is_repeat })
    }

    /// Ends the backoff after a response that shows the Alertmanager is up.
    pub(super) fn mark_healthy(&mut self, now: Timestamp) {
        if self.is_failing() {
            self.healthy_since = now;
            if self.outage_logged_at.is_some() {
                info!(
                    component = "notifier",
                    alertmanager = %self.destination.url,
                    "Alertmanager is reachable again"
                );
            }
        }
        self.failures = 0;
        self.backoff_until = None;
        self.outage_logged_at = None;
    }

    fn mark_blocked(&mut self, error: &ForwardError, now: Timestamp, instant: Instant) {
        if instant < *self.blocked_check_at.get_or_insert(instant + BLOCKED_AFTER) {
            return;
        }
        self.blocked_check_at = Some(instant + OUTAGE_LOG_INTERVAL);
        self.blocked = Some(LastResponse::new(now, Some(error)));
        error!(
            component = "notifier",
            alertmanager = %self.destination.url,
            count = self.len(),
            err = error.message,
            "Only empty pushes are accepted; retrying. Check any proxy or firewall in between"
        );
    }

    fn mark_unblocked(&mut self) {
        self.blocked = None;
        self.blocked_check_at = None;
    }

    /// Starts a backoff and logs the outage.
    fn mark_failed(&mut self, reason: &str, now: Timestamp, pause: Duration, instant: Instant) {
        self.healthy_since = now;
        self.failures = self.failures.saturating_add(1);
        self.backoff_until = Some(instant + pause);
        if self.outage_logged_at.is_none_or(|at| instant >= at + OUTAGE_LOG_INTERVAL) {
            self.outage_logged_at = Some(instant);
            let (alertmanager, count) = (&self.destination.url, self.len());
            if count > 0 {
                error!(
                    component = "notifier",
                    %alertmanager,
                    count,
                    err = reason,
                    "Error sending alerts; retrying"
                );
            } else {
                error!(
                    component = "notifier",
                    %alertmanager,
                    err = reason,
                    "Alertmanager is not accepting requests; no alerts are pending for it"
                );
            }
        }
    }

    /// Recovers from a panic of its task. The alerts in flight are fetched from the store again.
    pub(super) fn task_panicked(&mut self, instant: Instant) {
        self.in_flight = None;
        self.queue.set_behind(true);
        self.backoff_until = Some(instant + BACKOFF.max);
    }
}
