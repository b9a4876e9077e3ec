//! Retention: selects the files that recovery no longer needs for deletion, by size and age.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use super::files::Entry;
use super::frame::FileKind;

/// The name suffix of a damaged file.
pub(super) const DAMAGED_SUFFIX: &str = ".damaged";

/// Limits on the files that recovery no longer needs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Retention {
    /// The total size of all files, including those that recovery needs.
    pub(super) bytes: u64,
    /// Files last written before this time are deleted.
    pub(super) since: Option<SystemTime>,
}

impl Retention {
    /// Without `now`, only the size limit applies.
    pub(super) fn new(bytes: u64, age: Duration, now: Option<SystemTime>) -> Self {
        Self { bytes, since: now.and_then(|now| now.checked_sub(age)) }
    }
}

/// Returns the names of the files to delete, oldest first. `damaged` names the files that recovery
/// cannot rely on.
pub(super) fn deletable(
    entries: &[Entry],
    damaged: &BTreeSet<String>,
    retention: Retention,
) -> Vec<String> {
    let mut total: u64 = entries.iter().map(|entry| entry.bytes).sum();
    let mut deletable = Vec::new();
    for entry in superseded(entries, damaged, 2) {
        let too_old = retention.since.is_some_and(|since| entry.modified < since);
        if total > retention.bytes || too_old {
            total -= entry.bytes;
            deletable.push(entry.name.clone());
        }
    }
    deletable
}

/// The files before the last `snapshots` valid snapshots, oldest first. Excludes damaged files.
/// A snapshot always ends the active segment, so it covers every file that sorts before it.
pub(super) fn superseded<'a>(
    entries: &'a [Entry],
    damaged: &BTreeSet<String>,
    snapshots: usize,
) -> Vec<&'a Entry> {
    let good = entries.iter().filter(|entry| is_good(entry, damaged));
    let mut files: Vec<((FileKind, u64), &Entry)> =
        good.filter_map(|entry| Some((FileKind::parse(&entry.name)?, entry))).collect();
    files.sort_by_key(|((kind, position), _)| (*position, *kind));
    let indexes =
        files.iter().enumerate().filter(|(_, ((kind, _), _))| *kind == FileKind::Snapshot);
    let count = indexes.rev().nth(snapshots - 1).map_or(0, |(index, _)| index);
    files.into_iter().take(count).map(|(_, entry)| entry).collect()
}

fn is_good(entry: &Entry, damaged: &BTreeSet<String>) -> bool {
    !entry.name.ends_with(DAMAGED_SUFFIX) && !damaged.contains(&entry.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(names: &[(&str, u64)]) -> Vec<Entry> {
        let entry = |(index, (name, bytes)): (usize, &(&str, u64))| Entry {
            name: (*name).to_owned(),
            bytes: *bytes,
            modified: SystemTime::UNIX_EPOCH + Duration::from_secs(1_000 + index as u64),
        };
        names.iter().enumerate().map(entry).collect()
    }

    fn sample_files() -> Vec<Entry> {
        entries(&[
            ("00000000000000000001.log", 100),
            ("00000000000000000010.snapshot", 50),
            ("00000000000000000011.log", 100),
            ("00000000000000000020.snapshot", 50),
            ("00000000000000000021.log", 100),
            ("00000000000000000025.log", 100),
            ("00000000000000000030.snapshot", 50),
            ("00000000000000000031.log", 100),
            ("lock", 0),
        ])
    }

    #[test]
    fn the_last_two_snapshots_and_their_log_are_kept() {
        let deleted =
            deletable(&sample_files(), &BTreeSet::new(), Retention { bytes: 0, since: None });
        assert_eq!(
            deleted,
            [
                "00000000000000000001.log",
                "00000000000000000010.snapshot",
                "00000000000000000011.log"
            ]
        );
    }

    #[test]
    fn only_as_many_of_the_oldest_files_as_needed_are_deleted() {
        let deleted =
            deletable(&sample_files(), &BTreeSet::new(), Retention { bytes: 600, since: None });
        assert_eq!(deleted, ["00000000000000000001.log"]);
    }

    #[test]
    fn age_counts_from_the_last_write() {
        let since = SystemTime::UNIX_EPOCH + Duration::from_secs(1_002);
        let deleted = deletable(
            &sample_files(),
            &BTreeSet::new(),
            Retention { bytes: u64::MAX, since: Some(since) },
        );
        assert_eq!(deleted, ["00000000000000000001.log", "00000000000000000010.snapshot"]);
    }

    #[test]
    fn a_damaged_snapshot_is_not_one_of_the_last_two() {
        let damaged = BTreeSet::from(["00000000000000000030.snapshot".to_owned()]);
        let deleted = deletable(&sample_files(), &damaged, Retention { bytes: 0, since: None });
        assert_eq!(deleted, ["00000000000000000001.log"]);
    }

    #[test]
    fn damaged_files_are_never_deleted() {
        let mut files = sample_files();
        files[0].name.push_str(DAMAGED_SUFFIX);
        let not_yet_renamed = BTreeSet::from(["00000000000000000011.log".to_owned()]);
        let deleted = deletable(&files, &not_yet_renamed, Retention { bytes: 0, since: None });
        assert_eq!(deleted, ["00000000000000000010.snapshot"]);
    }
}
