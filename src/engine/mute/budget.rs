//! Limits how much silence matching the engine does at a time.
//!
//! Comparing 10,000 alerts with a new regex silence can take seconds, in which the engine would
//! accept no push. So the work is done in *slices* of about 10ms, between other inputs. A *poll*
//! fires the timers that are due, and a group that it cannot compare within its slice flushes
//! later.
//!
//! The budget affects only when a group flushes, and the journal records that. The caller may
//! therefore supply a real clock without breaking determinism. Without one, work is counted in
//! regex automaton steps.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The length of a slice, with a clock.
const SLICE_DURATION: Duration = Duration::from_millis(10);
/// The length of a slice without a clock. A step takes up to 20ns.
const SLICE_STEPS: u64 = 500_000;
const STEPS_PER_CLOCK_CHECK: u64 = 20_000;
/// Comparisons of up to this many steps may exceed the slice, up to `CHEAP_STEPS_PER_SLICE` in
/// total, so that they do not wait behind expensive ones.
const CHEAP_STEPS: u64 = 1000;
const CHEAP_STEPS_PER_SLICE: u64 = 50_000;

type Clock = dyn Fn() -> Duration + Send + Sync;

/// Hands out slices of work.
#[derive(Clone)]
pub struct WorkBudget {
    clock: Option<Arc<Clock>>,
    steps: u64,
    /// Until this time, polls get only the allowance for cheap comparisons.
    paused_until: Duration,
}

impl Default for WorkBudget {
    fn default() -> Self {
        Self { clock: None, steps: SLICE_STEPS, paused_until: Duration::ZERO }
    }
}

/// The work that may be done now.
pub(crate) struct WorkSlice {
    clock: Option<(Arc<Clock>, Duration)>,
    /// The steps left until the slice ends or the clock is checked.
    left: u64,
    /// The steps left for cheap comparisons.
    cheap_left: u64,
    /// The work done so far.
    pub(super) comparisons: u64,
    pub(crate) steps: u64,
}

impl WorkBudget {
    /// `clock` returns the time since any fixed instant.
    pub fn timed(clock: impl Fn() -> Duration + Send + Sync + 'static) -> Self {
        Self {
            clock: Some(Arc::new(clock)),
            steps: STEPS_PER_CLOCK_CHECK,
            paused_until: Duration::ZERO,
        }
    }

    /// A budget with slices of this many steps.
    #[cfg(test)]
    pub(in crate::engine) fn counted(steps: u64) -> Self {
        Self { clock: None, steps, paused_until: Duration::ZERO }
    }

    /// A slice for background work.
    pub(in crate::engine) fn next(&self) -> WorkSlice {
        let clock = self.clock.as_ref().map(|clock| (Arc::clone(clock), clock() + SLICE_DURATION));
        WorkSlice {
            clock,
            left: self.steps,
            cheap_left: CHEAP_STEPS_PER_SLICE,
            comparisons: 0,
            steps: 0,
        }
    }

    /// A slice for a poll, which blocks other inputs. It allows only cheap comparisons until those
    /// inputs have had as much time as the previous slice took.
    pub(in crate::engine) fn next_poll_slice(&self) -> WorkSlice {
        let slice = self.next();
        match &slice.clock {
            Some((clock, _)) if clock() < self.paused_until => {
                WorkSlice { clock: None, left: 0, ..slice }
            }
            _ => slice,
        }
    }

    /// Starts the pause after a poll's slice. Cheap work during a pause does not extend it.
    pub(in crate::engine) fn end_poll_slice(&mut self, slice: &WorkSlice) {
        if let Some((clock, until)) = &slice.clock
            && slice.steps > 0
        {
            let now = clock();
            self.paused_until = now + (now + SLICE_DURATION).saturating_sub(*until);
        }
    }
}

impl WorkSlice {
    pub(super) fn unlimited() -> Self {
        Self { clock: None, left: u64::MAX, cheap_left: 0, comparisons: 0, steps: 0 }
    }

    /// Returns true if a comparison of up to `steps` may start.
    pub(super) fn allows(&mut self, steps: u64) -> bool {
        if !self.is_exhausted() {
            return true;
        }
        let is_cheap = steps <= CHEAP_STEPS.min(self.cheap_left);
        self.cheap_left -= if is_cheap { steps } else { 0 };
        is_cheap
    }

    pub(super) fn spend(&mut self, steps: u64) {
        self.left = self.left.saturating_sub(steps);
        self.steps += steps;
    }

    pub(super) fn is_exhausted(&mut self) -> bool {
        if self.left == 0
            && let Some((clock, until)) = &self.clock
            && clock() < *until
        {
            self.left = STEPS_PER_CLOCK_CHECK;
        }
        self.left == 0
    }
}

impl fmt::Debug for WorkBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WorkBudget")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    #[test]
    fn a_slice_is_followed_by_an_equally_long_pause() {
        let now = Arc::new(AtomicU64::new(3_600_000));
        let clock = Arc::clone(&now);
        let mut budget =
            WorkBudget::timed(move || Duration::from_millis(clock.load(Ordering::Relaxed)));
        let mut slice = budget.next_poll_slice();
        assert!(slice.allows(CHEAP_STEPS + 1));
        slice.spend(CHEAP_STEPS + 1);
        now.fetch_add(8, Ordering::Relaxed);
        budget.end_poll_slice(&slice);
        for _ in 0..7 {
            now.fetch_add(1, Ordering::Relaxed);
            let mut slice = budget.next_poll_slice();
            assert!(!slice.allows(CHEAP_STEPS + 1) && slice.allows(CHEAP_STEPS));
            slice.spend(CHEAP_STEPS);
            budget.end_poll_slice(&slice);
        }
        now.fetch_add(1, Ordering::Relaxed);
        assert!(budget.next_poll_slice().allows(CHEAP_STEPS + 1));
    }
}
