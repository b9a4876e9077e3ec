//! What a group's notification to one integration has been through, and when it is retried.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::mix;
use super::pace::{INITIAL_GAP, MAX_GAP};
use crate::engine::dispatch::flush::IntegrationRun;
use crate::model::{DeliveryId, DeliveryOutcome, FailureReason, Timestamp};

const INITIAL_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_mins(1);
const BACKOFF_FACTOR_TENTHS: u32 = 15;
/// When a request is retried after each unrecognized 2xx, which may have been a delivery.
const UNRECOGNIZED_DELAYS: [Duration; 3] =
    [Duration::from_secs(5), Duration::from_secs(35), Duration::from_mins(2)];

/// It passes from flush to flush until one succeeds, so that a page keeps its age and its place.
/// Snapshots store this type.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ticket {
    /// When its newest page came due. `None` for resolves and repeats.
    pub(in crate::engine) due_at: Option<Timestamp>,
    /// Its place in the lane: the start of its last request, or when it was first queued.
    pub(in crate::engine) place: Option<Timestamp>,
    /// The hashes of the alerts that were due in an earlier flush, sorted.
    pub(in crate::engine) known: Box<[u64]>,
    /// Whether the first request of its newest page is still to start.
    pub(in crate::engine) is_new: bool,
    /// Whether a rate limit rejected its last request.
    pub(in crate::engine) is_limited: bool,
    /// How many of its requests were abandoned. After one, the group is slow.
    pub(in crate::engine) abandoned: u8,
    /// How many of its requests got a 2xx that was not recognized.
    pub(in crate::engine) unrecognized: u8,
}

impl Ticket {
    /// Returns true if no earlier flush has tried to send the alert.
    pub(in crate::engine) fn lacks(&self, hash: u64) -> bool {
        self.known.binary_search(&hash).is_err()
    }

    /// Begins a flush in which these alerts are `due`.
    pub(in crate::engine) fn begin(&mut self, mut due: impl Iterator<Item = u64>, now: Timestamp) {
        if due.any(|hash| self.lacks(hash)) {
            (self.due_at, self.place, self.is_new) = (Some(now), None, true);
            self.abandoned = self.abandoned.min(1);
        }
        if self.unrecognized > 0 {
            self.unrecognized = u8::MAX;
        }
    }

    pub(in crate::engine) fn set_clock_back(&mut self, by: Duration) {
        for time in [&mut self.due_at, &mut self.place].into_iter().flatten() {
            *time = *time - by;
        }
    }
}

impl IntegrationRun {
    /// When to queue the next attempt after a failure. `None` leaves it to the next flush.
    pub(in crate::engine) fn back_off(
        &mut self,
        outcome: &DeliveryOutcome,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let DeliveryOutcome::Retry { reason, after, .. } = outcome else { return None };
        let earliest = now + after.unwrap_or_default().min(MAX_GAP);
        if *reason == FailureReason::Unrecognized {
            let count = self.ticket.unrecognized;
            self.ticket.unrecognized = count.saturating_add(1);
            return Some(now + *UNRECOGNIZED_DELAYS.get(usize::from(count))?);
        }
        // Under a rate limit, the lane spaces the retries.
        let delay = if self.ticket.is_limited {
            INITIAL_GAP
        } else {
            backoff(self.delivery, self.attempts)
        };
        Some(earliest.max(self.started + delay))
    }
}

/// The time from the start of `attempt` (counted from 1) to the start of the next, with a jitter of
/// ±50%.
fn backoff(delivery: DeliveryId, attempt: u32) -> Duration {
    let mut interval = INITIAL_BACKOFF;
    for _ in 1..attempt {
        interval = (interval * BACKOFF_FACTOR_TENTHS / 10).min(MAX_BACKOFF);
        if interval == MAX_BACKOFF {
            break;
        }
    }
    let jitter_millionths = mix(delivery.0 ^ (u64::from(attempt) << 48)) % 1_000_001;
    let nanos = interval.as_nanos() * (500_000 + u128::from(jitter_millionths)) / 1_000_000;
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::IntegrationId;

    #[test]
    fn backoff_grows_exponentially_with_jitter() {
        let mut nominal = 0.5;
        for attempt in 1..30 {
            let seconds = backoff(DeliveryId(7), attempt).as_secs_f64();
            assert!(
                seconds >= nominal * 0.499 && seconds <= nominal * 1.501,
                "{attempt}: {seconds}"
            );
            nominal = (nominal * 1.5_f64).min(60.0);
        }
        assert_eq!(backoff(DeliveryId(7), 3), backoff(DeliveryId(7), 3));
        assert_ne!(backoff(DeliveryId(7), 3), backoff(DeliveryId(8), 3));
    }

    #[test]
    fn retry_after_is_capped() {
        let integration = IntegrationId { receiver: "team".into(), kind: "slack".into(), index: 0 };
        let now = Timestamp::from_unix(1000, 0);
        let pause = |seconds| {
            let (error, reason) = (String::new(), FailureReason::ServerError);
            let after = Some(Duration::from_secs(seconds));
            let outcome = DeliveryOutcome::Retry { error, reason, unconfirmed: false, after };
            let at = IntegrationRun::new(&integration, true, 0).back_off(&outcome, now);
            at.unwrap().since(now).as_secs()
        };
        assert_eq!([pause(7), pause(3600)], [7, 30]);
    }
}
