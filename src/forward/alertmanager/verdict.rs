//! What the result of a request does to an Alertmanager's queue, suspects and backoff.

use std::time::Duration;

use tokio::time::Instant;

use super::{Alertmanager, Batch, Source};
use crate::forward::post::{Cause, FailureKind, ForwardError, PostVerdict};
use crate::forward::recovery::Recovery;
use crate::forward::restart::Traffic;
use crate::forward::unanswered::{self, Effect};
use crate::model::{AlertId, Sequence, Timestamp};

/// After this many consecutive failures, including those of empty requests, bisecting stops and the
/// suspects return to the queue. The Alertmanager is down, so no alert is to blame.
const BISECT_RESET_FAILURES: u32 = 8;
/// The store reviews what an Alertmanager still needs when it is asked for the backlog. No push announces a
/// timeout or a repeat, so each probe leads to that.
const REVIEW_INTERVAL: Duration = Duration::from_secs(25);

/// An alert that the Alertmanager rejected permanently in a request of its own.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::forward) struct RejectedAlert {
    pub(in crate::forward) id: AlertId,
    /// The rejected state.
    pub(in crate::forward) sequence: Sequence,
    pub(in crate::forward) reason: String,
    /// Whether the alert was rejected before, and so has been logged already.
    pub(in crate::forward) is_repeat: bool,
}

impl Alertmanager {
    /// Updates the queue, the suspects and the backoff after a request. Returns the alert that was
    /// rejected permanently, if any.
    pub(in crate::forward) fn handle_verdict(
        &mut self,
        mut batch: Batch,
        verdict: PostVerdict,
        jitter: f64,
        now: Timestamp,
        instant: Instant,
    ) -> Option<RejectedAlert> {
        if !matches!(verdict, PostVerdict::Delivered | PostVerdict::Looped) {
            self.note_failure(&mut batch, &verdict, instant);
        }

        let is_timeout = verdict.is_timeout();
        if !is_timeout {
            self.end_timeouts();
        }

        if let PostVerdict::Failed { .. } = verdict {
            self.recovery = Recovery::Away;
            self.observed.forget_lists();
        }

        match verdict {
            PostVerdict::Delivered | PostVerdict::Looped => {
                self.mark_accepted(&batch.ids, now, instant);
                None
            }
            PostVerdict::Rejected { .. } if batch.is_unverified => {
                self.bisector.record_unverified(batch.ids, instant);
                None
            }
            PostVerdict::Rejected { error, kind } => {
                self.health.mark_healthy(now);
                let rejected = self.bisector.record_failure(batch.ids, kind, instant);
                // It has accepted the empty list that followed.
                self.recovery.on_accepted(self.has_more());

                if kind == FailureKind::Permanent || rejected.is_some() {
                    self.health.mark_unblocked();
                } else {
                    self.health.mark_blocked(&error, self.len(), now, instant);
                }

                let (id, is_repeat) = rejected?;
                Some(RejectedAlert { id, sequence: batch.newest, reason: error.message, is_repeat })
            }
            PostVerdict::Failed { error, .. } if is_timeout => {
                self.move_on(&batch.ids, &error, jitter, (now, instant));
                None
            }
            PostVerdict::Failed { error, cause, retry_after } => {
                // Probes alternate with batches, so a batch may have only every other count.
                let failures = self.health.failures() + 1;
                if cause == Cause::Server {
                    self.put_back(batch.ids, now, instant);
                } else if failures >= BISECT_RESET_FAILURES && failures % BISECT_RESET_FAILURES <= 1
                {
                    let mut waiting = batch.ids;
                    waiting.extend(self.bisector.reset());
                    self.queue.put_back(&waiting, now);
                } else {
                    // The failures of a distrusted Alertmanager reject no alert.
                    self.bisector.distrust(instant);
                    self.bisector.record_failure(batch.ids, FailureKind::Retryable, instant);
                }

                let until = instant + self.health.next_backoff(retry_after, jitter);
                self.health.mark_failed(now, until);
                self.health.log_outage(&error.message, self.len(), instant);
                None
            }
        }
    }

    /// Prepares the bisector for a failed batch.
    fn note_failure(&mut self, batch: &mut Batch, verdict: &PostVerdict, instant: Instant) {
        match self.source {
            Source::Queue if self.bisector.waiting().next().is_none() => {
                self.suspects_since = self.queue.taken_since();
            }
            Source::Queue | Source::Suspects => {}
            Source::Renewal => batch.ids.clear(),
        }
        if matches!(verdict, PostVerdict::Rejected { error, .. } if error.effect == Effect::TimedOut)
        {
            self.bisector.record_timeout(instant);
        }
    }

    /// Goes on with the next alerts after a timeout, without bisecting. `unanswered.rs` says
    /// why.
    fn move_on(
        &mut self,
        ids: &[AlertId],
        error: &ForwardError,
        jitter: f64,
        (now, instant): (Timestamp, Instant),
    ) {
        self.unanswered.begin_timeouts();

        self.bisector.forget(ids);
        self.queue.retry_later(ids, now);
        self.bisector.distrust(instant);
        let suspects = self.bisector.reset();
        self.queue.retry_later(&suspects, now);

        // The wait for the response counts as backoff, so only a proxy's quick 504 adds more.
        let backoff = self.health.next_backoff(None, jitter);
        let until = self.requested_at.unwrap_or(instant) + backoff;
        self.health.mark_failed(now, until.max(instant + unanswered::PAUSE));
        self.health.log_outage(&error.message, self.len(), instant);
    }

    pub(super) fn end_timeouts(&mut self) {
        if self.unanswered.end_timeouts() {
            self.queue.end_retries();
            self.refetch_backlog();
        }
    }

    fn mark_accepted(&mut self, ids: &[AlertId], now: Timestamp, instant: Instant) {
        self.health.mark_healthy(now);
        self.accepted_at = Some(instant);

        let has_more = self.has_more();
        let is_idle = !has_more && self.gate_reason().is_none();
        self.recovery.on_accepted(has_more);
        self.restart.on_accepted(if has_more { Traffic::Busy } else { Traffic::Idle });
        self.unanswered.on_accepted((now, instant));
        if is_idle {
            self.observed.forget_lists();
        }

        self.needs_backlog |= self.fetched_at.is_some_and(|at| at + REVIEW_INTERVAL <= instant);

        // An accepted probe does not show that alerts get through.
        if !ids.is_empty() {
            self.delivered_at = Some(instant);
            self.health.mark_unblocked();
            self.bisector.record_success(ids, instant);
        }
    }

    fn has_more(&self) -> bool {
        let has_resolves = self.gate_reason().is_some_and(|reason| !reason.follows_restart());
        self.len() > 0 || self.queue.is_behind() || has_resolves
    }
}
