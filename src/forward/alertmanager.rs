//! The send state of one Alertmanager: its queue, the request in flight and the next one. This is
//! Prometheus's `sendLoop` as a state machine that the manager drives.

mod verdict;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

pub(super) use self::verdict::RejectedAlert;
use super::bisect::Bisector;
use super::chain::PeerInfo;
use super::health::Health;
use super::identity;
use super::observed::Observed;
use super::post::{Api, StatusResponse};
use super::queue::Queue;
use super::recovery::Recovery;
use super::restart::{Handshake, Restart};
use super::unanswered::Unanswered;
use crate::model::{
    Accepted, AlertId, Contact, Destination, Fetch, GateReason, Held, PendingAlerts, Refill,
    Sequence, Timestamp, Urgency,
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
    /// Set if the store has left resolves out.
    pub(super) held: Option<Held>,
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
    /// Fetch its pending alerts from the store.
    FetchBacklog(Fetch),
    /// Post an empty list.
    Probe,
    /// Post these alerts.
    Post(Vec<AlertId>),
}

/// Where the alerts of a request come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    Queue,
    Suspects,
    /// All suspects, which the bisector keeps.
    Renewal,
}

#[derive(Debug)]
pub(super) struct Alertmanager {
    pub(super) destination: Destination,
    pub(super) queue: Queue,
    /// Why the store holds resolves, and when to ask for them again.
    held: Option<(GateReason, Instant)>,
    /// When its entry's last round of resolves began, as of its last step.
    round_at: Option<Instant>,
    /// Whether the next batch is a refill.
    is_refilling: bool,
    pub(super) in_flight: Option<InFlight>,
    pub(super) restart: Restart,
    recovery: Recovery,
    pub(super) observed: Observed,
    pub(super) unanswered: Unanswered,
    pub(super) health: Health,
    /// Whether its pending alerts have yet to be fetched from the store.
    needs_backlog: bool,
    /// When they last were.
    fetched_at: Option<Instant>,
    was_batch_held: bool,
    bisector: Bisector,
    /// When the oldest failed batch that `bisector` still holds was queued. Its alerts are called
    /// suspects.
    suspects_since: Option<Timestamp>,
    /// That of the last batch.
    source: Source,
    /// When the last request began.
    requested_at: Option<Instant>,
    /// When it last accepted a request.
    accepted_at: Option<Instant>,
    /// And one with alerts.
    pub(super) delivered_at: Option<Instant>,
    /// Whether the last request was a probe.
    was_probed: bool,
    /// Set if the target identified itself as a tocsin.
    pub(super) tocsin: Option<PeerInfo>,
}

impl Alertmanager {
    pub(super) fn new(
        destination: Destination,
        capacity: usize,
        observed: Observed,
        now: Timestamp,
    ) -> Self {
        Self {
            health: Health::new(Arc::clone(&destination.url), now),
            destination,
            queue: Queue::new(capacity),
            held: None,
            round_at: None,
            is_refilling: false,
            in_flight: None,
            restart: Restart::new(),
            recovery: Recovery::Away,
            observed,
            unanswered: Unanswered::default(),
            needs_backlog: true,
            fetched_at: None,
            was_batch_held: false,
            bisector: Bisector::default(),
            suspects_since: None,
            source: Source::Queue,
            requested_at: None,
            accepted_at: None,
            delivered_at: None,
            was_probed: false,
            tocsin: None,
        }
    }

    pub(super) fn contact(&self, now: Timestamp) -> Contact {
        // Only the status shows a restart behind a proxy, and only an accepted request that it works.
        let running_at = self.observed.requested_at().min(self.accepted_at);
        let time = |at: Option<Instant>| at.map_or(Timestamp::ZERO, |at| now - at.elapsed());
        Contact {
            destination: self.destination.clone(),
            healthy_since: self.health.healthy_since,
            is_away: self.recovery == Recovery::Away,
            lacks_status: self.observed.lacks_status(),
            is_unidentified: self.observed.holds_resolves(),
            is_tocsin: self.tocsin.is_some(),
            serving_since: self.restart.serving_since.unwrap_or(Timestamp::ZERO),
            dispatches_at: self.observed.start_delay(|it| it.ends_at),
            running_at: time(running_at),
            round_at: time(self.round_at),
            may_list: self.observed.may_list(),
        }
    }

    /// Any replica may begin the entry's next round, which this one's resolves then join at once.
    pub(super) fn follow_round(&mut self, began_at: Option<Instant>, now: Instant) {
        // A running step may still report a hold from the old round.
        if self.in_flight.is_some() || self.round_at == began_at {
            return;
        }

        self.round_at = began_at;
        if let Some((GateReason::NextStatus, check_at)) = &mut self.held {
            *check_at = now;
        }
    }

    /// Why resolves wait, if they do.
    pub(super) fn gate_reason(&self) -> Option<GateReason> {
        let refill = self.restart.is_resend_due().then_some(GateReason::Restart);
        refill.or_else(|| self.held.map(|(reason, _)| reason))
    }

    /// During an outage all alerts wait, a late firing holds only its own resolve, and the wait for the next status is routine.
    pub(super) fn holds_resolves(&self) -> bool {
        self.gate_reason().is_some_and(|reason| {
            reason.follows_restart() || (reason < GateReason::LateFiring && !self.is_failing())
        })
    }

    /// Notes that the store holds resolves. Of two reasons, the earlier check counts.
    pub(super) fn hold(&mut self, held: Option<Held>, now: Instant) {
        let Some(Held { reason, check_after }) = held else { return };
        let (known, at) = self.held.unwrap_or((reason, now + check_after));
        self.held = Some((known.min(reason), at.min(now + check_after)));
    }

    /// The store may have pending alerts for it that no push has announced.
    pub(super) fn refetch_backlog(&mut self) {
        self.needs_backlog = true;
    }

    /// Queues pushed alerts. Returns how many were left in the store.
    pub(super) fn push(&mut self, alerts: &[(AlertId, Urgency)], now: Timestamp) -> usize {
        self.restart.on_push();
        self.queue.push(alerts, now)
    }

    /// The number of waiting alerts, excluding those in flight.
    pub(super) fn len(&self) -> usize {
        let suspects = self.bisector.waiting().filter(|id| !self.queue.contains(*id));
        self.queue.len() + suspects.count()
    }

    /// When the oldest of the waiting alerts was queued.
    pub(super) fn oldest(&self) -> Option<Timestamp> {
        let suspects = self.bisector.waiting().next().and(self.suspects_since);
        self.queue.oldest().into_iter().chain(suspects).min()
    }

    pub(super) fn is_failing(&self) -> bool {
        self.health.is_failing()
    }

    /// Returns true if `step` posts a part of a batch, and empty lists are known to be accepted.
    pub(super) fn defers_verification(&self, step: &Step) -> bool {
        let Step::Post(ids) = step else { return false };
        self.source != Source::Queue && !self.bisector.is_isolated(ids) && !self.is_failing()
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
            self.held.map(|(_, at)| at),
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

        let needs_backlog = self.needs_backlog
            || self.recovery == Recovery::Returned
            || self.needs_fill()
            || self.held.is_some_and(|(_, at)| at <= now)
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
            self.queue.clear();
            self.bisector.reset();
            return Some(self.fetch_backlog(now));
        }

        let is_probe_due =
            probe_interval.is_some_and(|interval| self.probe_at(interval, now) <= now);
        // Suspects may have used up the queue's share of the backlog.
        self.next_request(max, is_probe_due, now)
            .or_else(|| self.needs_fill().then(|| self.fetch_backlog(now)))
    }

    /// If the store has held all of a batch, it would offer the same alerts again until the next check.
    fn needs_fill(&self) -> bool {
        self.queue.needs_fill() && !self.was_batch_held
    }

    fn next_request(&mut self, max: usize, is_probe_due: bool, now: Instant) -> Option<Step> {
        self.requested_at = Some(now);

        // An Alertmanager that fails on every queued alert may still be up, so probes alternate with
        // alerts. While requests time out, they take turns only from retries.
        let is_in_doubt = if self.unanswered.is_timing_out() {
            self.queue.front() == Some(Urgency::Retry)
        } else {
            self.is_failing() || self.source != Source::Queue
        };
        let probe_goes_first = is_probe_due && is_in_doubt && !self.was_probed;
        if !probe_goes_first && let Some(batch) = self.next_batch(max, now) {
            self.was_probed = false;
            return Some(Step::Post(batch));
        }

        self.was_probed = true;
        is_probe_due.then_some(Step::Probe)
    }

    fn fetch_backlog(&mut self, now: Instant) -> Step {
        (self.needs_backlog, self.fetched_at) = (false, Some(now));
        (self.held, self.was_batch_held) = (None, false);

        let refill = match (self.restart.take_refill(), self.recovery.take_return()) {
            (Refill::Nothing, true) => Refill::Missed,
            (refill, _) => refill,
        };
        self.is_refilling |= refill.resends();
        Step::FetchBacklog(Fetch {
            turn: self.queue.begin_fill(),
            timed_out: self.unanswered.timed_out(),
            settled: self.unanswered.take_settled(now),
            ..Fetch::new(refill, self.queue.capacity())
        })
    }

    /// Suspects alternate with the other alerts and never share a request with them, so a bad alert
    /// cannot hold up the rest.
    fn next_batch(&mut self, max: usize, now: Instant) -> Option<Vec<AlertId>> {
        if let Some(suspects) = self.bisector.renewal(now) {
            self.source = Source::Renewal;
            return Some(suspects);
        }
        if self.source == Source::Queue
            && let Some(suspects) = self.bisector.next(now)
        {
            self.source = Source::Suspects;
            return Some(suspects);
        }
        if let Some(others) = self.next_others(max, now) {
            self.source = Source::Queue;
            return Some(others);
        }

        self.source = Source::Suspects;
        self.bisector.next(now)
    }

    /// The next batch from the queue, without suspects.
    fn next_others(&mut self, max: usize, now: Instant) -> Option<Vec<AlertId>> {
        // An old alert flushes its group at once, so those in a later request would miss that page.
        let is_refill = std::mem::take(&mut self.is_refilling);
        // Each request then takes a whole timeout, so small ones would let the resends fall behind.
        let is_timing_out = self.unanswered.is_timing_out() || self.bisector.is_renewing();
        let max = if is_refill || is_timing_out { self.queue.capacity() } else { max };
        std::iter::repeat_with(|| self.queue.next_batch(max))
            .take_while(|batch| !batch.is_empty())
            .map(|batch| self.bisector.filter_out(batch, now))
            .find(|others| !others.is_empty())
    }

    /// Requeues alerts that were not sent, or whose request failed for an unrelated reason.
    pub(super) fn put_back(&mut self, ids: Vec<AlertId>, now: Timestamp, instant: Instant) {
        match self.source {
            Source::Queue => self.queue.put_back(&ids, now),
            Source::Suspects => self.bisector.put_back(ids, instant),
            Source::Renewal => {}
        }
    }

    /// Queues the pending alerts that the store returned.
    pub(super) fn fill_backlog(
        &mut self,
        backlog: &PendingAlerts,
        now: Timestamp,
        instant: Instant,
    ) {
        self.hold(backlog.held, instant);
        self.queue.fill(backlog, now);
        self.is_refilling &= self.queue.front().is_some();
    }

    /// Records a status that was read outside the manager. Unless it shows the known process, the
    /// next request reads its own.
    pub(super) fn note_status(&mut self, status: &StatusResponse) {
        self.observed.record(&self.destination.url, status);
        if let Api::V2 { started_at } = status.api {
            if self.restart.started_at == Some(started_at) {
                return;
            }
            if self.observed.is_new_process(started_at, self.restart.started_at) {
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
        (now, instant): (Timestamp, Instant),
    ) {
        self.health.mark_healthy(now);
        self.end_timeouts();
        self.observed.forget_lists();
        self.refetch_backlog();

        // If it ran beside its predecessor, other senders reach it only since the failover, which may
        // have been just now.
        let seen_at = self.accepted_at.map(|at| now - (instant - at));
        let last_seen = self.restart.started_at.map(|known| seen_at.unwrap_or(known).max(known));
        let since = if Some(started_at) < last_seen { now } else { started_at };
        self.restart.on_process(started_at, since, needs);
        if needs.resends() {
            self.recovery = Recovery::Steady;
        }
    }

    /// Forgets alerts that no longer need to be sent.
    pub(super) fn skip(&mut self, batch: &Batch) {
        self.was_batch_held |= batch.held.is_some();
        self.bisector.forget(&batch.ids);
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
        self.refetch_backlog();
        self.health.back_off_fully(instant);
    }
}
