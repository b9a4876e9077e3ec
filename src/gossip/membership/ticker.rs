//! The schedule of periodic work.

use std::time::Duration;

#[derive(Debug)]
pub(super) struct Ticker {
    next: Option<Duration>,
}

impl Ticker {
    /// Starts at a random offset, so that nodes that start together do not act together. An
    /// interval of zero never ticks.
    pub(super) fn new(now: Duration, interval: Duration, rng: &mut fastrand::Rng) -> Self {
        Self { next: (!interval.is_zero()).then(|| now + interval.mul_f64(rng.f64())) }
    }

    pub(super) fn next(&self) -> Option<Duration> {
        self.next
    }

    /// Returns true if a tick is due, and schedules the next. Missed ticks are skipped.
    pub(super) fn tick(&mut self, now: Duration, interval: Duration) -> bool {
        let Some(due) = self.next.filter(|due| *due <= now) else { return false };
        self.next = Some(if due + interval > now { due + interval } else { now + interval });
        true
    }
}
