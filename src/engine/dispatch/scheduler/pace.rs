//! The gap between the requests in an integration's rate-limited queue.
//!
//! If each group backed off alone, 500 groups would keep a rate limit exhausted with their retries.
//! So an integration's rate-limited requests share one queue, and start one gap apart. The gap
//! doubles with each rejection, up to 5s, and halves with each success.
//!
//! A *lane* has the queues of one integration. A new page is *urgent* for its first 15s, and gets a
//! shorter gap than the *backlog* of other requests.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::jitter::jitter;
use crate::model::{DeliveryOutcome, Timestamp};

/// The first gap, the shortest after a rejection, and the longest before an urgent page.
pub(super) const INITIAL_GAP: Duration = Duration::from_millis(500);
const MAX_GAP: Duration = Duration::from_secs(5);
/// `Retry-After` is rounded to seconds. A backlog waits this much longer, so that an urgent page of
/// another lane, which was told the same, gets the next token of a shared limit.
const BACKLOG_MARGIN: Duration = Duration::from_secs(1);
/// Maintenance pages often ask for an hour and are gone in a second.
pub(super) const MAX_RETRY_AFTER: Duration = Duration::from_secs(30);
/// After this long without a request, the gap says nothing about the service any more.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

/// Only the queue's own requests change it. Snapshots store this type.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Pace {
    gap: Duration,
    /// What the last rejection asked for, until the next success.
    retry_after: Duration,
    /// The last start or rejection. The gap does not wait for a response, so a hung request blocks
    /// nothing.
    last_at: Timestamp,
    /// A response changes the gap only if its request started after this time. Simultaneous
    /// responses therefore count once.
    changed_at: Timestamp,
}

impl Pace {
    pub(super) fn new(now: Timestamp) -> Self {
        Self { gap: INITIAL_GAP, retry_after: Duration::ZERO, last_at: now, changed_at: now }
    }

    pub(super) fn last_at(&self) -> Timestamp {
        self.last_at
    }

    pub(super) fn has_expired(&self, now: Timestamp) -> bool {
        self.last_at + IDLE_TIMEOUT <= now
    }

    pub(super) fn next_start(&self, is_urgent: bool) -> Timestamp {
        if is_urgent {
            return self.last_at + self.gap.min(INITIAL_GAP).max(self.retry_after);
        }
        // At a steady pace, a backlog can fall into step with a shared limit and take each of its
        // tokens just before another lane's page asks for it.
        let gap = jitter(self.gap, self.last_at.unix_millis().cast_unsigned());
        if self.retry_after.is_zero() {
            self.last_at + gap
        } else {
            self.last_at + gap.max(self.retry_after + BACKLOG_MARGIN)
        }
    }

    pub(super) fn started(&mut self, now: Timestamp) {
        self.last_at = now;
    }

    pub(super) fn ended(&mut self, started: Timestamp, outcome: &DeliveryOutcome, now: Timestamp) {
        if started < self.changed_at {
            return;
        }
        if let Some(retry_after) = outcome.rate_limit() {
            self.gap = self.gap.saturating_mul(2).clamp(INITIAL_GAP, MAX_GAP);
            self.retry_after = retry_after.min(MAX_RETRY_AFTER);
            self.last_at = now;
            self.changed_at = now;
        } else if outcome.reason().is_none() {
            self.gap /= 2;
            self.retry_after = Duration::ZERO;
            self.changed_at = now;
        }
    }
}
