//! The timers of a group: its tick, its escalation check, and the waits and deadline of its flush.
//!
//! The *tick* is the time at which the group is due to flush. The timers are computed from the
//! group's state, so that the dispatcher can add them to its sorted queue and later remove exactly
//! the same ones.

use super::flush::{Flush, Phase, RunState};
use super::group::{AggregationGroup, GroupSlot};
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
    /// An alert may be due for escalation.
    Escalation,
}

/// The timers of a group, apart from those of its flush.
pub(super) fn group_timers(
    slot: GroupSlot,
    group: &AggregationGroup,
) -> impl Iterator<Item = Timer> {
    let timers =
        [(group.next_flush, TimerKind::Tick), (group.escalation_check(), TimerKind::Escalation)];
    timers
        .into_iter()
        .filter_map(move |(at, kind)| Some(Timer { at: at?, serial: group.serial, kind, slot }))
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
