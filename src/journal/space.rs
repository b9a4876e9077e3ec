//! Keeps enough of the volume free for the journal to stay durable.
//!
//! The log can only be deleted after a snapshot, so the reserve is the size of the next snapshot
//! plus a few *margins* for the commits until then. As free space shrinks, data is given up in this
//! order: old segments and snapshots, the history, and the backup snapshot.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::files::{Disk, Entry, Files};
use super::frame::FileKind;
use super::retention::superseded;

/// A margin is this fraction of the volume, up to a limit.
const MARGINS_PER_VOLUME: u64 = 16;
const MAX_MARGIN_BYTES: u64 = 32_000_000;
/// How many margins must be free for each kind of data to be kept.
const MARGINS_FOR_OLD_FILES: u64 = 4;
const MARGINS_FOR_HISTORY: u64 = 2;
const MARGINS_FOR_BACKUP: u64 = 1;

/// The journal's use of its volume, in bytes.
#[derive(Debug, Clone, Copy)]
pub struct Usage {
    /// The free space, including what an unfinished snapshot has taken from the reserve.
    pub free: u64,
    /// Files that recovery does not need.
    pub old: u64,
    /// The previous snapshot and its log, which recovery needs if the last snapshot is damaged.
    backup: u64,
    /// The last snapshot.
    pub(crate) snapshot: u64,
    /// The log since then.
    log: u64,
    pub(crate) margin: u64,
    /// All of the journal's files.
    total: u64,
}

impl Usage {
    /// Measures the journal under `--storage.path`. Returns `None` if that fails, or if the journal
    /// is on another volume. Blocks on I/O.
    #[must_use]
    pub fn in_storage(storage: &Path) -> Option<Self> {
        let disk = Disk::in_storage(storage);
        let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
        if device(storage)? != device(&disk.directory)? {
            return None;
        }
        Self::measure(&disk, &BTreeSet::new())
    }

    pub(super) fn measure(files: &dyn Files, damaged: &BTreeSet<String>) -> Option<Self> {
        let entries = files.list().ok()?;
        let space = files.space()?;
        let unneeded = superseded(&entries, damaged, 1);
        let needed = |wanted| {
            let is_wanted = |entry: &&Entry| {
                FileKind::parse(&entry.name).is_some_and(|(kind, _)| kind == wanted)
                    && !unneeded.contains(entry)
            };
            size(entries.iter().filter(is_wanted))
        };
        let old = size(superseded(&entries, damaged, 2));
        let unfinished = size(entries.iter().filter(|entry| entry.name.ends_with(".tmp")));
        Some(Self {
            free: space.free.saturating_add(unfinished),
            old,
            backup: size(unneeded.iter().copied()) - old,
            snapshot: needed(FileKind::Snapshot),
            log: needed(FileKind::Log),
            margin: (space.total / MARGINS_PER_VOLUME).min(MAX_MARGIN_BYTES),
            total: size(&entries),
        })
    }

    /// A journal that has nothing but its last snapshot.
    #[cfg(test)]
    pub(crate) const fn of_snapshot(snapshot: u64, free: u64) -> Self {
        let margin = MAX_MARGIN_BYTES;
        Self { free, old: 0, backup: 0, snapshot, log: 0, margin, total: snapshot }
    }

    /// The usage after a commit of `bytes`.
    pub(super) fn after_commit(self, bytes: u64) -> Self {
        Self { free: self.free.saturating_sub(bytes), log: self.log + bytes, ..self }
    }

    /// The free space that the history must leave.
    #[must_use]
    pub fn reserve(&self) -> u64 {
        self.reserve_with(MARGINS_FOR_HISTORY)
    }

    /// The next snapshot is about as large as the last one and the log together, at most.
    fn reserve_with(&self, margins: u64) -> u64 {
        self.snapshot + self.log + margins * self.margin
    }

    /// The size to which the journal should shrink by deleting old files, if space is low.
    pub(super) fn target_bytes(&self) -> Option<u64> {
        let missing = self.reserve_with(MARGINS_FOR_OLD_FILES).checked_sub(self.free)?;
        Some(self.total.saturating_sub(missing))
    }

    pub(super) fn must_delete_backup(&self) -> bool {
        self.free.saturating_add(self.old) < self.reserve_with(MARGINS_FOR_BACKUP)
    }

    /// Whether to replace the log early, while a snapshot still fits.
    pub(super) fn wants_snapshot(&self) -> bool {
        let is_low = self.free.saturating_add(self.old) < self.reserve_with(MARGINS_FOR_OLD_FILES);
        let spare = self.usable().saturating_sub(self.snapshot);
        let short_log = self.margin.max(self.snapshot);
        // A backup with a long log takes the history's space until another snapshot replaces it.
        is_low && spare > 0 && (self.log >= short_log.min(spare / 2) || self.backup > 3 * short_log)
    }

    /// Whether the state has outgrown the volume. The log must then leave some space unused, or not
    /// even the snapshot of a smaller state could replace it later.
    pub(super) fn must_stop_log(&self) -> bool {
        self.usable() < self.snapshot && self.log > self.usable().max(self.margin)
    }

    /// The free space once the journal has deleted all that it can.
    #[must_use]
    pub fn usable(&self) -> u64 {
        self.free.saturating_add(self.old + self.backup)
    }
}

fn size<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> u64 {
    entries.into_iter().map(|entry| entry.bytes).sum()
}
