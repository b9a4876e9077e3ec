//! One Alertmanager as the manager sees it: its queue, whether a request is in flight, its back-off (Prometheus's
//! `sendLoop`, without a loop of its own).

use std::time::Duration;

use serde::Serialize;
use tokio::time::Instant;
use tracing::{error, info};

use super::post::Verdict;
use super::queue::Queue;
use super::suspects::Suspects;
use super::tocsin::Tocsin;
use crate::backoff::Backoff;
use crate::model::{AlertId, Destination, Owed, Sequence, Timestamp};

/// The pauses that we take by ourselves: an Alertmanager that is back is heard within the longest.
const BACK_OFF: Backoff =
    Backoff { first: Duration::from_millis(500), longest: Duration::from_secs(4) };
/// The longest that we wait because an Alertmanager says so.
const LONGEST_RETRY_AFTER: Duration = Duration::from_secs(30);
/// How many requests may fail in a row, lists without alerts too, before all that was halved is sent whole again: an
/// Alertmanager that takes nothing is not taken for one that takes some.
const FRUITLESS: u32 = 8;
/// How often an outage that lasts is logged.
const REMINDER: Duration = Duration::from_secs(60);

/// The last answer of an Alertmanager, or the reason why there was none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct LastAnswer {
    /// When.
    pub at: String,
    /// Whether the alerts were taken.
    pub delivered: bool,
    /// Why not; empty if they were.
    pub error: String,
}

/// What is being done for an Alertmanager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Busy {
    pub(super) task: tokio::task::Id,
    /// How many alerts are on their way.
    pub(super) count: usize,
}

/// What a request carried.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) ids: Vec<AlertId>,
    /// The newest state of them.
    pub(super) newest: Sequence,
}

/// An alert that was refused alone.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Rejected {
    pub(super) id: AlertId,
    /// The state that was refused.
    pub(super) sequence: Sequence,
    pub(super) reason: String,
    /// Whether it had been refused before.
    pub(super) is_known: bool,
}

/// What can be done for an Alertmanager now.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Ask it since when it runs: if it has just started, it hears what fires.
    Meet,
    /// Ask the store what it is owed.
    Owed { has_restarted: bool },
    /// Post an empty list.
    Probe,
    /// Post these alerts.
    Post(Vec<AlertId>),
}

#[derive(Debug)]
pub(super) struct Alertmanager {
    pub(super) destination: Destination,
    pub(super) queue: Queue,
    pub(super) busy: Option<Busy>,
    /// When its process started, as far as we know.
    pub(super) started_at: Option<Timestamp>,
    /// Since when no request to it has failed: what was heard before comes late.
    pub(super) works_since: Timestamp,
    /// Whether it is asked first since when it runs.
    pub(super) is_unmet: bool,
    /// Somebody has seen a process there that we have not met.
    has_new_process: bool,
    /// Whether the store was not asked yet what it is owed.
    is_unfilled: bool,
    /// It has started anew and hears first what fires.
    has_restarted: bool,
    /// When to ask the store again for the resolves that it holds back.
    ask_again_at: Option<Instant>,
    suspects: Suspects,
    /// When the first batch of the waiting suspects was queued.
    suspects_since: Option<Timestamp>,
    /// Whether the last request carried suspects.
    carries_suspects: bool,
    /// How many requests failed since the last one that did not.
    failures: u32,
    back_off_until: Option<Instant>,
    /// When it last accepted a request.
    accepted_at: Option<Instant>,
    /// Whether the last request was a probe.
    was_probed: bool,
    reminded_at: Option<Instant>,
    pub(super) last_answer: Option<LastAnswer>,
    /// What it last said of itself, if it is a tocsin.
    pub(super) tocsin: Option<Tocsin>,
}

impl Alertmanager {
    /// A newly discovered one.
    pub(super) fn new(
        destination: Destination,
        capacity: usize,
        started_at: Option<Timestamp>,
        now: Timestamp,
    ) -> Self {
        Self {
            destination,
            queue: Queue::new(capacity),
            busy: None,
            started_at,
            works_since: now,
            is_unmet: true,
            has_new_process: false,
            is_unfilled: true,
            has_restarted: false,
            ask_again_at: None,
            suspects: Suspects::default(),
            suspects_since: None,
            carries_suspects: false,
            failures: 0,
            back_off_until: None,
            accepted_at: None,
            was_probed: false,
            reminded_at: None,
            last_answer: None,
            tocsin: None,
        }
    }

    /// How many alerts wait, without those in flight.
    pub(super) fn len(&self) -> usize {
        self.queue.len() + self.suspects.waiting().filter(|id| !self.queue.contains(*id)).count()
    }

    /// When the oldest of the waiting alerts was queued.
    pub(super) fn oldest(&self) -> Option<Timestamp> {
        let suspects = self.suspects.waiting().next().and(self.suspects_since);
        self.queue.oldest().into_iter().chain(suspects).min()
    }

    pub(super) fn is_failing(&self) -> bool {
        self.failures > 0
    }

    /// The end of the back-off, if one is running at `now`.
    pub(super) fn back_off(&self, now: Instant) -> Option<Instant> {
        self.back_off_until.filter(|until| *until > now)
    }

    /// When there is something to do that waits for its time.
    pub(super) fn next_timeout(
        &self,
        now: Instant,
        probe_interval: Option<Duration>,
    ) -> Option<Instant> {
        let due = [self.suspects.next_due(), self.ask_again_at, self.probe_at(probe_interval, now)];
        self.back_off(now)
            .or_else(|| due.into_iter().flatten().min().filter(|_| self.busy.is_none()))
    }

    fn probe_at(&self, interval: Option<Duration>, now: Instant) -> Option<Instant> {
        interval.map(|interval| self.accepted_at.map_or(now, |at| at + interval))
    }

    /// Says what to do next.
    pub(super) fn next_step(
        &mut self,
        max: usize,
        probe_interval: Option<Duration>,
        now: Instant,
    ) -> Option<Step> {
        if self.busy.is_some() || self.back_off(now).is_some() {
            return None;
        }
        if self.is_unfilled {
            return Some(Step::Owed { has_restarted: false });
        }
        // A request asks by itself, once relabelling has said who is not to hear of what is queued.
        if (std::mem::take(&mut self.is_unmet) && self.len() == 0)
            | std::mem::take(&mut self.has_new_process)
        {
            return Some(Step::Meet);
        }
        if std::mem::take(&mut self.has_restarted) {
            // What is queued is owed too, and comes after what fires.
            self.queue.clear();
            self.suspects.give_back();
            self.ask_again_at = None;
            return Some(Step::Owed { has_restarted: true });
        }
        if self.ask_again_at.is_some_and(|at| at <= now)
            || (self.queue.is_empty() && self.queue.is_behind())
        {
            return Some(Step::Owed { has_restarted: false });
        }
        // Probes take turns with alerts: an Alertmanager that fails on every queued alert may still be up.
        let is_probe_due = self.probe_at(probe_interval, now).is_some_and(|at| at <= now);
        let has_turn = !is_probe_due || self.was_probed || !self.is_failing();
        let batch = has_turn.then(|| self.next_batch(max, now)).flatten();
        self.was_probed = batch.is_none();
        batch.map(Step::Post).or_else(|| is_probe_due.then_some(Step::Probe))
    }

    fn next_batch(&mut self, max: usize, now: Instant) -> Option<Vec<AlertId>> {
        // Suspects and the others take turns, and never share a request.
        let suspects = if self.carries_suspects { None } else { self.suspects.next(now) };
        let others = if suspects.is_none() { self.next_others(max, now) } else { None };
        self.carries_suspects = others.is_none();
        others.or(suspects).or_else(|| self.suspects.next(now))
    }

    /// The next batch from the queue, without suspects.
    fn next_others(&mut self, max: usize, now: Instant) -> Option<Vec<AlertId>> {
        while !self.queue.is_empty() {
            let others = self.suspects.screen(self.queue.next_batch(max), now);
            if !others.is_empty() {
                return Some(others);
            }
        }
        None
    }

    /// Takes back what the last request could not carry, or did not deliver by no fault of its own.
    pub(super) fn put_back(&mut self, ids: Vec<AlertId>, now: Timestamp, instant: Instant) {
        if self.carries_suspects {
            self.suspects.put_back(ids, instant);
        } else {
            self.queue.put_back(&ids, now);
        }
    }

    /// Takes what the store says it is owed.
    pub(super) fn owed(&mut self, owed: &Owed, now: Timestamp, instant: Instant) {
        self.is_unfilled = false;
        let was_hold_check = self.ask_again_at.is_some();
        self.ask_again_at = owed.ask_again.map(|pause| instant + pause);
        if !was_hold_check || self.queue.is_empty() {
            self.queue.fill(owed, now);
        } else if owed.ask_again.is_none() {
            // The queue keeps its order, and the released resolves follow it.
            self.queue.set_behind(true);
        }
    }

    /// Its process started at this time. A new one is asked for its status next.
    pub(super) fn note_startup(&mut self, started_at: Timestamp) {
        self.has_new_process = self.started_at.is_none_or(|known| started_at > known);
    }

    /// Its process is a new one: what was to be sent waits for what fires.
    pub(super) fn restarted(&mut self, at: Timestamp, now: Timestamp) {
        self.works(now);
        self.started_at = Some(at);
        (self.has_restarted, self.has_new_process) = (true, false);
    }

    /// Nothing of this had to be sent any more.
    pub(super) fn spared(&mut self, ids: &[AlertId]) {
        self.suspects.forget(ids);
        if self.is_failing() {
            // What failed may have been all that there was: is it back?
            self.is_unmet = true;
        }
    }

    /// Draws the consequences of an answer. Gives back an alert that is rejected.
    pub(super) fn judge(
        &mut self,
        batch: Batch,
        verdict: Verdict,
        jitter: f64,
        now: Timestamp,
        instant: Instant,
    ) -> Option<Rejected> {
        let sequence = batch.newest;
        if verdict != Verdict::Delivered
            && !self.carries_suspects
            && self.suspects.waiting().next().is_none()
        {
            self.suspects_since = self.queue.taken_since();
        }
        let (reason, refused) = match verdict {
            Verdict::Delivered | Verdict::Looped => {
                self.works(now);
                self.accepted_at = Some(instant);
                if batch.ids.is_empty() {
                    return None;
                }
                self.suspects.acknowledged(&batch.ids, instant);
                return None;
            }
            Verdict::Refused { reason, for_good } => {
                self.works(now);
                (reason, self.suspects.refused(batch.ids, for_good, instant))
            }
            Verdict::Failed { reason, is_its_fault, retry_after } => {
                let refused = if is_its_fault {
                    self.put_back(batch.ids, now, instant);
                    None
                } else if (self.failures + 1).is_multiple_of(FRUITLESS) {
                    let mut waiting = batch.ids;
                    waiting.extend(self.suspects.give_back());
                    self.queue.put_back(&waiting, now);
                    None
                } else {
                    self.suspects.refused(batch.ids, false, instant)
                };
                let asked = retry_after.unwrap_or_default().min(LONGEST_RETRY_AFTER);
                self.fails(&reason, now, BACK_OFF.pause(self.failures, jitter).max(asked), instant);
                (reason, refused)
            }
        };
        refused.map(|(id, is_known)| Rejected { id, sequence, reason, is_known })
    }

    /// It has answered.
    pub(super) fn works(&mut self, now: Timestamp) {
        if self.is_failing() {
            self.works_since = now;
            if self.reminded_at.is_some() {
                info!(component = "notifier", alertmanager = %self.destination.url, "Alertmanager answers again");
            }
        }
        self.failures = 0;
        self.back_off_until = None;
        self.reminded_at = None;
    }

    /// The Alertmanager gets its time.
    fn fails(&mut self, reason: &str, now: Timestamp, pause: Duration, instant: Instant) {
        self.works_since = now;
        self.failures = self.failures.saturating_add(1);
        self.back_off_until = Some(instant + pause);
        if self.reminded_at.is_none_or(|at| instant >= at + REMINDER) {
            self.reminded_at = Some(instant);
            let (alertmanager, count) = (&self.destination.url, self.len());
            if count > 0 {
                error!(component = "notifier", %alertmanager, count, err = reason, "Error sending alerts, they follow when the Alertmanager takes them");
            } else {
                error!(component = "notifier", %alertmanager, err = reason, "The Alertmanager does not answer; nothing waits for it");
            }
        }
    }

    /// What was in flight is lost by a fault of ours: the store knows what it was.
    pub(super) fn lost(&mut self, instant: Instant) {
        self.busy = None;
        self.queue.set_behind(true);
        self.back_off_until = Some(instant + BACK_OFF.longest);
    }
}
