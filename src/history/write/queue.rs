//! The in-memory queue between the engine's task and the writer thread.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::history::event::HistoryEvent;
use crate::model::Timestamp;

/// The queue fills up only while the file cannot be written. Further events are dropped.
const MAX_QUEUED_BYTES: usize = 64 << 20;
/// The writer counts as late once an event has waited this long.
const LATE_THRESHOLD: Duration = Duration::from_secs(2);
/// Events are collected for this long, or until there are this many, and written in one
/// transaction.
const BATCH_DELAY: Duration = Duration::from_millis(500);
const BATCH_SIZE: usize = 2_000;
/// How long a reader waits for the writer to recreate a deleted file.
const RECREATE_TIMEOUT: Duration = Duration::from_secs(2);

/// The status of the writer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Health {
    /// How many events were dropped because the queue or the volume was full.
    pub dropped: u64,
    /// Why the last write failed, or `None` if it succeeded.
    pub error: Option<String>,
}

#[derive(Debug, Default)]
pub(crate) struct Queue {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// The batches as they were recorded, to avoid copying.
    waiting: Vec<Vec<HistoryEvent>>,
    /// The number of waiting events. `bytes` is their size, and `since` is when the first was
    /// queued.
    count: usize,
    bytes: usize,
    since: Option<Instant>,
    /// When the oldest event that the writer is currently writing was queued.
    taken: Option<Instant>,
    /// Events dropped since the writer last took a batch. `health` has the total.
    dropped: u64,
    health: Health,
    is_stopping: bool,
    /// Set by a reader that waits for the queued events.
    is_flush_wanted: bool,
    /// How many batches the writer has taken, and how many of them it has written.
    batches_taken: u64,
    batches_written: u64,
    /// Set by a reader that found the file missing, to make the writer recreate it.
    is_file_missing: bool,
    has_stopped: bool,
}

impl Queue {
    /// Adds events, and drops those that do not fit.
    pub(crate) fn push(&self, mut events: Vec<HistoryEvent>) {
        let mut state = self.lock();
        let before = state.count;
        let is_late = state.since.is_some_and(|since| since.elapsed() > LATE_THRESHOLD);
        let mut fitting = 0;
        while fitting < events.len() && state.bytes < MAX_QUEUED_BYTES {
            state.bytes += events[fitting].bytes(is_late);
            fitting += 1;
        }
        let dropped = events.len().saturating_sub(fitting) as u64;
        events.truncate(fitting);
        state.dropped += dropped;
        state.health.dropped += dropped;
        state.count += events.len();
        if !events.is_empty() {
            state.since.get_or_insert_with(Instant::now);
            state.waiting.push(events);
        }
        if [1, BATCH_SIZE].iter().any(|count| before < *count && *count <= state.count) {
            self.changed.notify_all();
        }
    }

    /// Counts an event that the writer has dropped.
    pub(crate) fn count_dropped(&self) {
        self.lock().health.dropped += 1;
    }

    pub(crate) fn health(&self) -> Health {
        self.lock().health.clone()
    }

    /// Returns why the writer is late, or `None` if it is not.
    pub(crate) fn delay(&self) -> Option<String> {
        let state = self.lock();
        let is_late =
            state.taken.or(state.since).is_some_and(|since| since.elapsed() > LATE_THRESHOLD);
        state
            .health
            .error
            .clone()
            .or_else(|| is_late.then(|| "the history writer is lagging".to_owned()))
    }

    /// Waits until the queued events are written. Returns early once [`Self::delay`] reports that
    /// the writer is late.
    pub(crate) fn flush(&self) {
        let mut state = self.lock();
        let Some(oldest) = state.taken.or(state.since) else { return };
        let wanted = state.batches_taken + u64::from(state.count > 0);
        state.is_flush_wanted = state.count > 0;
        self.changed.notify_all();
        while state.batches_written < wanted && state.health.error.is_none() && !state.has_stopped {
            let waiting_since = state.taken.or(state.since).unwrap_or(oldest);
            let Some(left) = LATE_THRESHOLD.checked_sub(waiting_since.elapsed()) else { return };
            state =
                self.changed.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    pub(crate) fn stop_within(&self, timeout: Duration) {
        let mut state = self.lock();
        state.is_stopping = true;
        self.changed.notify_all();
        if !self.wait_while(state, timeout, |state| !state.has_stopped).has_stopped {
            tracing::warn!(
                component = "history",
                "The history was not closed in time; a backup must include the -wal file"
            );
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wait_while<'a>(
        &self,
        state: MutexGuard<'a, State>,
        timeout: Duration,
        condition: impl FnMut(&mut State) -> bool,
    ) -> MutexGuard<'a, State> {
        let waited = self.changed.wait_timeout_while(state, timeout, condition);
        waited.unwrap_or_else(PoisonError::into_inner).0
    }

    /// Waits up to `timeout` for events, and returns a batch with the number of dropped events.
    /// Returns `None` at shutdown, once the queue is empty.
    pub(crate) fn next_batch(&self, timeout: Duration) -> Option<(Vec<Vec<HistoryEvent>>, u64)> {
        let mut state = self.lock();
        if state.count == 0 && !state.is_stopping && !state.is_file_missing {
            state =
                self.changed.wait_timeout(state, timeout).unwrap_or_else(PoisonError::into_inner).0;
        }
        state = self.wait_while(state, BATCH_DELAY, |state| {
            (1..BATCH_SIZE).contains(&state.count)
                && !state.is_flush_wanted
                && !state.is_stopping
                && !state.is_file_missing
        });
        if state.count == 0 && state.is_stopping {
            return None;
        }
        state.taken = state.since;
        state.batches_taken += 1;
        state.is_flush_wanted = false;
        state.is_file_missing = false;
        (state.count, state.bytes, state.since) = (0, 0, None);
        Some((std::mem::take(&mut state.waiting), std::mem::take(&mut state.dropped)))
    }

    /// Returns the time of the oldest queued event.
    pub(crate) fn first_waiting(&self) -> Option<Timestamp> {
        self.lock().waiting.iter().flatten().next().map(|event| event.at)
    }

    /// Sleeps for `length` or until shutdown. Returns true at shutdown.
    pub(crate) fn pause(&self, length: Duration) -> bool {
        self.wait_while(self.lock(), length, |state| !state.is_stopping).is_stopping
    }

    /// Asks the writer to recreate or migrate the file, and waits for it.
    pub(crate) fn request_recreate(&self) {
        let mut state = self.lock();
        state.is_file_missing = true;
        self.changed.notify_all();
        // A write that is under way has checked the file already, so only the next one counts.
        let wanted = state.batches_taken + 1;
        let is_pending = |state: &mut State| {
            state.batches_written < wanted && state.health.error.is_none() && !state.has_stopped
        };
        drop(self.wait_while(state, RECREATE_TIMEOUT, is_pending));
    }

    /// Records the result of a write. Returns true if writing started to fail or recovered.
    pub(crate) fn set_error(&self, error: Option<String>) -> bool {
        let mut state = self.lock();
        if error.is_none() {
            state.taken = None;
            state.batches_written = state.batches_taken;
        }
        self.changed.notify_all();
        std::mem::replace(&mut state.health.error, error.clone()).is_some() != error.is_some()
    }

    pub(crate) fn set_stopped(&self) {
        self.lock().has_stopped = true;
        self.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_an_earlier_write_does_not_cancel_a_request_to_recreate() {
        let queue = Queue::default();
        queue.next_batch(Duration::ZERO);
        std::thread::scope(|scope| {
            scope.spawn(|| queue.request_recreate());
            while !queue.lock().is_file_missing {
                std::thread::yield_now();
            }
            queue.set_error(None);
            assert!(queue.lock().is_file_missing);
            queue.next_batch(Duration::ZERO);
            queue.set_error(None);
        });
    }
}
