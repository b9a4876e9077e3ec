//! Exponential backoff between retries. Each delay is 1.5 times the previous one, with jitter so
//! that clients that failed together do not retry together.

use std::time::Duration;

/// A backoff policy. The caller counts consecutive failures and resets the count after a success.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    /// The mean of the first delay.
    pub initial: Duration,
    /// The upper limit for the mean delay.
    pub max: Duration,
}

impl Backoff {
    /// Returns the delay before a retry. `failures` is 0 for the first retry. `random`, from 0 to
    /// 1, scales the delay by 0.5 to 1.5.
    #[must_use]
    pub fn delay(self, failures: u32, random: f64) -> Duration {
        let growth = 1.5_f64.powi(i32::try_from(failures.min(100)).unwrap_or(100));
        let mean = (self.initial.as_secs_f64() * growth).min(self.max.as_secs_f64());
        Duration::from_secs_f64(mean * (0.5 + random.clamp(0.0, 1.0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_grows_to_the_limit_with_jitter() {
        let backoff = Backoff { initial: Duration::from_millis(100), max: Duration::from_secs(5) };
        let millis = |failures, random| backoff.delay(failures, random).as_millis();
        assert_eq!([0, 1, 2].map(|failures| millis(failures, 0.5)), [100, 150, 225]);
        assert_eq!([0.0, 0.5, 1.0].map(|random| millis(u32::MAX, random)), [2500, 5000, 7500]);
    }
}
