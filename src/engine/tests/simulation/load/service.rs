//! Services whose responses depend on the load. All peers share them.

use std::time::Duration;

use crate::model::{DeliveryOutcome, FailureReason, Timestamp};

const LATENCY: Duration = Duration::from_millis(20);

#[derive(Debug, Clone, Copy)]
pub(super) enum Service {
    /// A token bucket, which may say in `Retry-After` when it has the next token.
    Bucket { burst: u32, refill: Duration, has_retry_after: bool },
    /// Counts the accepted requests of each second and each minute, and sends no `Retry-After`.
    Windows { per_second: u32, per_minute: u32 },
    /// Responds with a 429 before `end`.
    LimitsUntil { end: Timestamp, retry_after: Option<Duration> },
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

/// What a service has been through.
#[derive(Default)]
pub(super) struct Load {
    /// When the bucket is full again, or the worker is idle.
    busy_until: Timestamp,
    /// The second of each accepted request.
    accepted: Vec<i64>,
}

impl Service {
    pub(super) fn serve(self, group: &str, load: &mut Load, now: Timestamp) -> Option<Response> {
        let Load { busy_until, accepted } = load;
        let ok =
            |at| Response { at, outcome: DeliveryOutcome::Delivered(None), is_delivered: true };
        let failure = |reason, after| {
            let error = String::new();
            let outcome = DeliveryOutcome::Retry { error, reason, unconfirmed: false, after };
            Response { at: now + LATENCY, outcome, is_delivered: false }
        };
        Some(match self {
            Self::Bucket { burst, refill, has_retry_after } => {
                let wait = busy_until.since(now).saturating_sub(refill * (burst - 1));
                if !wait.is_zero() {
                    let after = has_retry_after.then(|| Duration::from_secs(wait.as_secs() + 1));
                    return Some(failure(FailureReason::RateLimited, after));
                }
                *busy_until = now.max(*busy_until) + refill;
                ok(now + LATENCY)
            }
            Self::Windows { per_second, per_minute } => {
                let second = now.unix_seconds();
                accepted.retain(|at| at / 60 == second / 60);
                let in_second = accepted.iter().filter(|at| **at == second).count();
                if in_second >= per_second as usize || accepted.len() >= per_minute as usize {
                    return Some(failure(FailureReason::RateLimited, None));
                }
                accepted.push(second);
                ok(now + LATENCY)
            }
            Self::LimitsUntil { end, retry_after } if now < end => {
                failure(FailureReason::RateLimited, retry_after)
            }
            Self::Worker(each) => {
                *busy_until = now.max(*busy_until) + each;
                ok(*busy_until)
            }
            Self::Slow(each) => ok(now + each),
            Self::HangsUntil(end) if now < end => return None,
            Self::FailsUntil(end) if now < end || group == "s0" => {
                failure(FailureReason::ServerError, None)
            }
            Self::HangsUntil(_) | Self::FailsUntil(_) | Self::LimitsUntil { .. } => {
                ok(now + LATENCY)
            }
            Self::Foreign => {
                Response { is_delivered: true, ..failure(FailureReason::Unrecognized, None) }
            }
        })
    }
}
