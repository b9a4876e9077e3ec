//! How much the engine does at a time of what may take long: comparing silences with alerts.
//!
//! No answer depends on it, only when a group is flushed, and of that the journal has a record. So whoever runs the engine
//! may bring a clock. Without one the work is counted, in steps of an automaton.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// What is done at a time.
const TIME: Duration = Duration::from_millis(10);
/// The same, counted: 20 nanoseconds a step, if no step can be left out.
const STEPS: u64 = 500_000;
/// After so many steps the clock is looked at again.
const LOOK: u64 = 20_000;
/// What takes so few steps does not wait behind what takes many, as long as there is not more of it than this.
const SMALL: u64 = 1000;
const ALL_SMALL: u64 = 50_000;

type Clock = dyn Fn() -> Duration + Send + Sync;

/// Gives shares out.
#[derive(Clone)]
pub struct Shares {
    clock: Option<Arc<Clock>>,
    steps: u64,
    /// Until when the others have their turn.
    rests_until: Duration,
}

impl Default for Shares {
    fn default() -> Self {
        Self { clock: None, steps: STEPS, rests_until: Duration::ZERO }
    }
}

/// What may be done now.
pub(super) struct Share {
    clock: Option<(Arc<Clock>, Duration)>,
    /// How many steps there may be before it is asked whether there is time for more.
    left: u64,
    /// How much is left for what is small.
    small: u64,
    /// How much was done, in comparisons and in steps.
    pub(super) comparisons: u64,
    pub(super) steps: u64,
}

impl Shares {
    /// `clock` says how long it is since some moment.
    pub fn timed(clock: impl Fn() -> Duration + Send + Sync + 'static) -> Self {
        Self { clock: Some(Arc::new(clock)), steps: LOOK, rests_until: Duration::ZERO }
    }

    /// Shares of so many steps.
    #[cfg(test)]
    pub(super) fn counted(steps: u64) -> Self {
        Self { clock: None, steps, rests_until: Duration::ZERO }
    }

    /// What may be done while nobody waits.
    pub(super) fn next(&self) -> Share {
        let clock = self.clock.as_ref().map(|clock| (Arc::clone(clock), clock() + TIME));
        Share { clock, left: self.steps, small: ALL_SMALL, comparisons: 0, steps: 0 }
    }

    /// What may be done while others wait: only what is small, before they have had as much time as the last turn took.
    pub(super) fn next_turn(&self) -> Share {
        let share = self.next();
        match &share.clock {
            Some((clock, _)) if clock() < self.rests_until => {
                Share { clock: None, left: 0, ..share }
            }
            _ => share,
        }
    }

    /// A turn is over. What was small and done in a rest does not lengthen that.
    pub(super) fn turn_ended(&mut self, share: &Share) {
        if let Some((clock, until)) = &share.clock
            && share.steps > 0
        {
            let now = clock();
            self.rests_until = now + (now + TIME).saturating_sub(*until);
        }
    }
}

impl Share {
    pub(super) fn unlimited() -> Self {
        Self { clock: None, left: u64::MAX, small: 0, comparisons: 0, steps: 0 }
    }

    /// Whether there is room for something that takes so many steps at most.
    pub(super) fn allows(&mut self, steps: u64) -> bool {
        if !self.is_used_up() {
            return true;
        }
        let is_small = steps <= SMALL.min(self.small);
        self.small -= if is_small { steps } else { 0 };
        is_small
    }

    pub(super) fn spend(&mut self, steps: u64) {
        self.left = self.left.saturating_sub(steps);
        self.steps += steps;
    }

    pub(super) fn is_used_up(&mut self) -> bool {
        if self.left == 0
            && let Some((clock, until)) = &self.clock
            && clock() < *until
        {
            self.left = LOOK;
        }
        self.left == 0
    }
}

impl fmt::Debug for Shares {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Shares")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    #[test]
    fn others_have_as_much_time_as_a_turn_took() {
        let now = Arc::new(AtomicU64::new(3_600_000));
        let clock = Arc::clone(&now);
        let mut shares =
            Shares::timed(move || Duration::from_millis(clock.load(Ordering::Relaxed)));
        let mut share = shares.next_turn();
        assert!(share.allows(SMALL + 1));
        share.spend(SMALL + 1);
        now.fetch_add(8, Ordering::Relaxed);
        shares.turn_ended(&share);
        for _ in 0..7 {
            now.fetch_add(1, Ordering::Relaxed);
            let mut share = shares.next_turn();
            assert!(!share.allows(SMALL + 1) && share.allows(SMALL));
            share.spend(SMALL);
            shares.turn_ended(&share);
        }
        now.fetch_add(1, Ordering::Relaxed);
        assert!(shares.next_turn().allows(SMALL + 1));
    }
}
