//! All that is kept of a journal, for reading beside its owner: nothing is locked, cut or renamed.

use std::io;
use std::time::SystemTime;

use super::files::Files;
use super::frame::FileKind;
use super::reader::{Reader, Step};
use super::snapshot::SnapshotReader;

/// A snapshot, and the records from there to the next one. The first stretch begins without a snapshot.
pub struct Stretch<'a> {
    files: &'a dyn Files,
    /// The position of the snapshot.
    after: u64,
    segments: Vec<u64>,
    pub snapshot_bytes: u64,
    /// When its last record was written.
    pub written: SystemTime,
}

impl<'a> Stretch<'a> {
    /// Those that have records, the oldest first.
    pub fn all(files: &'a dyn Files) -> io::Result<Vec<Self>> {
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
                FileKind::Snapshot => all.push(std::mem::replace(&mut last, new(position, entry.bytes))),
                FileKind::Log => {
                    last.segments.push(position);
                    last.written = entry.modified;
                }
            }
        }
        all.push(last);
        all.retain(|stretch| !stretch.segments.is_empty());
        Ok(all)
    }

    pub fn snapshot(&self) -> io::Result<Option<SnapshotReader>> {
        (self.after > 0).then(|| SnapshotReader::open(self.files, self.after)).transpose()
    }

    /// Gives one record after the other while `take` wants more, up to the first that is missing.
    pub fn records(&self, mut take: impl FnMut(&[u8]) -> bool) -> io::Result<()> {
        let mut last = self.after;
        for first in &self.segments {
            let input = self.files.open(&FileKind::Log.name(*first))?;
            let (mut reader, _header) = Reader::new(input, FileKind::Log, *first)?;
            while let Step::Frame { position, payload, .. } = reader.step() {
                last += 1;
                if position != last || !take(reader.payload(payload)) {
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}
