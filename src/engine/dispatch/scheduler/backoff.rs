//! When a failed request is queued again.
//!
//! As in Alertmanager, the delay starts at 500ms and grows by half, up to 1m. Two cases differ.
//! Under a rate limit, the integration's queue spaces the retries. A 2xx that tocsin does not
//! recognize may have been a delivery, so it is retried only three times.

use std::time::Duration;

use super::jitter::jitter;
use super::pace::{INITIAL_GAP, MAX_RETRY_AFTER};
use crate::engine::dispatch::flush::IntegrationRun;
use crate::model::{DeliveryId, DeliveryOutcome, FailureReason, Timestamp};

const INITIAL_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_mins(1);
const BACKOFF_FACTOR_TENTHS: u32 = 15;
/// When a request is retried after each unrecognized 2xx, which may have been a delivery.
const UNRECOGNIZED_DELAYS: [Duration; 3] =
    [Duration::from_secs(5), Duration::from_secs(35), Duration::from_mins(2)];

impl IntegrationRun {
    /// When to queue the next attempt after a failure. `None` leaves it to the next flush.
    pub(in crate::engine) fn back_off(
        &mut self,
        outcome: &DeliveryOutcome,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let DeliveryOutcome::Retry { reason, after, .. } = outcome else { return None };
        let earliest = now + after.unwrap_or_default().min(MAX_RETRY_AFTER);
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
    jitter(interval, delivery.0 ^ (u64::from(attempt) << 48))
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
