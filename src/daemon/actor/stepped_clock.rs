//! Detects clock gaps and backward steps for the engine.

use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use tokio::time::Instant;

use crate::daemon::clock::now;
use crate::engine::DeliveryInput;
use crate::model::Timestamp;

/// If the wall clock falls behind the monotonic clock by more than this, it was set back.
const MIN_STEP_BACK: Duration = Duration::from_secs(1);
/// The clock is read every second. A longer jump is a gap: the process was stopped, the machine
/// slept, or the clock was set forward.
const MIN_GAP: Duration = Duration::from_secs(11);
/// The engine's own work counts as a gap only if one step takes this long. By then, alerts may have
/// timed out whose resends are still unread, and they must not resolve.
const MAX_STEP: Duration = Duration::from_mins(2);
const PULSE_INTERVAL: Duration = Duration::from_secs(1);
/// Requests read this soon after a gap may have waited in a socket during it.
const STALE_WINDOW: Duration = Duration::from_secs(1);
/// During the stale window, the clock is read this often. Only this much of the time between two
/// readings counts, because a process that stalls again has not read its sockets either.
pub(crate) const STALE_TICK: Duration = Duration::from_millis(100);

/// The wall clock as the engine sees it. It is monotonic except for steps (a gap, or a clock set
/// back), and it reports each step before it returns the new time.
#[derive(Debug)]
pub(crate) struct SteppedClock {
    wall: Timestamp,
    at: Instant,
    /// For this much more running time, requests may date from before a gap.
    stale_for: Duration,
    /// True if the engine has waited for an input since the last reading.
    was_idle: bool,
    pulse: Arc<Mutex<Pulse>>,
}

/// The readings of a thread that only watches the clock. It keeps running while the engine is busy,
/// but not while the process is paused.
#[derive(Debug, Default)]
struct Pulse {
    last: Timestamp,
    /// When its latest gap ended.
    resumed_at: Timestamp,
}

impl Pulse {
    fn lock(pulse: &Mutex<Self>) -> MutexGuard<'_, Self> {
        pulse.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn beat(&mut self, wall: Timestamp) {
        if wall > std::mem::replace(&mut self.last, wall) + MIN_GAP {
            self.resumed_at = wall;
        }
    }

    /// After a pause, the engine may run before the thread does.
    fn has_gap(&self, period: Range<Timestamp>) -> bool {
        self.resumed_at > period.start || period.end > self.last + MIN_GAP
    }
}

impl SteppedClock {
    pub(crate) fn new() -> Self {
        let clock = Self::at(now(), Instant::now());
        let pulse = Arc::downgrade(&clock.pulse);
        // If the thread cannot start, every long step counts as a gap.
        drop(thread::Builder::new().name("pulse".to_owned()).spawn(move || {
            while let Some(pulse) = pulse.upgrade() {
                Pulse::lock(&pulse).beat(now());
                thread::sleep(PULSE_INTERVAL);
            }
        }));
        clock
    }

    fn at(wall: Timestamp, at: Instant) -> Self {
        let pulse = Arc::new(Mutex::new(Pulse { last: wall, ..Pulse::default() }));
        Self { wall, at, stale_for: Duration::ZERO, was_idle: false, pulse }
    }

    /// Notes that the time until the next reading is not the engine's own work.
    pub(crate) fn set_idle(&mut self) {
        self.was_idle = true;
    }

    /// Returns the time at startup. Reports a step if the clock is behind `known`, the last time
    /// that the previous run saw.
    pub(crate) fn start(
        &mut self,
        known: Timestamp,
        on_step: &mut dyn FnMut(Timestamp, DeliveryInput),
    ) -> Timestamp {
        (self.wall, self.at) = (now(), Instant::now());
        if known > self.wall + MIN_STEP_BACK {
            on_step(self.wall, DeliveryInput::ClockSetBack(known.since(self.wall)));
        }
        self.wall
    }

    /// Returns the current time, after calling `on_step` if the clock has stepped.
    pub(crate) fn now(&mut self, on_step: &mut dyn FnMut(Timestamp, DeliveryInput)) -> Timestamp {
        // The process can be paused between two readings. Bracketing the wall clock keeps such a
        // pause from looking like a step back.
        let before = Instant::now();
        let wall = now();
        let after = Instant::now();
        self.read(wall, before..after, on_step)
    }

    /// The time returned last.
    pub(crate) fn last(&self) -> Timestamp {
        self.wall
    }

    /// Returns true if a request read now may have waited in a socket during a gap.
    pub(crate) fn is_stale(&self) -> bool {
        !self.stale_for.is_zero()
    }

    fn read(
        &mut self,
        wall: Timestamp,
        at: Range<Instant>,
        on_step: &mut dyn FnMut(Timestamp, DeliveryInput),
    ) -> Timestamp {
        let elapsed = at.start.saturating_duration_since(self.at);
        let expected = self.wall + elapsed;
        self.stale_for = self.stale_for.saturating_sub(elapsed.min(STALE_TICK));
        let last = self.wall;
        self.at = at.end;
        let may_be_work = !std::mem::take(&mut self.was_idle) && wall <= last + MAX_STEP;
        if wall > last + MIN_GAP && (!may_be_work || Pulse::lock(&self.pulse).has_gap(last..wall)) {
            self.wall = wall;
            self.stale_for = STALE_WINDOW;
            on_step(wall, DeliveryInput::Gap(wall.since(last)));
        } else if expected > wall + MIN_STEP_BACK {
            self.wall = wall;
            on_step(wall, DeliveryInput::ClockSetBack(expected.since(wall)));
        } else {
            // A small step back is NTP slewing. Hold the time until the clock catches up.
            self.wall = last.max(wall);
        }
        self.wall
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_and_backward_steps_are_reported() {
        let began = Instant::now();
        let mut clock = SteppedClock::at(Timestamp::from_unix(1000, 0), began);
        let mut steps = Vec::new();
        let mut read = |wall: i64, after: u64| {
            let at = began + Duration::from_secs(after);
            let time = clock.read(Timestamp::from_unix(wall, 0), at..at, &mut |now, step| {
                steps.push((now.unix_seconds(), step));
            });
            time.unix_seconds()
        };
        // Pairs of wall clock and elapsed seconds. 1030 follows a stopped process, 4613 a clock
        // that was set forward or a machine that slept.
        let read =
            [(1010, 10), (1012, 13), (1030, 31), (1032, 33), (4613, 34), (4612, 34), (1015, 36)]
                .map(|(wall, after)| read(wall, after));
        assert_eq!(read, [1010, 1012, 1030, 1032, 4613, 4613, 1015]);
        let gap = |seconds| DeliveryInput::Gap(Duration::from_secs(seconds));
        let back = DeliveryInput::ClockSetBack(Duration::from_secs(3600));
        assert_eq!(steps, [(1030, gap(18)), (4613, gap(3581)), (1015, back)]);
    }

    #[test]
    fn a_long_step_is_a_gap_only_if_the_whole_process_paused() {
        let is_gap = |seconds: u64, beats: &[u64], was_idle: bool| {
            let (began, wall) = (Instant::now(), Timestamp::from_unix(1000, 0));
            let mut clock = SteppedClock { was_idle, ..SteppedClock::at(wall, began) };
            for beat in beats {
                Pulse::lock(&clock.pulse).beat(wall + Duration::from_secs(*beat));
            }
            let after = Duration::from_secs(seconds);
            clock.read(wall + after, began + after..began + after, &mut |_, _| {});
            clock.is_stale()
        };
        let steady = Vec::from_iter(0..=200);
        assert!(!is_gap(30, &steady[..30], false));
        assert!(is_gap(30, &[1, 2], false), "paused, and the engine resumed first");
        assert!(is_gap(30, &[1, 2, 29], false), "paused, and the other thread resumed first");
        assert!(is_gap(30, &steady[..30], true), "something else held up the engine");
        assert!(is_gap(200, &steady, false), "leases may have run out");
    }

    #[test]
    fn requests_are_stale_until_the_process_has_run_for_a_second_after_a_gap() {
        let (began, wall) = (Instant::now(), Timestamp::from_unix(1000, 0));
        let mut clock = SteppedClock::at(wall, began);
        let mut is_stale_at = |millis: u64| {
            let after = Duration::from_millis(millis);
            clock.read(wall + after, began + after..began + after, &mut |_, _| {});
            clock.is_stale()
        };
        assert!(!is_stale_at(10_000));
        assert!(is_stale_at(30_000));
        assert!(is_stale_at(35_000), "a second stall does not end the window");
        let ticks: Vec<bool> = (1..=9).map(|tick| is_stale_at(35_000 + tick * 100)).collect();
        assert_eq!(ticks, [true, true, true, true, true, true, true, true, false]);
    }
}
