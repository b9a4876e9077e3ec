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
    for entry in obsolete(entries, damaged) {
        let too_old = retention.since.is_some_and(|since| entry.modified < since);
        if total > retention.bytes || too_old {
            total -= entry.bytes;
            deletable.push(entry.name.clone());
        }
    }
    deletable
}

/// The files before the second-newest valid snapshot, oldest first. Excludes damaged files.
fn obsolete<'a>(entries: &'a [Entry], damaged: &BTreeSet<String>) -> Vec<&'a Entry> {
    let sort_key = |entry: &Entry| {
        FileKind::parse(entry.name.strip_suffix(DAMAGED_SUFFIX).unwrap_or(&entry.name))
            .map(|(kind, position)| (position, kind))
    };
    let mut files: Vec<((u64, FileKind), &Entry)> =
        entries.iter().filter_map(|entry| Some((sort_key(entry)?, entry))).collect();
    files.sort_by_key(|(sort_key, _)| *sort_key);
    let snapshots: Vec<u64> = files
        .iter()
        .filter(|((_, kind), entry)| *kind == FileKind::Snapshot && is_good(entry, damaged))
        .map(|((position, _), _)| *position)
        .collect();
    let needed_from = snapshots.len().checked_sub(2).and_then(|index| snapshots.get(index));
    let segments: Vec<u64> = files
        .iter()
        .filter(|((_, kind), _)| *kind == FileKind::Log)
        .map(|((first, _), _)| *first)
        .collect();
    let is_obsolete = |(position, kind): (u64, FileKind), entry: &Entry| {
        is_good(entry, damaged)
            && needed_from.is_some_and(|&from| match kind {
                FileKind::Snapshot => position < from,
                // The snapshot covers a segment if the next one starts no later than the first
                // uncovered record.
                FileKind::Log => {
                    segments.iter().any(|&first| first > position && first <= from + 1)
                }
            })
    };
    files
        .into_iter()
        .filter(|(sort_key, entry)| is_obsolete(*sort_key, entry))
        .map(|(_, entry)| entry)
        .collect()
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
