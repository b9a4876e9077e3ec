//! The state and signals shared by the journal's handle, writer and watchdog.
//!
//! There is one mutex. It is held briefly, and never across a file operation or an `await`.

use std::io;
use std::mem;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use tokio::sync::watch;

use super::files::Files;
use super::snapshot::WriteSnapshot;
use super::state::{InitialState, Instant, Phase, Record, SnapshotRequest, State, Task};
use super::{Options, Stats, Status};

pub(super) struct Shared {
    pub(super) files: Arc<dyn Files>,
    pub(super) options: Options,
    state: Mutex<State>,
    /// Wakes the writer.
    work: Condvar,
    /// Wakes the watchdog when a record is queued.
    watchdog: Condvar,
    pub(super) progress: watch::Sender<Progress>,
    pub(super) status: watch::Sender<Status>,
    pub(super) wanted: watch::Sender<bool>,
}

/// What callers of `Journal::durable` watch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Progress {
    /// All records up to this position are on disk.
    pub(super) synced: u64,
    pub(super) durable: bool,
    pub(super) closed: bool,
}

impl Shared {
    pub(super) fn new(start: &InitialState) -> Self {
        Self {
            files: Arc::clone(&start.files),
            options: start.options.clone(),
            state: Mutex::new(State::new(start)),
            work: Condvar::new(),
            watchdog: Condvar::new(),
            progress: watch::Sender::new(Progress {
                synced: start.last,
                durable: true,
                closed: false,
            }),
            status: watch::Sender::new(Status::Durable),
            wanted: watch::Sender::new(!start.damaged.is_empty() || start.missing > 0),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    // Called by the owner.

    /// Queues the records under one lock, so that they share a commit. Returns the last position.
    pub(super) fn append(&self, payloads: impl IntoIterator<Item = Vec<u8>>, urgent: bool) -> u64 {
        let (mut state, mut wake) = (self.lock(), false);
        for payload in payloads {
            wake |= self.enqueue(&mut state, payload, urgent);
        }

        let position = state.last;
        drop(state);
        if wake {
            self.work.notify_one();
        }
        position
    }

    /// Returns true if the writer must be woken.
    fn enqueue(&self, state: &mut State, payload: Vec<u8>, urgent: bool) -> bool {
        state.last += 1;
        state.stats.appended += 1;
        let position = state.last;

        let is_writable =
            matches!(state.phase, Phase::Writing | Phase::Repairing) && !state.closing;
        if !is_writable {
            state.stats.discarded += 1;
            return false;
        }

        let bytes = state.queued_bytes.saturating_add(payload.len());
        if bytes > self.options.buffer_bytes || payload.len() > super::frame::MAX_PAYLOAD_BYTES {
            state.stats.discarded += 1;
            let reason =
                format!("more than {} bytes are waiting to be written", self.options.buffer_bytes);
            self.mark_not_durable(state, reason);
            return false;
        }

        let first = state.queue.is_empty();
        let wake = mem::take(&mut state.writer_sleeps) || (urgent && !state.urgent);
        state.queue.push(Record { position, payload });
        state.queued_bytes = bytes;
        state.urgent |= urgent;
        if first {
            state.queued_since = Some(Instant::now());
            if mem::take(&mut state.watchdog_sleeps) {
                self.watchdog.notify_one();
            }
        }
        wake
    }

    /// The position of the last record.
    pub(super) fn last(&self) -> u64 {
        self.lock().last
    }

    /// Commits the queued records immediately, if any of them is at or before `position`.
    pub(super) fn commit_now(&self, position: u64) {
        let mut state = self.lock();
        let is_queued = state.queue.first().is_some_and(|first| first.position <= position);
        if is_queued && !mem::replace(&mut state.urgent, true) {
            self.work.notify_one();
        }
    }

    pub(super) fn request_snapshot(&self, write: WriteSnapshot, close: bool) -> u64 {
        let mut state = self.lock();
        let position = state.last;
        self.wanted.send_if_modified(mem::take);
        let accepted = match state.phase {
            Phase::Closed => false,
            Phase::Writing => close || !state.snapshot_running && state.request.is_none(),
            Phase::AwaitingSnapshot => true,
            // The snapshot is requested again once the disk works. On close, try regardless.
            Phase::Broken | Phase::Repairing => close,
        } && !state.closing;
        if accepted {
            if state.phase != Phase::Writing {
                state.phase = Phase::Repairing;
                state.repaired_at = position;
            }
            state.request = Some(SnapshotRequest { position, write });
        }
        state.closing |= close;
        drop(state);
        self.work.notify_one();
        position
    }

    pub(super) fn stop(&self) {
        self.lock().closing = true;
        self.work.notify_one();
    }

    pub(super) fn expire(&self, now: SystemTime) {
        self.lock().pending_work.expire = Some(now);
        self.work.notify_one();
    }

    pub(super) fn stats(&self) -> Stats {
        let state = self.lock();
        let queued = state.queue.len() as u64;
        Stats { queued, queued_bytes: state.queued_bytes as u64, ..state.stats.clone() }
    }

    // Called by the writer.

    /// Blocks until there is a task.
    pub(super) fn next_task(&self) -> Task {
        let mut state = self.lock();
        // More records often follow a commit. Wake by timeout once, so that `append_later` need not
        // signal.
        let mut idle_timeout = Some(self.options.commit_delay);
        loop {
            if state.phase == Phase::Broken && !state.closing {
                return Task::Probe;
            }

            let wait = state.wait(self.options.commit_delay);
            if wait == Some(Duration::ZERO) {
                return state.take();
            }
            if state.closing {
                return Task::Stop;
            }

            let until_probe =
                state.slow_at.map(|at| self.options.probe.max.saturating_sub(at.elapsed()));
            let wait = wait.or_else(|| idle_timeout.take());
            if wait.is_none() && until_probe == Some(Duration::ZERO) {
                state.in_flight_since = Some(Instant::now());
                self.watchdog.notify_one();
                return Task::Measure;
            }

            state.writer_sleeps = wait.is_none();
            state = match wait.or(until_probe) {
                None => self.work.wait(state).unwrap_or_else(PoisonError::into_inner),
                Some(wait) => {
                    self.work.wait_timeout(state, wait).unwrap_or_else(PoisonError::into_inner).0
                }
            };
        }
    }

    /// Sleeps for `pause`, or until the journal is closing.
    pub(super) fn pause(&self, pause: Duration) {
        let state = self.lock();
        drop(self.work.wait_timeout_while(state, pause, |state| !state.closing));
    }

    /// Records that everything up to `last` is on disk.
    pub(super) fn committed(&self, last: u64, records: u64, bytes: u64) {
        let mut state = self.lock();
        state.stats.synced += records;
        state.stats.commits += 1;
        state.stats.written_bytes += bytes;
        state.stats.log_bytes += bytes;
        let wanted = state.phase == Phase::Writing
            && !state.snapshot_running
            && state.request.is_none()
            && state.stats.log_bytes >= state.wanted_at;
        self.progress.send_modify(|progress| progress.synced = progress.synced.max(last));
        self.write_ends(&mut state);
        if wanted {
            self.want_snapshot();
        }
    }

    /// Records that a sync has completed, so the disk does not hang.
    pub(super) fn synced(&self) {
        if let Some(at) = &mut self.lock().slow_at {
            *at = Instant::now();
        }
    }

    /// Records the end of [`Task::Measure`].
    pub(super) fn measured(&self) {
        self.write_ends(&mut self.lock());
    }

    /// A slow disk is fast again at half the timeout, so that one near the limit does not flap.
    fn write_ends(&self, state: &mut State) {
        let since = state.in_flight_since.take();
        if state.slow_at.is_some()
            && since.is_some_and(|since| since.elapsed() < self.options.commit_timeout / 2)
        {
            self.mark_durable(state);
        }
    }

    /// Requests a snapshot at the next commit, however short the log is.
    pub(super) fn want_early_snapshot(&self) {
        self.lock().wanted_at = 0;
    }

    /// Records a failure that discarded `lost` records. Further records are discarded until a
    /// snapshot.
    pub(super) fn fail(&self, reason: String, lost: u64) {
        let mut state = self.lock();
        state.in_flight_since = None;
        state.stats.discarded += lost;
        self.mark_not_durable(&mut state, reason);
    }

    /// Records that the disk works again, and requests a snapshot.
    pub(super) fn probed(&self) {
        let mut state = self.lock();
        if state.phase == Phase::Broken {
            state.phase = Phase::AwaitingSnapshot;
            self.want_snapshot();
        }
    }

    /// Records the start of a snapshot. Returns the bytes of log that it will replace.
    pub(super) fn snapshot_begins(&self) -> u64 {
        let mut state = self.lock();
        state.snapshot_running = true;
        state.stats.log_bytes
    }

    /// Records the result of the snapshot up to `position`, which replaces `replaced` bytes of log.
    pub(super) fn snapshot_ends(
        &self,
        position: u64,
        replaced: u64,
        duration: Duration,
        written: &io::Result<u64>,
    ) {
        let mut state = self.lock();
        state.snapshot_running = false;
        match *written {
            Ok(bytes) => {
                state.stats.snapshots += 1;
                state.stats.snapshot_bytes = bytes;
                state.stats.snapshot_duration = duration;
                state.stats.log_bytes = state.stats.log_bytes.saturating_sub(replaced);
                // The log must reach twice the snapshot's size first, which limits the write
                // amplification of a large state.
                state.wanted_at = self.options.snapshot_log_bytes.max(bytes.saturating_mul(2));
                state.pending_work.snapshot_written = true;
                self.progress
                    .send_modify(|progress| progress.synced = progress.synced.max(position));
                if state.phase == Phase::Repairing && position >= state.repaired_at {
                    state.phase = Phase::Writing;
                    state.queued_since = state.queued_since.map(|_| Instant::now());
                    self.mark_durable(&mut state);
                }
            }
            Err(_) => {
                state.stats.snapshot_failures += 1;
                state.wanted_at =
                    state.stats.log_bytes.saturating_add(self.options.snapshot_log_bytes);
            }
        }

        drop(state);
        self.work.notify_one();
    }

    /// Records that the directory's previous contents were set aside.
    pub(super) fn set_aside(&self, aside: String) {
        self.lock().stats.set_aside = Some(aside);
    }

    /// Records the total size of the directory.
    pub(super) fn set_disk_bytes(&self, bytes: u64) {
        self.lock().stats.disk_bytes = bytes;
    }

    /// Records the size of the snapshot that recovery started from.
    pub(super) fn recovered_snapshot(&self, bytes: u64) {
        let mut state = self.lock();
        state.stats.snapshot_bytes = bytes;
        state.wanted_at = self.options.snapshot_log_bytes.max(bytes.saturating_mul(2));
        if state.stats.log_bytes >= state.wanted_at {
            self.want_snapshot();
        }
    }

    /// Records that the writer has stopped.
    pub(super) fn closed(&self) {
        let mut state = self.lock();
        state.phase = Phase::Closed;
        state.discard_queue();
        self.status.send_replace(Status::Closed);
        self.progress.send_modify(|progress| {
            progress.durable = false;
            progress.closed = true;
        });
        drop(state);
        self.watchdog.notify_one();
    }

    // Called by the watchdog.

    /// Marks the disk as slow when a record has waited for `commit_timeout`, and as failed when it
    /// then completes no sync for `hang_timeout`. Returns when the journal is closed.
    pub(super) fn watch(&self) {
        let mut state = self.lock();
        while state.phase != Phase::Closed {
            match state.until_timeout(&self.options) {
                None => {
                    state.watchdog_sleeps = true;
                    state = self.watchdog.wait(state).unwrap_or_else(PoisonError::into_inner);
                }
                Some(Duration::ZERO) if state.slow_at.is_none() => self.mark_slow(&mut state),
                Some(Duration::ZERO) => {
                    let reason = format!("no sync finished within {:?}", self.options.hang_timeout);
                    self.mark_not_durable(&mut state, reason);
                }
                Some(rest) => {
                    let waited = self.watchdog.wait_timeout(state, rest);
                    state = waited.unwrap_or_else(PoisonError::into_inner).0;
                }
            }
        }
    }

    fn mark_slow(&self, state: &mut State) {
        let reason = format!("a commit did not finish within {:?}", self.options.commit_timeout);
        tracing::warn!(
            component = "journal",
            directory = self.files.location(),
            err = reason,
            "The disk is slow; pushes do not wait for the journal until it is fast again"
        );
        let now = Instant::now();
        state.stats.failures += 1;
        state.slow_at = Some(now);
        self.status.send_replace(Status::Slow { reason, since: now.into() });
        self.progress.send_modify(|progress| progress.durable = false);
    }

    fn mark_not_durable(&self, state: &mut State, reason: String) {
        state.stats.failures += 1;
        if state.phase == Phase::Closed {
            return;
        }

        let dropped = state.discard_queue();
        state.stats.discarded += dropped;
        if !state.closing {
            state.request = None;
        }
        state.phase = Phase::Broken;
        state.slow_at = None;

        let before = self.status.borrow().clone();
        if !matches!(before, Status::NotDurable { .. }) {
            tracing::error!(
                component = "journal",
                directory = self.files.location(),
                err = reason,
                "Accepted alerts are kept in memory only until the disk works again"
            );
        }

        let since = match before {
            Status::NotDurable { since, .. } | Status::Slow { since, .. } => since,
            Status::Durable | Status::Closed => Instant::now().into(),
        };
        self.status.send_replace(Status::NotDurable { reason, since });
        self.progress.send_modify(|progress| progress.durable = false);
        self.work.notify_one();
    }

    fn mark_durable(&self, state: &mut State) {
        state.slow_at = None;
        // The watchdog may be waiting for the longer timeout.
        self.watchdog.notify_one();
        // Update the progress first, so that a caller who sees the new status gets durable results.
        self.progress.send_modify(|progress| progress.durable = true);
        let before = self.status.send_replace(Status::Durable);
        if let Status::NotDurable { since, .. } | Status::Slow { since, .. } = before {
            tracing::info!(
                component = "journal",
                duration = ?Instant::now().saturating_duration_since(since.into()),
                "The disk works again; accepted alerts are durable"
            );
        }
    }

    pub(super) fn want_snapshot(&self) {
        self.wanted.send_if_modified(|wanted| !mem::replace(wanted, true));
    }
}
