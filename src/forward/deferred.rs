//! Alerts that wait beside an Alertmanager's queue, so that new pushes go first. Pure: time is an
//! argument.
//!
//! These are the alerts of timed-out requests (`unanswered.rs`), and the resolves that are held for an
//! unidentified process (`identity.rs`). Like all queued alerts, they are also pending in the store.

use super::queue::Queue;
use crate::model::{AlertId, Timestamp};

#[derive(Debug)]
pub(super) struct Deferred {
    pub(super) queue: Queue,
    /// Whether any alert was deferred since the last release. One that did not fit is only in the store.
    is_active: bool,
}

impl Deferred {
    pub(super) fn new(capacity: usize) -> Self {
        Self { queue: Queue::new(capacity), is_active: false }
    }

    /// Adds alerts that were queued at `since`.
    pub(super) fn add(&mut self, ids: &[AlertId], since: Timestamp) {
        self.is_active |= !ids.is_empty();
        self.queue.push(ids, since);
        self.queue.set_behind(false);
    }

    pub(super) fn is_full(&self) -> bool {
        self.queue.len() >= self.queue.capacity()
    }

    /// Moves all alerts to `queue`. Returns true if the store must be asked for the backlog.
    pub(super) fn release(&mut self, queue: &mut Queue) -> bool {
        queue.take_from(&mut self.queue, usize::MAX);
        std::mem::take(&mut self.is_active)
    }
}
