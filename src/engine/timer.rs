//! When groups are due: their ticks, the ends of waits and back-offs, and deadlines.

use std::time::Duration;

use super::dispatch::{Dispatcher, GroupSlot};
use super::flush::{Flush, Phase};
use super::run::RunState;
use crate::model::Timestamp;

/// Something that is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Timer {
    pub(crate) at: Timestamp,
    pub(crate) serial: u64,
    pub(crate) kind: TimerKind,
    pub(crate) slot: GroupSlot,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TimerKind {
    /// The flush of a group is out of time.
    Deadline,
    /// The cluster has settled, for a flush that waited for that.
    Settled,
    /// The peers before us have had their time.
    Waited,
    /// An integration, by its place in the flush, may try again.
    Retry(u8),
    Tick,
}

impl Dispatcher {
    /// Sets the time of a group's next tick, or none.
    pub(crate) fn schedule(&mut self, slot: GroupSlot, at: Option<Timestamp>) {
        let Some(group) = self.groups.get_mut(slot as usize).and_then(Option::as_deref_mut) else {
            return;
        };
        let serial = group.serial;
        let timer = |at| Timer { at, serial, kind: TimerKind::Tick, slot };
        if let Some(old) = group.next_flush {
            self.timers.remove(&timer(old));
        }
        group.next_flush = at;
        if let Some(at) = at {
            self.timers.insert(timer(at));
        }
    }

    /// Puts a flush at work into its group and sets the timers that it needs.
    pub(crate) fn put_flush(&mut self, slot: GroupSlot, flush: Box<Flush>) {
        let Some(group) = self.groups.get_mut(slot as usize).and_then(Option::as_deref_mut) else {
            return;
        };
        self.timers.extend(flush_timers(group.serial, slot, &flush));
        self.turns.add(group.serial, slot, &flush);
        group.flush = Some(flush);
    }

    /// Takes the flush at work out of its group, with its timers.
    pub(crate) fn take_flush(&mut self, slot: GroupSlot) -> Option<Box<Flush>> {
        let group = self.groups.get_mut(slot as usize).and_then(Option::as_deref_mut)?;
        let flush = group.flush.take()?;
        for timer in flush_timers(group.serial, slot, &flush) {
            self.timers.remove(&timer);
        }
        self.turns.remove(group.serial, slot, &flush);
        Some(flush)
    }

    /// Changes a flush at work, and its timers with it.
    pub(crate) fn change_flush(&mut self, slot: GroupSlot, change: impl FnOnce(&mut Flush)) {
        if let Some(mut flush) = self.take_flush(slot) {
            change(&mut flush);
            self.put_flush(slot, flush);
        }
    }

    /// The cluster has settled: flushes that waited for that go on.
    pub(crate) fn settled(&mut self, now: Timestamp) {
        for slot in self.slots() {
            self.change_flush(slot, |flush| {
                if flush.phase == Phase::Settling {
                    flush.phase = Phase::Settled(now);
                }
            });
        }
    }

    /// What is due next.
    pub(crate) fn first_timer(&self) -> Option<Timer> {
        self.timers.first().copied()
    }

    /// Moves everything that waits back with the clock.
    pub(crate) fn set_clock_back(&mut self, now: Timestamp, by: Duration) {
        for group in self.groups.iter_mut().flatten() {
            group
                .members
                .iter_mut()
                .for_each(|member| member.alert = member.alert.set_back(now, by));
            group.unconfirmed_at = (group.unconfirmed_at - by).max(Timestamp::ZERO);
            group.queued_since = group.queued_since.map(|since| since - by);
        }
        for slot in self.slots() {
            let next = self.group(slot).and_then(|group| group.next_flush);
            self.schedule(slot, next.map(|at| at - by));
            self.change_flush(slot, |flush| {
                let content = &mut flush.content;
                (content.at, content.deadline) = (content.at - by, content.deadline - by);
                content
                    .alerts
                    .iter_mut()
                    .for_each(|alert| alert.alert = alert.alert.set_back(now, by));
                if let Phase::Waiting(until) | Phase::Settled(until) = &mut flush.phase {
                    *until = *until - by;
                }
                for run in &mut flush.runs {
                    run.started = run.started - by;
                    if let RunState::BackOff(at) | RunState::Queued(at) = &mut run.state {
                        *at = *at - by;
                    }
                }
            });
        }
    }
}

/// The timers of a flush at work.
fn flush_timers(serial: u64, slot: GroupSlot, flush: &Flush) -> impl Iterator<Item = Timer> {
    let timer = move |at, kind| Timer { at, serial, kind, slot };
    let waited = match flush.phase {
        Phase::Settled(at) => Some(timer(at, TimerKind::Settled)),
        Phase::Waiting(until) => Some(timer(until, TimerKind::Waited)),
        _ => None,
    };
    let retries = (0_u8..).zip(&flush.runs).filter_map(move |(place, run)| match run.state {
        RunState::BackOff(at) => Some(timer(at, TimerKind::Retry(place))),
        _ => None,
    });
    std::iter::once(timer(flush.content.deadline, TimerKind::Deadline)).chain(waited).chain(retries)
}
