//! Read-only access to a journal that may be in use. Nothing is locked, truncated or renamed.

use std::io;
use std::time::SystemTime;

use super::files::Files;
use super::frame::{FileHeader, FileKind};
use super::reader::{Reader, Step};
use super::snapshot::SnapshotReader;

/// An *epoch*: a snapshot and the records up to the next snapshot. The first epoch has no snapshot.
pub struct Epoch<'a> {
    files: &'a dyn Files,
    /// The position of the snapshot.
    after: u64,
    segments: Vec<u64>,
    pub snapshot_bytes: u64,
    /// When its last record was written.
    pub written: SystemTime,
}

impl<'a> Epoch<'a> {
    /// All epochs that have records, oldest first.
    pub fn all(files: &'a dyn Files) -> io::Result<Vec<Self>> {
        let (mut all, newest) = Self::split(files)?;
        all.push(newest);
        all.retain(|epoch| !epoch.segments.is_empty());
        Ok(all)
    }

    /// The epoch that leads to the latest state. It has no records after a clean shutdown.
    pub fn newest(files: &'a dyn Files) -> io::Result<Self> {
        Ok(Self::split(files)?.1)
    }

    fn split(files: &'a dyn Files) -> io::Result<(Vec<Self>, Self)> {
        let entries = files.list()?.into_iter();
        let mut entries: Vec<_> =
            entries.filter_map(|entry| Some((FileKind::parse(&entry.name)?, entry))).collect();
        entries.sort_by_key(|((kind, position), _)| (*position, *kind));

        let new = |after, snapshot_bytes| Self {
            files,
            after,
            segments: Vec::new(),
            snapshot_bytes,
            written: SystemTime::UNIX_EPOCH,
        };
        let (mut all, mut last) = (Vec::new(), new(0, 0));

        for ((kind, position), entry) in entries {
            match kind {
                FileKind::Snapshot => {
                    all.push(std::mem::replace(&mut last, new(position, entry.bytes)))
                }
                FileKind::Log => {
                    last.segments.push(position);
                    last.written = entry.modified;
                }
            }
        }
        Ok((all, last))
    }

    pub fn snapshot(&self) -> io::Result<Option<SnapshotReader>> {
        (self.after > 0).then(|| SnapshotReader::open(self.files, self.after)).transpose()
    }

    /// Passes each record to `take` until it returns false. A missing or damaged record is an
    /// error; an unfinished commit at the end of a segment is not.
    pub fn records(&self, mut take: impl FnMut(&[u8]) -> bool) -> io::Result<()> {
        let mut last = self.after;
        for first in &self.segments {
            let name = FileKind::Log.name(*first);
            let unreadable =
                || io::Error::other(format!("{name} is damaged, or from a newer release"));
            let (mut reader, header) = Reader::new(self.files.open(&name)?, FileKind::Log, *first)?;
            if matches!(header, FileHeader::Newer(_)) {
                return Err(unreadable());
            }

            loop {
                match reader.step() {
                    Step::Frame { position, payload, .. } if position == last + 1 => {
                        last = position;
                        if !take(reader.payload(payload)) {
                            return Ok(());
                        }
                    }
                    Step::Frame { .. } => return Err(unreadable()),
                    Step::Broken { .. } if reader.commit_follows() => return Err(unreadable()),
                    _ => break,
                }
            }
        }
        Ok(())
    }
}
