//! The send state of one Alertmanager: its queue, the request in flight and the next one. This is
//! Prometheus's `sendLoop` as a state machine that the manager drives.

mod verdict;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

pub(super) use self::verdict::RejectedAlert;
use super::bisect::Bisector;
use super::chain::PeerInfo;
use super::deferred::Deferred;
use super::health::Health;
use super::identity::{self, Predecessor};
use super::observed::Observed;
use super::post::{Api, StatusResponse};
use super::queue::Queue;
use super::recovery::Recovery;
use super::restart::{Handshake, Restart};
use super::unanswered::Unanswered;
use crate::model::{
    Accepted, AlertId, Change, Destination, PendingAlerts, Refill, Sequence, Timestamp,
};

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
    /// Whether it was rejected, and the verification of that was left for later.
    pub(super) is_unverified: bool,
    /// Whether an empty list was posted in its place.
    pub(super) is_held: bool,
    /// The resolves that were left out, because the process is unidentified.
    pub(super) deferred: Vec<AlertId>,
}

impl Batch {
    pub(super) fn of(states: &[Accepted]) -> Self {
        Self {
            ids: states.iter().map(|state| state.id).collect(),
            newest: states.iter().map(|state| state.sequence).max().unwrap_or_default(),
            ..Self::default()
        }
    }
}

/// The next action for an Alertmanager.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Read its start time, to detect a restart.
    Handshake,
    /// Fetch up to `limit` of its pending alerts from the store, including the events that have changed
    /// since a failed request carried them as in `repeat`.
    FetchBacklog { refill: Refill, limit: usize, repeat: Vec<(AlertId, Change)> },
    /// Post an empty list.
    Probe,
    /// Post these alerts.
    Post(Vec<AlertId>),
}

#[derive(Debug)]
pub(super) struct Alertmanager {
    pub(super) destination: Destination,
    pub(super) queue: Queue,
    deferred: Deferred,
    pub(super) in_flight: Option<InFlight>,
    restart: Restart,
    recovery: Recovery,
    pub(super) observed: Observed,
    pub(super) unanswered: Unanswered,
    pub(super) health: Health,
    /// Whether its pending alerts have yet to be fetched from the store.
    needs_backlog: bool,
    bisector: Bisector,
    /// When the oldest failed batch that `bisector` still holds was queued. Its alerts are called
    /// suspects.
    suspects_since: Option<Timestamp>,
    /// Whether the last request came from `bisector` rather than from the queue.
    carries_suspects: bool,
    /// When the last request began.
    requested_at: Option<Instant>,
    /// When it last accepted a request.
    accepted_at: Option<Instant>,
    /// Whether the last request was a probe.
    was_probed: bool,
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
            health: Health::new(Arc::clone(&destination.url), now),
            destination,
            queue: Queue::new(capacity),
            deferred: Deferred::new(capacity),
            in_flight: None,
            restart: Restart::new(started_at),
            recovery: Recovery::Away,
            observed,
            unanswered: Unanswered::default(),
            needs_backlog: true,
            bisector: Bisector::default(),
            suspects_since: None,
            carries_suspects: false,
            requested_at: None,
            accepted_at: None,
            was_probed: false,
            tocsin: None,
        }
    }

    pub(super) fn restart(&self) -> &Restart {
        &self.restart
    }

    pub(super) fn is_away(&self) -> bool {
        self.recovery == Recovery::Away
    }

    pub(super) fn holds_resolves(&self) -> bool {
        let is_deferring = !self.deferred.queue.is_empty() && self.observed.holds_resolves();
        self.restart.holds_resolves() || (is_deferring && !self.is_failing())
    }

    /// The store may have pending alerts for it that no push has announced.
    pub(super) fn refetch_backlog(&mut self) {
        self.needs_backlog = true;
    }

    /// Queues pushed alerts. Returns how many were left in the store.
    pub(super) fn push(&mut self, ids: &[AlertId], now: Timestamp) -> usize {
        self.restart.on_push();
        self.queue.push(ids, now)
    }

    /// The number of waiting alerts, excluding those in flight.
    pub(super) fn len(&self) -> usize {
        let suspects = self.bisector.waiting().filter(|id| !self.queue.contains(*id));
        self.queue.len() + suspects.count() + self.deferred.queue.count_not_in(&self.queue)
    }

    /// When the oldest of the waiting alerts was queued.
    pub(super) fn oldest(&self) -> Option<Timestamp> {
        let suspects = self.bisector.waiting().next().and(self.suspects_since);
        [self.queue.oldest(), self.deferred.queue.oldest(), suspects].into_iter().flatten().min()
    }

    pub(super) fn is_failing(&self) -> bool {
        self.health.is_failing()
    }

    /// Returns true if `step` posts a part of a batch, and empty lists are known to be accepted.
    pub(super) fn defers_verification(&self, step: &Step) -> bool {
        let Step::Post(ids) = step else { return false };
        self.carries_suspects && !self.bisector.is_isolated(ids) && !self.is_failing()
    }

    /// When the next timer expires: backoff, suspect retry, hold check, repeat or probe.
    pub(super) fn next_timeout(&self, now: Instant, probe_interval: Duration) -> Option<Instant> {
        if let Some(until) = self.health.backoff(now) {
            return Some(until);
        }
        if self.in_flight.is_some() {
            return None;
        }

        let probe_at = self.probe_at(probe_interval, now);
        let timers = [
            self.bisector.next_due(),
            self.restart.hold_check_at(),
            self.repeat_at(),
            Some(probe_at),
        ];
        timers.into_iter().flatten().min()
    }

    fn probe_at(&self, interval: Duration, now: Instant) -> Instant {
        match self.accepted_at {
            Some(_) if self.unanswered.is_timing_out() => now,
            Some(at) if self.observed.holds_resolves() => {
                at + interval.min(identity::PROBE_INTERVAL)
            }
            Some(at) => at + interval,
            None => now,
        }
    }

    /// A repeat waits for the end of an outage, because its backlog would go ahead of new pushes.
    fn repeat_at(&self) -> Option<Instant> {
        self.unanswered.repeat_at().filter(|_| !self.is_failing())
    }

    /// Returns the next action, or `None` if it is busy, backing off or idle. During shutdown,
    /// `probe_interval` is `None` and there are no probes.
    pub(super) fn next_step(
        &mut self,
        max: usize,
        probe_interval: Option<Duration>,
        now: Instant,
    ) -> Option<Step> {
        if self.in_flight.is_some() || self.health.backoff(now).is_some() {
            return None;
        }

        if !self.unanswered.is_timing_out() && !self.observed.holds_resolves() {
            self.needs_backlog |= self.deferred.release(&mut self.queue);
        }

        let needs_backlog = self.needs_backlog
            || self.recovery == Recovery::Returned
            || self.repeat_at().is_some_and(|at| at <= now);
        if needs_backlog && !self.restart.is_resend_due() {
            return Some(self.fetch_backlog(now));
        }

        match self.restart.take_handshake() {
            Handshake::Urgent => return Some(Step::Handshake),
            Handshake::Due if self.len() == 0 => return Some(Step::Handshake),
            // With alerts queued, `send_one` does the handshake after relabeling. That way a target
            // whose alerts are all dropped is not contacted.
            Handshake::Due | Handshake::Done => {}
        }

        if self.restart.is_resend_due() {
            // A queued resolve must not overtake the firing alerts. Nothing is lost, because the
            // store returns the queued alerts too.
            self.deferred.release(&mut self.queue);
            self.queue.clear();
            self.bisector.reset();
            return Some(self.fetch_backlog(now));
        }

        let is_hold_check_due = self.restart.hold_check_at().is_some_and(|at| at <= now);
        if self.queue.is_empty() && (is_hold_check_due || self.queue.is_behind()) {
            return Some(self.fetch_backlog(now));
        }
        if is_hold_check_due {
            // The queue keeps its order, so this only asks whether resolves are still held.
            return Some(Step::FetchBacklog {
                refill: Refill::Nothing,
                limit: 0,
                repeat: Vec::new(),
            });
        }

        let is_probe_due =
            probe_interval.is_some_and(|interval| self.probe_at(interval, now) <= now);
        self.next_request(max, is_probe_due, now)
    }

    fn next_request(&mut self, max: usize, is_probe_due: bool, now: Instant) -> Option<Step> {
        self.requested_at = Some(now);

        // While requests time out, new pushes go first. Retries and probes share the remaining turns,
        // one batch at a time, so that no push waits behind more.
        let is_timing_out = self.unanswered.is_timing_out();
        if is_timing_out {
            // Each batch takes a whole timeout, so a short firing could end behind the resends.
            self.queue.put_new_firings_first();
        }
        if is_timing_out && is_probe_due && self.was_probed && self.queue.is_empty() {
            self.queue.take_from(&mut self.deferred.queue, max);
        }

        // Otherwise probes alternate with alerts: an Alertmanager that fails on every queued alert may
        // still be up.
        let is_in_doubt = !is_timing_out && (self.is_failing() || self.carries_suspects);
        let probe_goes_first = is_probe_due && is_in_doubt && !self.was_probed;
        if !probe_goes_first && let Some(batch) = self.next_batch(max, now) {
            self.was_probed = false;
            return Some(Step::Post(batch));
        }

        self.was_probed = true;
        is_probe_due.then_some(Step::Probe)
    }

    /// Alerts that are pushed during the fetch are queued, because the store's response may lack them.
    fn fetch_backlog(&mut self, now: Instant) -> Step {
        self.needs_backlog = false;
        self.queue.set_behind(false);

        let refill = match (self.restart.take_refill(), self.recovery.take_return()) {
            (Refill::Nothing, true) => Refill::Missed,
            (refill, _) => refill,
        };
        let repeat = self.unanswered.take_settled(now);
        Step::FetchBacklog { refill, limit: self.queue.capacity(), repeat }
    }

    /// Suspects alternate with the other alerts and never share a request with them, so a bad alert
    /// cannot hold up the rest.
    fn next_batch(&mut self, max: usize, now: Instant) -> Option<Vec<AlertId>> {
        if !self.carries_suspects
            && let Some(suspects) = self.bisector.next(now)
        {
            self.carries_suspects = true;
            return Some(suspects);
        }
        if let Some(others) = self.next_others(max, now) {
            self.carries_suspects = false;
            return Some(others);
        }

        self.carries_suspects = true;
        self.bisector.next(now)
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

    /// Sets aside alerts of the last batch, until it responds in time and is identified.
    pub(super) fn defer(&mut self, ids: &[AlertId], now: Timestamp) {
        self.bisector.forget(ids);
        self.deferred.add(ids, self.queue.taken_since().unwrap_or(now));
    }

    /// Queues the pending alerts that the store returned.
    pub(super) fn fill_backlog(
        &mut self,
        backlog: &PendingAlerts,
        now: Timestamp,
        instant: Instant,
    ) {
        let was_hold_check = self.restart.hold_check_at().is_some();
        self.restart.on_backlog(backlog.retry_after, instant);

        if !was_hold_check {
            self.queue.fill(backlog, now);
        } else if backlog.retry_after.is_none() {
            // The queue keeps its order, and the released resolves follow it.
            self.queue.set_behind(true);
        }
    }

    /// Records a status that was read outside the manager. Unless it shows the known process, the
    /// next request reads its own.
    pub(super) fn note_status(&mut self, status: StatusResponse) {
        self.observed.record(&self.destination.url, status);
        if let Api::V2 { started_at } = status.api {
            if self.restart.started_at() == Some(started_at) {
                return;
            }
            if self.observed.is_new_process(started_at, self.restart.started_at()) {
                self.restart.on_reported_process();
            }
        }
        self.observed.expire();
    }

    /// See [`Restart::on_process`].
    pub(super) fn found_process(
        &mut self,
        started_at: Timestamp,
        needs: Refill,
        has_backup: bool,
        (now, instant): (Timestamp, Instant),
    ) {
        self.health.mark_healthy(now);
        self.end_timeouts();

        let seen_at = self.accepted_at.map(|at| now - (instant - at));
        let predecessor =
            self.restart.started_at().map(|started_at| Predecessor { started_at, seen_at });
        let since = predecessor.map_or(started_at, |it| it.replaced_at(started_at, now));
        self.restart.on_process(started_at, since, needs, has_backup);
        if needs.resends() {
            self.recovery = Recovery::Steady;
        }
    }

    pub(super) fn mark_unreachable(&mut self) {
        self.restart.on_contact_lost();
    }

    /// Forgets alerts that no longer need to be sent.
    pub(super) fn skip(&mut self, batch: &Batch) {
        self.bisector.forget(&batch.ids);
        if !batch.deferred.is_empty() && self.deferred.is_full() {
            // The store would return the same held resolves at once. Their release fetches the rest.
            self.queue.set_behind(false);
        }
        if self.len() == 0 {
            self.health.mark_unblocked();
        }
        if self.is_failing() {
            // The queue may be empty now, so only a handshake can show that it has recovered.
            self.restart.on_contact_lost();
        }
    }

    /// Recovers from a panic of its task. The alerts in flight are fetched from the store again.
    pub(super) fn task_panicked(&mut self, instant: Instant) {
        self.in_flight = None;
        self.queue.set_behind(true);
        self.health.back_off_fully(instant);
    }
}
