//! The timers of a group: its tick, and the waits and deadline of its flush.

use super::flush::{Flush, Phase, RunState};
use super::group::GroupSlot;
use crate::model::Timestamp;

/// Ordered by time, then by the group's age, then by kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Timer {
    pub(crate) at: Timestamp,
    pub(crate) serial: u64,
    pub(crate) kind: TimerKind,
    pub(crate) slot: GroupSlot,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TimerKind {
    /// The flush times out.
    Deadline,
    /// The cluster has settled, so a held flush continues.
    Settled,
    /// The wait for peers ends.
    Waited,
    /// The backoff of the run with this index ends.
    Retry(u8),
    Tick,
}

/// The timers that a running flush needs.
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
