//! Recovery: the last good snapshot, then the records after it, past whatever is damaged.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::aside::set_aside;
use super::files::{Entry, Files, Lock, ask_disk};
use super::frame::{FileHeader, FileKind, FrameKind, VERSION};
use super::reader::{Reader, Step};
use super::snapshot::{self, SnapshotReader};
use super::state::Start;
use super::{Error, Journal, Options, Position};

/// A journal that is being recovered: first [`Recovery::snapshot`], then [`Recovery::next_record`] until it
/// gives nothing, then [`Recovery::finish`], which gives the journal. So nothing can be appended before
/// everything is replayed.
pub struct Recovery {
    files: Arc<dyn Files>,
    options: Options,
    lock: Option<Lock>,
    /// Why nothing can be written.
    fault: Option<String>,
    /// Why what is in the directory is not read.
    unread: Option<String>,
    set_aside: Option<String>,
    /// Positions of the snapshots that may be good, ascending.
    snapshots: Vec<u64>,
    /// First positions of the segments, ascending.
    segments: Vec<u64>,
    /// Index of the next segment to read.
    next: usize,
    current: Option<(u64, Reader)>,
    /// The segment that was read before, if it ended in broken bytes.
    broken_end: Option<u64>,
    /// The last position recovered, or passed as missing.
    last: u64,
    damaged: BTreeSet<String>,
    report: Recovered,
    log_bytes: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Recovered {
    /// Where the snapshot stands from which recovery began.
    pub snapshot: Option<Position>,
    /// Records given after it.
    pub records: u64,
    /// The last position that was ever given, as far as the files tell.
    pub last: Position,
    /// Records that are missing, as their neighbours tell.
    pub missing: u64,
    /// Bytes cut from the end of the newest segment: a commit that was never finished.
    pub cut_bytes: u64,
    /// Names of the files in which damage was found. They get the ending `.damaged` when the next snapshot is
    /// written.
    pub damaged: Vec<String>,
}

impl Journal {
    /// Locks the directory and finds what there is to recover. Where the disk does not work, that is less, or nothing.
    ///
    /// # Errors
    /// [`Error::Locked`], [`Error::Thread`].
    pub fn recover(files: impl Files, options: Options) -> Result<Recovery, Error> {
        let files: Arc<dyn Files> = Arc::new(files);
        let Directory { lock, entries, fault, unread } = look(&files, options.start_limit)?;
        let mut recovery = Recovery {
            options,
            lock,
            fault,
            unread,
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
                        tracing::warn!(component = "journal", file = entry.name, %err, "Cannot remove a temporary file");
                    }
                }
                None => {}
            }
        }
        recovery.segments.sort_unstable();
        recovery.snapshots.sort_unstable();
        match recovery.newer() {
            Some(reason) => recovery.give_up(&reason),
            None => recovery.choose_snapshot(),
        }
        Ok(recovery)
    }
}

/// What a start finds.
struct Directory {
    lock: Option<Lock>,
    entries: Vec<Entry>,
    /// Why nothing can be written.
    fault: Option<String>,
    /// Why what is there is not read.
    unread: Option<String>,
}

/// Looks into the directory, if the disk answers in time.
fn look(files: &Arc<dyn Files>, limit: Duration) -> Result<Directory, Error> {
    let asked = Arc::clone(files);
    let opened = ask_disk(limit, move || Directory::open(&*asked)).map_err(Error::Thread)?;
    opened.unwrap_or_else(|| {
        let reason = Some(format!("{} has not answered within {limit:?}", files.place()));
        Ok(Directory { lock: None, entries: Vec::new(), fault: reason.clone(), unread: reason })
    })
}

impl Directory {
    fn open(files: &dyn Files) -> Result<Self, Error> {
        // A disk that hangs shows here, before anything is locked. The names may be in memory: the files are not all.
        for entry in files.list().unwrap_or_default() {
            let _ = files.open(&entry.name).and_then(|file| file.read_exact_at(&mut [0], 0));
        }
        let (lock, fault) = match files.lock() {
            Ok(lock) => (Some(lock), None),
            Err(err @ Error::Directory { .. }) => (files.lock_to_read()?, Some(err.to_string())),
            Err(err) => return Err(err),
        };
        if lock.is_none() {
            return Ok(Self { lock, entries: Vec::new(), unread: fault.clone(), fault });
        }
        match files.list() {
            Ok(entries) => Ok(Self { lock, entries, fault, unread: None }),
            Err(err) => {
                let reason = Some(format!("cannot list {}: {err}", files.place()));
                Ok(Self { lock, entries: Vec::new(), fault: reason.clone(), unread: reason })
            }
        }
    }
}

impl Recovery {
    /// The last good snapshot, as its owner wrote it; `None` if there is none.
    pub fn snapshot(&mut self) -> Option<SnapshotReader> {
        loop {
            let position = *self.snapshots.last()?;
            match SnapshotReader::open(&*self.files, position) {
                Ok(reader) => return Some(reader),
                Err(err) => self.reject(position, &err.to_string()),
            }
        }
    }

    /// Falls back to the snapshot before, because the owner cannot use this one. To be called before
    /// [`Recovery::next_record`]; then [`Recovery::snapshot`] gives the one before.
    pub fn reject_snapshot(&mut self, reason: &str) {
        if let Some(&position) = self.snapshots.last() {
            self.reject(position, reason);
            self.choose_snapshot();
        }
    }

    /// Keeps the segment of the last record as damaged, because the owner cannot read that record.
    pub fn reject_record(&mut self) {
        self.damaged.extend(self.current.as_ref().map(|(first, _)| FileKind::Log.name(*first)));
    }

    /// Sets everything aside, because the owner cannot read it: the journal begins empty.
    pub fn give_up(&mut self, reason: &str) {
        (self.snapshots, self.segments, self.current) = (Vec::new(), Vec::new(), None);
        (self.next, self.last, self.log_bytes, self.broken_end) = (0, 0, 0, None);
        (self.damaged, self.report) = (BTreeSet::new(), Recovered::default());
        match set_aside(&*self.files, reason) {
            Ok(aside) => self.set_aside = aside,
            Err(err) => {
                let place = self.files.place();
                self.fault = Some(format!(
                    "cannot set aside {place}, which cannot be read ({reason}): {err}"
                ));
                self.unread = Some(reason.to_owned());
            }
        }
    }

    /// The next record after the snapshot, in the order appended; `None` at the end.
    pub fn next_record(&mut self) -> Option<(Position, &[u8])> {
        let (position, payload) = self.advance()?;
        let (_, reader) = self.current.as_ref()?;
        Some((Position(position), reader.payload(payload)))
    }

    /// Reads what was not read yet, and starts the journal.
    ///
    /// # Errors
    /// [`Error::Thread`].
    pub fn finish(mut self) -> Result<(Journal, Recovered), Error> {
        while self.advance().is_some() {}
        // A file that cannot be read tells at least that the positions up to its own were given.
        let given = self
            .damaged
            .iter()
            .filter_map(|name| FileKind::parse(name))
            .map(|(_, position)| position)
            .max();
        self.report.last = Position(self.last.max(given.unwrap_or(0)));
        self.report.damaged = self.damaged.iter().cloned().collect();
        if !self.damaged.is_empty() || self.report.missing > 0 {
            tracing::error!(
                component = "journal",
                missing = self.report.missing,
                files = ?self.report.damaged,
                "The journal is damaged; what could be read is recovered and the files are kept with the ending .damaged"
            );
        }
        let start = Start {
            files: self.files,
            options: self.options,
            lock: self.lock,
            fault: self.fault,
            unread: self.unread,
            set_aside: self.set_aside,
            last: self.report.last.get(),
            log_bytes: self.log_bytes,
            damaged: self.damaged,
            missing: self.report.missing,
        };
        Ok((Journal::start(start)?, self.report))
    }

    /// Names a file of a newer format. That is not damage: what holds without it may not hold with it.
    fn newer(&self) -> Option<String> {
        let logs = self.segments.iter().map(|&position| (FileKind::Log, position));
        let snapshots = self.snapshots.iter().map(|&position| (FileKind::Snapshot, position));
        logs.chain(snapshots).find_map(|(kind, position)| {
            let file = kind.name(position);
            let opened = self.files.open(&file).and_then(|input| Reader::new(input, kind, position));
            let Ok((_, FileHeader::Newer(version))) = opened else { return None };
            Some(format!(
                "{file} was written by a newer version, in format {version}; this one reads {VERSION}"
            ))
        })
    }

    /// Goes back to the newest snapshot of which every byte is good, and to the segments after it.
    fn choose_snapshot(&mut self) {
        while let Some(&position) = self.snapshots.last() {
            match snapshot::check(&*self.files, position) {
                Ok(()) => break,
                Err(err) => self.reject(position, &err.to_string()),
            }
        }
        self.last = self.snapshots.last().copied().unwrap_or(0);
        self.report.snapshot = self.snapshots.last().map(|&position| Position(position));
        // The last segment that begins at or before the first record wanted, and those behind it.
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
            "Cannot use a snapshot; taking the one before"
        );
        self.damaged.insert(name);
        self.snapshots.retain(|&other| other != position);
        self.last = self.snapshots.last().copied().unwrap_or(0);
    }

    /// The place of the next record in the current segment.
    fn advance(&mut self) -> Option<(u64, Range<usize>)> {
        loop {
            let Some((first, reader)) = &mut self.current else {
                self.open_next()?;
                continue;
            };
            let (first, at) = (*first, reader.at());
            match reader.step() {
                Step::Frame { kind: FrameKind::Commit | FrameKind::Record, position, payload } => {
                    self.log_bytes += reader.at() - at;
                    if position > self.last {
                        self.skip_to(position, Some(first));
                        self.last = position;
                        self.report.records += 1;
                        return Some((position, payload));
                    }
                }
                Step::Frame { .. } => {}
                Step::Broken { at, .. } => {
                    if self.next == self.segments.len() && !reader.commit_follows() {
                        self.cut(first, at);
                    } else {
                        tracing::warn!(
                            component = "journal",
                            file = FileKind::Log.name(first),
                            at,
                            "A segment is damaged"
                        );
                        self.damaged.insert(FileKind::Log.name(first));
                    }
                }
                Step::BrokenEnd { at } => {
                    if self.next == self.segments.len() {
                        self.cut(first, at);
                    } else {
                        self.broken_end = Some(first);
                        self.current = None;
                    }
                }
                Step::End => self.current = None,
            }
        }
    }

    /// Opens the next segment; `None` when there is no other.
    fn open_next(&mut self) -> Option<()> {
        let first = *self.segments.get(self.next)?;
        self.next += 1;
        let name = FileKind::Log.name(first);
        // What a segment is named after was given, so what lies between is missing.
        let broken = self.broken_end.take();
        if first > self.last + 1 {
            self.skip_to(first, broken);
            self.last = first - 1;
        }
        let opened =
            self.files.open(&name).and_then(|input| Reader::new(input, FileKind::Log, first));
        match opened {
            Ok((reader, header)) => {
                // A header that was never synced is the torn end of a segment that never had a record.
                let never_used = self.next == self.segments.len()
                    && reader.end() <= super::frame::FILE_HEADER as u64;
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

    /// Counts the records between the last and `position` as missing; `damaged` is the segment that had them.
    fn skip_to(&mut self, position: u64, damaged: Option<u64>) {
        let missing = position - self.last - 1;
        if missing > 0 {
            self.report.missing += missing;
            if let Some(first) = damaged {
                self.damaged.insert(FileKind::Log.name(first));
            }
        }
    }

    /// Cuts the newest segment at `at`: what is behind was never finished. Nothing is lost if that fails.
    fn cut(&mut self, first: u64, at: u64) {
        let name = FileKind::Log.name(first);
        let bytes = self.current.take().map_or(0, |(_, reader)| reader.end() - at);
        self.report.cut_bytes += bytes;
        let cut: io::Result<()> = self.files.truncate(&name, at);
        match cut {
            Ok(()) => {
                tracing::info!(
                    component = "journal",
                    file = name,
                    at,
                    bytes,
                    "Cut what followed the last commit"
                )
            }
            Err(err) => {
                tracing::warn!(component = "journal", file = name, at, bytes, %err, "Cannot cut what follows the last commit; it is skipped")
            }
        }
    }
}
