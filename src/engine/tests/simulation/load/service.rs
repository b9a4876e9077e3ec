//! Services whose responses depend on the load. All receivers and peers share one.

use std::time::Duration;

use crate::model::{DeliveryOutcome, FailureReason, Timestamp};

const LATENCY: Duration = Duration::from_millis(20);

#[derive(Debug, Clone, Copy)]
pub(super) enum Service {
    /// A token bucket, which may say in `Retry-After` when it has the next token.
    Bucket { burst: u32, refill: Duration, has_retry_after: bool },
    /// Handles one request at a time, and finishes each one that it has read.
    Worker(Duration),
    /// Takes this long, however many requests it has.
    Slow(Duration),
    /// Loses the requests that start before this time.
    HangsUntil(Timestamp),
    /// Responds with a 500 to the group `s0`, and to all groups before this time.
    FailsUntil(Timestamp),
    /// Delivers, and responds in a format that tocsin does not know.
    Foreign,
}

pub(super) struct Response {
    pub(super) at: Timestamp,
    pub(super) outcome: DeliveryOutcome,
    pub(super) is_delivered: bool,
}

impl Service {
    /// `busy_until` is when the bucket is full again, or the worker is idle.
    pub(super) fn serve(
        self,
        group: &str,
        busy_until: &mut Timestamp,
        now: Timestamp,
    ) -> Option<Response> {
        let ok =
            |at| Response { at, outcome: DeliveryOutcome::Delivered(None), is_delivered: true };
        let failure = |error: &str, reason, after| {
            let error = error.to_owned();
            let outcome = DeliveryOutcome::Retry { error, reason, unconfirmed: false, after };
            Response { at: now + LATENCY, outcome, is_delivered: false }
        };
        Some(match self {
            Self::Bucket { burst, refill, has_retry_after } => {
                let wait = busy_until.since(now).saturating_sub(refill * (burst - 1));
                if !wait.is_zero() {
                    let after = has_retry_after.then(|| Duration::from_secs(wait.as_secs() + 1));
                    return Some(failure("429", FailureReason::RateLimited, after));
                }
                *busy_until = now.max(*busy_until) + refill;
                ok(now + LATENCY)
            }
            Self::Worker(each) => {
                *busy_until = now.max(*busy_until) + each;
                ok(*busy_until)
            }
            Self::Slow(each) => ok(now + each),
            Self::HangsUntil(end) if now < end => return None,
            Self::FailsUntil(end) if now < end || group == "s0" => {
                failure("500", FailureReason::ServerError, None)
            }
            Self::HangsUntil(_) | Self::FailsUntil(_) => ok(now + LATENCY),
            Self::Foreign => {
                Response { is_delivered: true, ..failure("200", FailureReason::Unrecognized, None) }
            }
        })
    }
}
