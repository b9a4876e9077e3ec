//! The state behind the mutex of [`Shared`](super::shared::Shared): the write queue, snapshot
//! requests and the phase. Nothing here blocks, signals or does I/O.

use std::collections::BTreeSet;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use super::files::{Files, Lock};
use super::snapshot::WriteSnapshot;
use super::{Options, Stats};

/// Disk timeouts use real time, even in tests that pause tokio's clock.
#[expect(clippy::disallowed_types, reason = "disk timeouts need real time")]
pub(super) type Instant = std::time::Instant;

/// The initial state that recovery passes to the journal.
pub(super) struct InitialState {
    pub(super) files: Arc<dyn Files>,
    pub(super) options: Options,
    /// `None` if the directory could not be locked, and so was not read.
    pub(super) lock: Option<Lock>,
    /// Why the directory cannot be written at startup.
    pub(super) write_error: Option<String>,
    /// Why the directory's contents were not read. They are set aside before the first write.
    pub(super) unread_reason: Option<String>,
    /// The location of the journal that was set aside, and the reason.
    pub(super) set_aside: Option<String>,
    pub(super) last: u64,
    pub(super) log_bytes: u64,
    pub(super) damaged: BTreeSet<String>,
    pub(super) missing: u64,
}

/// Determines whether appended records are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// Records are written to the log.
    Writing,
    /// Records are discarded. The writer probes the disk until it works.
    Broken,
    /// Records are discarded. The disk works, and a snapshot has been requested.
    AwaitingSnapshot,
    /// A snapshot that covers the discarded records is being written. New records queue behind it.
    Repairing,
    /// Records are discarded permanently.
    Closed,
}

pub(super) struct State {
    pub(super) last: u64,
    pub(super) phase: Phase,
    pub(super) queue: Vec<Record>,
    pub(super) queued_bytes: usize,
    /// A caller is waiting for a queued record, so `commit_delay` does not apply.
    pub(super) urgent: bool,
    /// When the oldest queued record was appended.
    pub(super) queued_since: Option<Instant>,
    /// When the oldest record of the running commit was appended.
    pub(super) in_flight_since: Option<Instant>,
    /// Set while the phase is `Writing` but no caller waits: when the disk became slow, or last
    /// completed a sync.
    pub(super) slow_at: Option<Instant>,
    pub(super) writer_sleeps: bool,
    pub(super) watchdog_sleeps: bool,
    pub(super) request: Option<SnapshotRequest>,
    /// While repairing, the position that a snapshot must reach to cover the discarded records. An
    /// older snapshot may still be in progress.
    pub(super) repaired_at: u64,
    pub(super) snapshot_running: bool,
    /// The log size at which to request a snapshot.
    pub(super) wanted_at: u64,
    pub(super) pending_work: PendingWork,
    pub(super) closing: bool,
    pub(super) stats: Stats,
}

pub(super) struct Record {
    pub(super) position: u64,
    pub(super) payload: Vec<u8>,
}

/// A snapshot to write: it covers every record up to `position`.
pub(super) struct SnapshotRequest {
    pub(super) position: u64,
    pub(super) write: WriteSnapshot,
}

/// Pending retention work.
#[derive(Default)]
pub(super) struct PendingWork {
    /// A snapshot was written, so the files that it replaces can be deleted.
    pub(super) snapshot_written: bool,
    /// The current time, if deletion by age was requested.
    pub(super) expire: Option<SystemTime>,
}

/// The writer's next task.
pub(super) enum Task {
    Write {
        records: Vec<Record>,
        request: Option<SnapshotRequest>,
        exclusive: bool,
        pending_work: PendingWork,
    },
    /// Check whether the disk works again.
    Probe,
    /// Check whether a slow disk is fast again, because no record shows it.
    Measure,
    Stop,
}

impl State {
    pub(super) fn new(start: &InitialState) -> Self {
        let stats = Stats {
            set_aside: start.set_aside.clone(),
            log_bytes: start.log_bytes,
            damaged_records: start.missing,
            damaged_files: start.damaged.len() as u64,
            ..Stats::default()
        };

        Self {
            last: start.last,
            phase: Phase::Writing,
            queue: Vec::new(),
            queued_bytes: 0,
            urgent: false,
            queued_since: None,
            in_flight_since: None,
            slow_at: None,
            writer_sleeps: false,
            watchdog_sleeps: false,
            request: None,
            repaired_at: 0,
            snapshot_running: false,
            wanted_at: start.options.snapshot_log_bytes,
            pending_work: PendingWork::default(),
            closing: false,
            stats,
        }
    }

    /// How long the writer may wait before its next task. `None` if there is no work.
    pub(super) fn wait(&self, delay: Duration) -> Option<Duration> {
        let pending_work = self.pending_work.snapshot_written || self.pending_work.expire.is_some();
        if self.request.is_some() || pending_work {
            return Some(Duration::ZERO);
        }
        let since = self.queued_since.filter(|_| !self.queue.is_empty())?;
        if self.urgent || self.closing {
            return Some(Duration::ZERO);
        }
        Some(delay.saturating_sub(Instant::now().saturating_duration_since(since)))
    }

    /// How long the watchdog may wait before the disk counts as slow, or a slow one as failed.
    /// `None` if nothing waits for the disk.
    pub(super) fn until_timeout(&self, options: &Options) -> Option<Duration> {
        let waiting = self.in_flight_since.or(self.queued_since);
        let since = waiting.filter(|_| self.phase == Phase::Writing)?;
        Some(match self.slow_at {
            None => options.commit_timeout.saturating_sub(since.elapsed()),
            Some(at) => options.hang_timeout.saturating_sub(since.max(at).elapsed()),
        })
    }

    /// Takes the requested snapshot and the records before it, or all records if there is no
    /// request.
    pub(super) fn take(&mut self) -> Task {
        let request = self.request.take();
        let before = match &request {
            Some(request) => {
                self.queue.partition_point(|record| record.position <= request.position)
            }
            None => self.queue.len(),
        };
        let rest = self.queue.split_off(before);
        let records = mem::replace(&mut self.queue, rest);
        self.queued_bytes -= records.iter().map(|record| record.payload.len()).sum::<usize>();
        if !records.is_empty() {
            self.in_flight_since = self.queued_since;
        }
        if self.queue.is_empty() {
            self.queued_since = None;
            self.urgent = false;
        }
        let exclusive = self.phase != Phase::Writing || self.closing;
        Task::Write { records, request, exclusive, pending_work: mem::take(&mut self.pending_work) }
    }

    /// Discards the queued records and returns their number.
    pub(super) fn discard_queue(&mut self) -> u64 {
        let dropped = mem::take(&mut self.queue).len() as u64;
        self.queued_bytes = 0;
        self.queued_since = None;
        self.urgent = false;
        dropped
    }
}
