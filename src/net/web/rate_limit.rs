use std::sync::{Mutex, PoisonError};

use tokio::time::Instant;

use crate::config::RateLimit;

/// A token bucket that holds `burst` tokens and gains one per `interval`.
#[derive(Debug)]
pub struct RateLimiter {
    limit: RateLimit,
    /// The time of the last refill and the token count.
    bucket: Mutex<(Instant, f64)>,
}

impl RateLimiter {
    /// A full bucket at `now`.
    #[must_use]
    pub fn new(limit: RateLimit, now: Instant) -> Self {
        Self { limit, bucket: Mutex::new((now, limit.burst as f64)) }
    }

    /// Takes a token. If this returns false, respond with 429.
    #[must_use]
    pub fn allow(&self, now: Instant) -> bool {
        let mut bucket = self.bucket.lock().unwrap_or_else(PoisonError::into_inner);
        let (last, tokens) = *bucket;
        let interval = self.limit.interval.as_secs_f64();
        let gained = if interval > 0.0 {
            now.saturating_duration_since(last).as_secs_f64() / interval
        } else {
            f64::INFINITY
        };
        let tokens = (tokens + gained).min(self.limit.burst as f64);
        let allowed = tokens >= 1.0;
        *bucket = (now.max(last), if allowed { tokens - 1.0 } else { tokens });
        allowed
    }
}
