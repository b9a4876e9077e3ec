//! The engine's clock: the time that every event is stamped with, and how a clock that is set is noticed.

use std::ops::Range;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;

use crate::engine::DeliveryEvent;
use crate::model::Timestamp;

/// The wall clock's time.
#[must_use]
#[expect(
    clippy::disallowed_methods,
    reason = "this is the clock that everybody else is handed times from"
)]
pub fn now() -> Timestamp {
    match SystemTime::now().duration_since(UNIX_EPOCH) {
        Ok(since) => Timestamp::UNIX_EPOCH + since,
        Err(before) => Timestamp::UNIX_EPOCH - before.duration(),
    }
}

/// The wall clock's time, as files carry it.
#[must_use]
#[expect(
    clippy::disallowed_methods,
    reason = "this is the clock that everybody else is handed times from"
)]
pub fn system_now() -> SystemTime {
    SystemTime::now()
}

/// A step back larger than this, against the time that passed, means that the clock was set.
const STEP: Duration = Duration::from_secs(1);
/// The clock is read each second. If it is further ahead than this since the last time, we were not there: the process
/// was stopped, the machine slept, or the clock was set.
const GAP: Duration = Duration::from_secs(11);
/// What is read so soon after a gap may have waited in a socket.
const STALE: Duration = Duration::from_secs(1);

/// The wall clock as the engine is handed it: it never goes back by itself, and when it was set or we were not there,
/// the engine learns that first.
#[derive(Debug)]
pub(super) struct SteppedClock {
    wall: Timestamp,
    at: Instant,
    /// Until when what is read may be from before a gap.
    stale_until: Option<Instant>,
}

impl SteppedClock {
    pub(super) fn new() -> Self {
        Self { wall: now(), at: Instant::now(), stale_until: None }
    }

    /// The time at a start. A clock that is behind `known`, a time that was read before, has been set back.
    pub(super) fn start(
        &mut self,
        known: Timestamp,
        on_step: &mut dyn FnMut(Timestamp, DeliveryEvent),
    ) -> Timestamp {
        *self = Self::new();
        if known > self.wall + STEP {
            on_step(self.wall, DeliveryEvent::ClockSetBack(known.since(self.wall)));
        }
        self.wall
    }

    /// The time; `on_step` learns before of a clock that was set back, and of a gap.
    pub(super) fn now(&mut self, on_step: &mut dyn FnMut(Timestamp, DeliveryEvent)) -> Timestamp {
        // The process may stand still between any two readings, which must not look like a clock that was set back.
        let (before, wall, after) = (Instant::now(), now(), Instant::now());
        self.read(wall, before..after, on_step)
    }

    /// The time that was given last.
    pub(super) fn last(&self) -> Timestamp {
        self.wall
    }

    /// Whether what is read now may have waited in a socket while we were not there.
    pub(super) fn is_stale(&self) -> bool {
        self.stale_until.is_some_and(|until| self.at < until)
    }

    fn read(
        &mut self,
        wall: Timestamp,
        at: Range<Instant>,
        on_step: &mut dyn FnMut(Timestamp, DeliveryEvent),
    ) -> Timestamp {
        let expected = self.wall + at.start.saturating_duration_since(self.at);
        let last = self.wall;
        self.at = at.end;
        if wall > last + GAP {
            self.wall = wall;
            self.stale_until = Some(at.end + STALE);
            on_step(wall, DeliveryEvent::Gap(wall.since(last)));
        } else if expected > wall + STEP {
            self.wall = wall;
            on_step(wall, DeliveryEvent::ClockSetBack(expected.since(wall)));
        } else {
            // A little back is a clock that is being slewed: it stands still meanwhile.
            self.wall = last.max(wall);
        }
        self.wall
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_engine_learns_of_gaps_and_of_a_clock_that_was_set_back() {
        let began = Instant::now();
        let mut clock =
            SteppedClock { wall: Timestamp::from_unix(1000, 0), at: began, stale_until: None };
        let mut steps = Vec::new();
        let mut read = |wall: i64, after: u64| {
            let at = began + Duration::from_secs(after);
            let time = clock.read(Timestamp::from_unix(wall, 0), at..at, &mut |now, step| {
                steps.push((now.unix_seconds(), step));
            });
            (time.unix_seconds(), clock.is_stale())
        };
        // The wall clock and the seconds that passed: at 1030 after a process that was stopped, at 4613 after a clock
        // that was set, or a machine that slept.
        let read =
            [(1010, 10), (1012, 13), (1030, 31), (1032, 33), (4613, 34), (4612, 34), (1015, 36)]
                .map(|(wall, after)| read(wall, after));
        let times = [1010, 1012, 1030, 1032, 4613, 4613, 1015];
        assert_eq!(
            read,
            [0, 1, 2, 3, 4, 5, 6].map(|place| (times[place], [2, 4, 5].contains(&place)))
        );
        let gap = |seconds| DeliveryEvent::Gap(Duration::from_secs(seconds));
        let back = DeliveryEvent::ClockSetBack(Duration::from_secs(3600));
        assert_eq!(steps, [(1030, gap(18)), (4613, gap(3581)), (1015, back)]);
    }
}
