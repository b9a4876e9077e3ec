//! Recovery: loads the last valid snapshot and the records after it, skipping damage.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::files::{Entry, Files, Lock, is_denied, with_disk_timeout};
use super::frame::{FileHeader, FileKind, FrameKind, VERSION};
use super::quarantine::set_aside;
use super::reader::{Reader, Step};
use super::snapshot::{self, SnapshotReader};
use super::state::InitialState;
use super::{Error, Journal, Options, Position};

/// A journal being recovered. Call [`Recovery::snapshot`], then [`Recovery::next_record`] until it
/// returns `None`, then [`Recovery::finish`]. Only that returns the journal, so nothing can be
/// appended before the replay is complete.
pub struct Recovery {
    files: Arc<dyn Files>,
    options: Options,
    lock: Option<Lock>,
    /// Why the directory cannot be written.
    write_error: Option<String>,
    /// Why the directory's contents were not read.
    unread_reason: Option<String>,
    set_aside: Option<String>,
    /// Positions of the snapshots not yet found invalid, ascending.
    snapshots: Vec<u64>,
    /// First positions of the segments, ascending.
    segments: Vec<u64>,
    /// Index of the next segment to read.
    next: usize,
    current: Option<(u64, Reader)>,
    /// The previous segment, if it ended in invalid bytes.
    broken_end: Option<u64>,
    /// The last position that was recovered or counted as missing.
    last: u64,
    damaged: BTreeSet<String>,
    report: Recovered,
    log_bytes: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Recovered {
    /// The position of the snapshot that recovery started from.
    pub snapshot: Option<Position>,
    /// The number of records returned after that snapshot.
    pub records: u64,
    /// The highest position ever assigned, as far as the files show.
    pub last: Position,
    /// The number of records missing from the sequence of positions.
    pub missing: u64,
    /// Bytes of an unfinished commit that were truncated from the newest segment.
    pub cut_bytes: u64,
    /// Names of the damaged files. They get the suffix `.damaged` after the next snapshot.
    pub damaged: Vec<String>,
}

impl Journal {
    /// Locks the directory and starts recovery. With a failing disk, it recovers less or nothing.
    ///
    /// # Errors
    ///
    /// [`Error::Locked`], [`Error::Thread`].
    pub fn recover(files: impl Files, options: Options) -> Result<Recovery, Error> {
        let files: Arc<dyn Files> = Arc::new(files);
        let Directory { lock, entries, write_error, unread_reason } =
            open_directory(&files, options.startup_timeout)?;
        let mut recovery = Recovery {
            options,
            lock,
            write_error,
            unread_reason,
            set_aside: None,
            snapshots: Vec::new(),
            segments: Vec::new(),
            next: 0,
            current: None,
            broken_end: None,
            last: 0,
            damaged: BTreeSet::new(),
            report: Recovered::default(),
            log_bytes: 0,
            files,
        };

        for entry in entries {
            match FileKind::parse(&entry.name) {
                Some((FileKind::Log, first)) => recovery.segments.push(first),
                Some((FileKind::Snapshot, position)) => recovery.snapshots.push(position),
                None if entry.name.ends_with(".tmp") => {
                    if let Err(err) = recovery.files.remove(&entry.name) {
                        tracing::warn!(
                            component = "journal",
                            file = entry.name,
                            %err,
                            "Cannot remove a temporary file"
                        );
                    }
                }
                None => {}
            }
        }
        recovery.segments.sort_unstable();
        recovery.snapshots.sort_unstable();

        match recovery.find_newer_format().or_else(|| recovery.find_denied()) {
            Some(reason) => recovery.set_aside_all(&reason),
            None => recovery.choose_snapshot(),
        }
        Ok(recovery)
    }
}

/// The journal directory as found at startup.
struct Directory {
    lock: Option<Lock>,
    entries: Vec<Entry>,
    /// Why it cannot be written.
    write_error: Option<String>,
    /// Why its contents were not read.
    unread_reason: Option<String>,
}

/// Locks and lists the directory, unless the disk hangs for longer than `limit`.
fn open_directory(files: &Arc<dyn Files>, limit: Duration) -> Result<Directory, Error> {
    let shared = Arc::clone(files);
    let opened =
        with_disk_timeout(limit, move || Directory::open(&*shared)).map_err(Error::Thread)?;
    opened.unwrap_or_else(|| {
        let reason = format!("{} did not respond within {limit:?}", files.location());
        Ok(Directory::unread(None, Some(reason)))
    })
}

impl Directory {
    /// A directory that was not read, and must not be written for the same reason.
    fn unread(lock: Option<Lock>, reason: Option<String>) -> Self {
        Self { lock, entries: Vec::new(), write_error: reason.clone(), unread_reason: reason }
    }

    fn open(files: &dyn Files) -> Result<Self, Error> {
        // Detect a hung disk before taking the lock. The listing may be cached, so read from each
        // file too.
        for entry in files.list().unwrap_or_default() {
            let _ = files.open(&entry.name).and_then(|file| file.read_exact_at(&mut [0], 0));
        }
        let (lock, write_error) = match files.lock() {
            Ok(lock) => (Some(lock), None),
            Err(err @ Error::Directory { .. }) => (files.lock_to_read()?, Some(err.to_string())),
            Err(err) => return Err(err),
        };
        if lock.is_none() {
            return Ok(Self::unread(lock, write_error));
        }
        match files.list() {
            Ok(entries) => Ok(Self { lock, entries, write_error, unread_reason: None }),
            Err(err) => {
                let reason = format!("cannot list {}: {err}", files.location());
                Ok(Self::unread(lock, Some(reason)))
            }
        }
    }
}

impl Recovery {
    /// Opens the last valid snapshot, if any.
    pub fn snapshot(&mut self) -> Option<SnapshotReader> {
        loop {
            let position = *self.snapshots.last()?;
            match SnapshotReader::open(&*self.files, position) {
                Ok(reader) => return Some(reader),
                Err(err) => self.reject_snapshot(&err.to_string()),
            }
        }
    }

    /// Falls back to the previous snapshot, because this one cannot be read or decoded. Call it
    /// before [`Recovery::next_record`], then call [`Recovery::snapshot`] again.
    pub fn reject_snapshot(&mut self, reason: &str) {
        if let Some(&position) = self.snapshots.last() {
            self.reject(position, reason);
            self.choose_snapshot();
        }
    }

    /// Marks the current segment as damaged, because the owner cannot decode its last record.
    pub fn reject_record(&mut self) {
        self.damaged.extend(self.current.as_ref().map(|(first, _)| FileKind::Log.name(*first)));
    }

    /// Sets all files aside, because the owner cannot decode them. The journal starts empty.
    pub fn set_aside_all(&mut self, reason: &str) {
        (self.snapshots, self.segments, self.current) = (Vec::new(), Vec::new(), None);
        (self.next, self.last, self.log_bytes, self.broken_end) = (0, 0, 0, None);
        (self.damaged, self.report) = (BTreeSet::new(), Recovered::default());
        match set_aside(&*self.files, reason) {
            Ok(aside) => self.set_aside = aside,
            Err(err) => {
                let location = self.files.location();
                self.write_error = Some(format!(
                    "cannot set aside {location}, which cannot be read ({reason}): {err}"
                ));
                self.unread_reason = Some(reason.to_owned());
            }
        }
    }

    /// Returns the next record after the snapshot, in append order.
    pub fn next_record(&mut self) -> Option<(Position, &[u8])> {
        let (position, payload) = self.advance()?;
        let (_, reader) = self.current.as_ref()?;
        Some((Position(position), reader.payload(payload)))
    }

    /// Skips any remaining records and starts the journal.
    ///
    /// # Errors
    ///
    /// [`Error::Thread`].
    pub fn finish(mut self) -> Result<(Journal, Recovered), Error> {
        while self.advance().is_some() {}

        // Even an unreadable file shows, by its name, that positions up to its own were assigned.
        let assigned = self
            .damaged
            .iter()
            .filter_map(|name| FileKind::parse(name))
            .map(|(_, position)| position)
            .max();
        self.report.last = Position(self.last.max(assigned.unwrap_or(0)));
        self.report.damaged = self.damaged.iter().cloned().collect();

        if !self.damaged.is_empty() || self.report.missing > 0 {
            tracing::error!(
                component = "journal",
                missing = self.report.missing,
                files = ?self.report.damaged,
                "The journal is damaged; recovered the readable records and kept the files as *.damaged"
            );
        }

        let start = InitialState {
            files: self.files,
            options: self.options,
            lock: self.lock,
            write_error: self.write_error,
            unread_reason: self.unread_reason,
            set_aside: self.set_aside,
            last: self.report.last.get(),
            log_bytes: self.log_bytes,
            damaged: self.damaged,
            missing: self.report.missing,
        };
        Ok((Journal::start(start)?, self.report))
    }

    /// Returns a message if any file has a newer format. Such a file cannot be skipped like a
    /// damaged one, because it may supersede what the others contain.
    fn find_newer_format(&self) -> Option<String> {
        let logs = self.segments.iter().map(|&position| (FileKind::Log, position));
        let snapshots = self.snapshots.iter().map(|&position| (FileKind::Snapshot, position));
        logs.chain(snapshots).find_map(|(kind, position)| {
            let file = kind.name(position);
            let opened = self.files.open(&file).and_then(|input| Reader::new(input, kind, position));
            let Ok((_, FileHeader::Newer(version))) = opened else { return None };
            Some(format!(
                "{file} was written by a newer version, in format {version}; this version reads format {VERSION}"
            ))
        })
    }

    /// Returns a message if tocsin may not read a file of the latest state. That file is intact, so
    /// the journal must stay whole for a startup that may read it.
    fn find_denied(&self) -> Option<String> {
        let snapshot = self.snapshots.last().copied();
        let mut needed = Vec::from_iter(snapshot.map(|position| FileKind::Snapshot.name(position)));
        for &first in &self.segments {
            if Some(first) > snapshot {
                needed.push(FileKind::Log.name(first));
            }
        }

        let denied = needed.iter().find(|name| is_denied(&self.files.open(name)))?;
        Some(format!("no permission to read {denied}"))
    }

    /// Selects the newest fully valid snapshot, and the segments after it.
    fn choose_snapshot(&mut self) {
        while let Some(&position) = self.snapshots.last() {
            match snapshot::check(&*self.files, position) {
                Ok(()) => break,
                Err(err) => self.reject(position, &err.to_string()),
            }
        }
        self.last = self.snapshots.last().copied().unwrap_or(0);
        self.report.snapshot = self.snapshots.last().map(|&position| Position(position));
        // Start with the last segment that begins at or before the first record needed.
        self.next =
            self.segments.partition_point(|&first| first <= self.last + 1).saturating_sub(1);
        self.current = None;
    }

    fn reject(&mut self, position: u64, reason: &str) {
        let name = FileKind::Snapshot.name(position);
        tracing::warn!(
            component = "journal",
            file = name,
            err = reason,
            "Cannot use a snapshot; falling back to the previous one"
        );
        self.damaged.insert(name);
        self.snapshots.retain(|&other| other != position);
    }

    /// Finds the next record. Returns its position and its range in the current reader.
    fn advance(&mut self) -> Option<(u64, Range<usize>)> {
        loop {
            let Some((first, reader)) = &mut self.current else {
                self.open_next()?;
                continue;
            };

            let (first, offset) = (*first, reader.offset());
            match reader.step() {
                Step::Frame { kind: FrameKind::Commit | FrameKind::Record, position, payload } => {
                    self.log_bytes += reader.offset() - offset;
                    if position > self.last {
                        self.skip_to(position, Some(first));
                        self.last = position;
                        self.report.records += 1;
                        return Some((position, payload));
                    }
                }
                Step::Frame { .. } => {}
                Step::Broken { offset, .. } => {
                    // A crash can tear only the last commit of the newest segment. A broken frame
                    // anywhere else is damage.
                    if self.next == self.segments.len() && !reader.commit_follows() {
                        self.cut(first, offset);
                    } else {
                        tracing::warn!(
                            component = "journal",
                            file = FileKind::Log.name(first),
                            at = offset,
                            "A segment is damaged"
                        );
                        self.damaged.insert(FileKind::Log.name(first));
                    }
                }
                Step::BrokenEnd { offset } => {
                    if self.next == self.segments.len() {
                        self.cut(first, offset);
                    } else {
                        self.broken_end = Some(first);
                        self.current = None;
                    }
                }
                Step::End => self.current = None,
            }
        }
    }

    /// Opens the next segment. Returns `None` if there is none.
    fn open_next(&mut self) -> Option<()> {
        let first = *self.segments.get(self.next)?;
        self.next += 1;
        let name = FileKind::Log.name(first);

        // A segment is named after its first position, so any gap before that is missing records.
        let broken = self.broken_end.take();
        if first > self.last + 1 {
            self.skip_to(first, broken);
            self.last = first - 1;
        }

        let opened =
            self.files.open(&name).and_then(|input| Reader::new(input, FileKind::Log, first));
        match opened {
            Ok((reader, header)) => {
                // An invalid header in an otherwise empty last segment is a torn write, not damage.
                let never_used = self.next == self.segments.len()
                    && reader.end() <= super::frame::FILE_HEADER_BYTES as u64;
                if header == FileHeader::Damaged && !never_used {
                    self.damaged.insert(name);
                }
                self.current = Some((first, reader));
            }
            Err(err) => {
                tracing::warn!(component = "journal", file = name, %err, "Cannot read a segment");
                self.damaged.insert(name);
            }
        }
        Some(())
    }

    /// Counts the records before `position` as missing. `damaged` is the segment that held them.
    fn skip_to(&mut self, position: u64, damaged: Option<u64>) {
        let missing = position - self.last - 1;
        if missing > 0 {
            self.report.missing += missing;
            if let Some(first) = damaged {
                self.damaged.insert(FileKind::Log.name(first));
            }
        }
    }

    /// Truncates an unfinished commit from the newest segment. Nothing is lost if that fails.
    fn cut(&mut self, first: u64, offset: u64) {
        let name = FileKind::Log.name(first);
        let bytes = self.current.take().map_or(0, |(_, reader)| reader.end() - offset);
        self.report.cut_bytes += bytes;

        let cut: io::Result<()> = self.files.truncate(&name, offset);
        match cut {
            Ok(()) => {
                tracing::info!(
                    component = "journal",
                    file = name,
                    at = offset,
                    bytes,
                    "Truncated the segment after its last complete commit"
                )
            }
            Err(err) => {
                tracing::warn!(
                    component = "journal",
                    file = name,
                    at = offset,
                    bytes,
                    %err,
                    "Cannot truncate an unfinished commit; skipping it"
                )
            }
        }
    }
}
