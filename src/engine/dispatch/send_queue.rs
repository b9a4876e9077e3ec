//! The send queue: runs that exceed the limit on concurrent requests wait here until a request
//! ends.
//!
//! A run is queued for at most the flush timeout. The group then flushes again and keeps its
//! position. Its other integrations are thus kept up to date, and what is finally sent is no older
//! than a retry would be.

use std::collections::{BTreeMap, BTreeSet};

use super::flush::{Flush, RunState};
use super::group::GroupSlot;
use crate::model::{IntegrationId, Timestamp};

/// The queued runs of each integration. Like the timers, this is derived from the flushes.
#[derive(Debug, Default)]
pub(crate) struct SendQueue(BTreeMap<IntegrationId, BTreeSet<QueuedRun>>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct QueuedRun {
    since: Timestamp,
    serial: u64,
    pub(crate) slot: GroupSlot,
    /// The run's index in its flush.
    pub(super) run_index: u8,
}

impl SendQueue {
    pub(crate) fn first(&self, is_eligible: impl Fn(&IntegrationId) -> bool) -> Option<QueuedRun> {
        let queues = self.0.iter().filter(|(integration, _)| is_eligible(integration));
        queues.filter_map(|(_, queue)| queue.first()).min().copied()
    }

    pub(crate) fn add(&mut self, serial: u64, slot: GroupSlot, flush: &Flush) {
        for (integration, queued) in queued_runs(serial, slot, flush) {
            self.0.entry(integration.clone()).or_default().insert(queued);
        }
    }

    pub(crate) fn remove(&mut self, serial: u64, slot: GroupSlot, flush: &Flush) {
        for (integration, queued) in queued_runs(serial, slot, flush) {
            if self
                .0
                .get_mut(integration)
                .is_some_and(|queue| queue.remove(&queued) && queue.is_empty())
            {
                self.0.remove(integration);
            }
        }
    }
}

fn queued_runs(
    serial: u64,
    slot: GroupSlot,
    flush: &Flush,
) -> impl Iterator<Item = (&IntegrationId, QueuedRun)> {
    (0_u8..).zip(&flush.runs).filter_map(move |(run_index, run)| match run.state {
        RunState::Queued(since) => {
            Some((&run.integration, QueuedRun { since, serial, slot, run_index }))
        }
        _ => None,
    })
}
