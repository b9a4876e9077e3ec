//! When groups are due: their ticks, the ends of waits and back-offs, and deadlines.

use super::flush::{Flush, Phase, RunState};
use super::group::GroupSlot;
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

/// The timers of a flush at work.
pub(super) fn flush_timers(
    serial: u64,
    slot: GroupSlot,
    flush: &Flush,
) -> impl Iterator<Item = Timer> {
    let timer = move |at, kind| Timer { at, serial, kind, slot };
    let waited = match flush.phase {
        Phase::Settled(at) => Some(timer(at, TimerKind::Settled)),
        Phase::Waiting(until) => Some(timer(until, TimerKind::Waited)),
        _ => None,
    };
    let retries = (0_u8..).zip(&flush.runs).filter_map(move |(run_index, run)| match run.state {
        RunState::BackOff(at) => Some(timer(at, TimerKind::Retry(run_index))),
        _ => None,
    });
    std::iter::once(timer(flush.batch.deadline, TimerKind::Deadline)).chain(waited).chain(retries)
}
