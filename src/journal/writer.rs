//! The writer thread: group commit, snapshots, retention and repair after a failure.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, SystemTime};

use super::Error;
use super::files::{Entry, Lock, Output};
use super::frame::{FRAME_HEADER_BYTES, FileKind, FrameKind, file_header, push_frame};
use super::quarantine::{rename_damaged, set_aside};
use super::retention::{Retention, deletable, superseded};
use super::shared::Shared;
use super::snapshot;
use super::space::Usage;
use super::state::{InitialState, Instant, PendingWork, Record, SnapshotRequest, Task};

/// The commit buffer is freed if it grows beyond this size.
const MAX_IDLE_BUFFER_BYTES: usize = 1 << 20;
/// Written to check whether a failed or slow disk works again.
static PROBE: [u8; 64 << 10] = [0; 64 << 10];
const PROBE_NAME: &str = "probe.tmp";
/// A commit measures the free space after this long, or after this fraction of a margin.
const SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const SPACE_CHECKS_PER_MARGIN: u64 = 8;

pub(super) struct Writer {
    shared: Arc<Shared>,
    segment: Option<Segment>,
    buffer: Vec<u8>,
    /// The thread that is writing a snapshot in the background.
    snapshot_thread: Option<JoinHandle<()>>,
    /// Files in which recovery found damage. They are renamed once a snapshot replaces them.
    damaged: BTreeSet<String>,
    /// Probes since the disk last worked.
    probes: u32,
    /// When the free space was last measured, and how much may be written until the next time.
    space_checked_at: Instant,
    unchecked_bytes: u64,
    /// Held while the thread may write. `None` while the directory cannot be locked.
    lock: Option<Lock>,
    /// Why the directory's contents were not read.
    unread_reason: Option<String>,
}

/// The active segment.
struct Segment {
    first: u64,
    bytes: u64,
    file: Box<dyn Output>,
    /// Whether a snapshot has ended it. It stays open until the next segment begins, because closing
    /// it frees its preallocated space, which another program could take meanwhile.
    is_ended: bool,
}

impl Writer {
    /// Starts the writer and watchdog threads.
    ///
    /// # Errors
    ///
    /// [`Error::Thread`].
    pub(super) fn start(start: InitialState) -> Result<Arc<Shared>, Error> {
        let shared = Arc::new(Shared::new(&start));
        let writer = Self {
            shared: Arc::clone(&shared),
            segment: None,
            buffer: Vec::new(),
            snapshot_thread: None,
            damaged: start.damaged,
            probes: 0,
            space_checked_at: Instant::now(),
            unchecked_bytes: 0,
            lock: start.lock,
            unread_reason: start.unread_reason,
        };
        if let Some(reason) = start.write_error {
            shared.fail(reason, 0);
        }

        let watched = Arc::clone(&shared);
        thread::Builder::new()
            .name("journal-watch".to_owned())
            .spawn(move || watched.watch())
            .map_err(Error::Thread)?;

        let spawned = thread::Builder::new().name("journal".to_owned()).spawn(move || writer.run());
        if let Err(err) = spawned {
            shared.closed();
            return Err(Error::Thread(err));
        }
        Ok(shared)
    }

    fn run(mut self) {
        self.record_sizes();
        loop {
            match self.shared.next_task() {
                Task::Write { records, request, exclusive, pending_work } => {
                    self.write(&records, request, exclusive);
                    self.do_pending_work(&pending_work);
                }
                Task::Probe => self.probe(),
                Task::Measure => match self.write_probe() {
                    Ok(()) => self.shared.measured(),
                    Err(reason) => self.shared.fail(reason, 0),
                },
                Task::Stop => break,
            }
        }
        self.join_snapshot();
        let shared = Arc::clone(&self.shared);
        // Release the directory lock before reporting that the journal is closed.
        drop(self);
        shared.closed();
    }

    /// Commits the records, then writes the snapshot: inline if `exclusive`, else in the
    /// background.
    fn write(&mut self, records: &[Record], request: Option<SnapshotRequest>, exclusive: bool) {
        let committed = self.commit(records);
        if let Err(reason) = &committed {
            self.segment = None;
            self.shared.fail(reason.clone(), records.len() as u64);
        }
        match request {
            Some(request) if exclusive => self.write_snapshot(request),
            Some(request) if committed.is_ok() => self.begin_snapshot(request),
            Some(_) | None => {}
        }
    }

    fn commit(&mut self, records: &[Record]) -> Result<(), String> {
        let (Some(first), Some(last)) = (records.first(), records.last()) else { return Ok(()) };
        let payloads: u64 = records.iter().map(|record| record.payload.len() as u64).sum();
        let may_grow = self.check_space(payloads);

        let max_bytes = self.shared.options.segment_bytes;
        self.segment.take_if(|segment| segment.is_ended || segment.bytes >= max_bytes);
        let preallocated = self.segment.as_ref().map_or(0, |segment| segment.file.preallocated());
        if !may_grow && preallocated < payloads + (records.len() * FRAME_HEADER_BYTES) as u64 {
            return Err(format!("{} has no space for a snapshot", self.shared.files.location()));
        }
        let mut segment = match self.segment.take() {
            Some(segment) => segment,
            None => self.begin_segment(first.position)?,
        };

        self.buffer.clear();
        let mut kind = FrameKind::Commit;
        for record in records {
            push_frame(&mut self.buffer, segment.first, kind, record.position, &record.payload);
            kind = FrameKind::Record;
        }

        let name = FileKind::Log.name(segment.first);
        if may_grow {
            segment.file.prepare(self.buffer.len());
        }
        self.check_io("write", &name, segment.file.append(&self.buffer))?;
        self.check_sync("sync", &name, segment.file.sync())?;

        let bytes = self.buffer.len() as u64;
        segment.bytes += bytes;
        self.segment = Some(segment);
        if self.buffer.capacity() > MAX_IDLE_BUFFER_BYTES {
            self.buffer = Vec::new();
        }

        self.shared.committed(last.position, records.len() as u64, bytes);
        Ok(())
    }

    /// Makes room for a commit of `bytes`. Returns false if the log must not grow.
    fn check_space(&mut self, bytes: u64) -> bool {
        if bytes < self.unchecked_bytes && self.space_checked_at.elapsed() < SPACE_CHECK_INTERVAL {
            self.unchecked_bytes -= bytes;
            return true;
        }
        let usage = self.make_room(bytes);
        self.space_checked_at = Instant::now();
        if usage.is_some_and(|usage| usage.must_stop_log()) {
            self.unchecked_bytes = 0;
            return false;
        }
        self.unchecked_bytes =
            usage.map_or(u64::MAX, |usage| usage.margin / SPACE_CHECKS_PER_MARGIN);
        true
    }

    /// Frees space if a commit of `bytes` would leave too little. Returns the usage before that.
    fn make_room(&self, bytes: u64) -> Option<Usage> {
        let usage = Usage::measure(&*self.shared.files, &self.damaged)?.after_commit(bytes);
        if usage.must_delete_backup() {
            self.delete_all_unneeded();
        } else if let Some(bytes) = usage.target_bytes() {
            self.delete(|entries| {
                deletable(entries, &self.damaged, Retention { bytes, since: None })
            });
        }
        if usage.wants_snapshot() {
            self.shared.want_early_snapshot();
        }
        Some(usage)
    }

    /// Creates the segment whose first record is `first`.
    fn begin_segment(&self, first: u64) -> Result<Segment, String> {
        let name = FileKind::Log.name(first);
        self.apply_retention(None);
        // An empty segment of this name may remain from an earlier run or a failed commit.
        let _ = self.shared.files.remove(&name);
        let file = self.shared.files.create(&name);
        let mut file = self.check_io("create", &name, file)?;
        let header = file_header(FileKind::Log, first);
        self.check_io("write", &name, file.append(&header))?;
        self.check_sync("sync", &name, file.sync())?;
        self.check_sync("sync the directory of", &name, self.shared.files.sync_dir())?;
        Ok(Segment { first, bytes: header.len() as u64, file, is_ended: false })
    }

    /// Turns an I/O error into a message for the operator. If the disk is full, also deletes all
    /// files that recovery does not need.
    fn check_io<T>(&self, what: &str, file: &str, result: io::Result<T>) -> Result<T, String> {
        result.map_err(|err| {
            if matches!(err.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) {
                self.delete_all_unneeded();
            }
            format!("cannot {what} {}/{file}: {err}", self.shared.files.location())
        })
    }

    fn check_sync(&self, what: &str, file: &str, result: io::Result<()>) -> Result<(), String> {
        self.check_io(what, file, result)?;
        self.shared.synced();
        Ok(())
    }

    /// Writes a snapshot on this thread, which blocks commits.
    fn write_snapshot(&mut self, request: SnapshotRequest) {
        self.join_snapshot();
        self.segment = None;
        if let Err(reason) = self.acquire_directory() {
            self.shared.fail(reason, 0);
            return;
        }
        let replaced = self.shared.snapshot_begins();
        let position = request.position;
        let begun = Instant::now();
        let written = snapshot::write(&*self.shared.files, position, request.write);
        if written.is_ok() {
            self.probes = 0;
        }
        self.shared.snapshot_ends(position, replaced, begun.elapsed(), &written);
        let name = FileKind::Snapshot.name(position);
        if let Err(reason) = self.check_io("write", &name, written) {
            self.shared.fail(reason, 0);
        }
    }

    /// Writes a snapshot in the background. The log continues in a new segment.
    fn begin_snapshot(&mut self, request: SnapshotRequest) {
        self.join_snapshot();
        if let Some(segment) = &mut self.segment {
            segment.is_ended = true;
        }
        let replaced = self.shared.snapshot_begins();
        let shared = Arc::clone(&self.shared);
        let position = request.position;
        let write = move || {
            let begun = Instant::now();
            let written = snapshot::write(&*shared.files, position, request.write);
            if let Err(err) = &written {
                let file = FileKind::Snapshot.name(position);
                tracing::warn!(
                    component = "journal",
                    file,
                    %err,
                    "Cannot write a snapshot; the log is unaffected"
                );
            }
            shared.snapshot_ends(position, replaced, begun.elapsed(), &written);
        };
        match thread::Builder::new().name("journal-snapshot".to_owned()).spawn(write) {
            Ok(thread) => self.snapshot_thread = Some(thread),
            Err(err) => self.shared.snapshot_ends(position, replaced, Duration::ZERO, &Err(err)),
        }
    }

    fn join_snapshot(&mut self) {
        if let Some(thread) = self.snapshot_thread.take() {
            // A panic in the owner's callback is caught and reported on that thread.
            let _ = thread.join();
        }
    }

    /// Backs off, then probes the disk. Requests a snapshot if it works.
    fn probe(&mut self) {
        // Never write to a segment again after any failure.
        self.segment = None;
        self.shared.pause(self.shared.options.probe.delay(self.probes, fastrand::f64()));
        self.probes = self.probes.saturating_add(1);
        match self.acquire_directory().and_then(|()| self.write_probe()) {
            Ok(()) => self.shared.probed(),
            Err(reason) => self.shared.fail(reason, 0),
        }
    }

    fn write_probe(&self) -> Result<(), String> {
        let files = &self.shared.files;
        let _ = files.remove(PROBE_NAME);
        let mut file = self.check_io("create", PROBE_NAME, files.create(PROBE_NAME))?;
        let written = self.check_io("write", PROBE_NAME, file.append(&PROBE));
        let written = written.and_then(|()| self.check_sync("sync", PROBE_NAME, file.sync()));
        let _ = files.remove(PROBE_NAME);
        written
    }

    /// Locks the directory if the lock is missing or void, and sets aside any unread contents.
    fn acquire_directory(&mut self) -> Result<(), String> {
        let files = &self.shared.files;
        self.lock.take_if(|lock| !lock.is_held());
        if self.lock.is_none() {
            self.lock = Some(files.lock().map_err(|err| err.to_string())?);
        }
        if let Some(reason) = &self.unread_reason {
            let aside = set_aside(&**files, reason);
            let aside =
                aside.map_err(|err| format!("cannot set aside {}: {err}", files.location()))?;
            aside.into_iter().for_each(|aside| self.shared.set_aside(aside));
            self.unread_reason = None;
        }
        Ok(())
    }

    fn do_pending_work(&mut self, pending_work: &PendingWork) {
        if pending_work.snapshot_written {
            // A file that cannot be renamed stays in the set, which protects it from retention.
            self.damaged.retain(|name| {
                let kept = rename_damaged(&*self.shared.files, name).inspect_err(|err| {
                    tracing::warn!(
                        component = "journal",
                        file = name,
                        %err,
                        "Cannot rename a damaged file"
                    );
                });
                kept.is_err_and(|err| err.kind() != io::ErrorKind::NotFound)
            });
        }
        if pending_work.snapshot_written || pending_work.expire.is_some() {
            self.apply_retention(pending_work.expire);
            self.make_room(0);
        }
    }

    /// Deletes files older than the retention at `now`, and enough others that one more segment and
    /// snapshot fit.
    fn apply_retention(&self, now: Option<SystemTime>) {
        let stats = self.shared.stats();
        let options = &self.shared.options;
        let headroom = options.segment_bytes.saturating_add(stats.snapshot_bytes);
        let bytes = options.retention_bytes.saturating_sub(headroom);
        let retention = Retention::new(bytes, options.retention_age, now);
        self.delete(|entries| deletable(entries, &self.damaged, retention));
    }

    /// Deletes all files before the last snapshot.
    fn delete_all_unneeded(&self) {
        self.delete(|entries| {
            let mut unneeded = superseded(entries, &self.damaged, 1);
            // The last snapshot's name may not be durable yet.
            if !unneeded.is_empty() && self.shared.files.sync_dir().is_err() {
                unneeded = superseded(entries, &self.damaged, 2);
            }
            unneeded.into_iter().map(|entry| entry.name.clone()).collect()
        });
    }

    fn delete(&self, select: impl FnOnce(&[Entry]) -> Vec<String>) {
        if self.lock.is_none() || self.unread_reason.is_some() {
            return;
        }

        let Ok(entries) = self.shared.files.list() else { return };
        let mut bytes: u64 = entries.iter().map(|entry| entry.bytes).sum();
        for name in select(&entries) {
            match self.shared.files.remove(&name) {
                Ok(()) => {
                    let freed = entries
                        .iter()
                        .find(|entry| entry.name == name)
                        .map_or(0, |entry| entry.bytes);
                    bytes = bytes.saturating_sub(freed);
                }
                Err(err) => {
                    tracing::warn!(
                        component = "journal",
                        file = name,
                        %err,
                        "Cannot delete an old file"
                    )
                }
            }
        }

        self.shared.set_disk_bytes(bytes);
    }

    /// Records the sizes of the files found at startup.
    fn record_sizes(&self) {
        let Ok(entries) = self.shared.files.list() else { return };
        self.shared.set_disk_bytes(entries.iter().map(|entry| entry.bytes).sum());
        let snapshots = entries.iter().filter(|entry| !self.damaged.contains(&entry.name));
        let snapshots = snapshots.filter_map(|entry| match FileKind::parse(&entry.name) {
            Some((FileKind::Snapshot, position)) => Some((position, entry.bytes)),
            Some((FileKind::Log, _)) | None => None,
        });
        if let Some((_, bytes)) = snapshots.max() {
            self.shared.recovered_snapshot(bytes);
        }
    }
}
