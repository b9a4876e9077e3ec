//! Torn writes, corrupt segments and corrupt snapshots: startup succeeds and loses as little as
//! possible.

use super::*;
use crate::journal::frame::{
    FILE_HEADER_BYTES, FRAME_HEADER_BYTES, FileKind, FrameKind, file_header, push_frame,
};

const FIRST: &str = "00000000000000000001.log";

/// A disk with one segment of three records, each in its own commit.
async fn three_records() -> SimulatedDisk {
    let disk = SimulatedDisk::new();
    let (journal, ..) = open(disk.clone(), options());
    for record in ["one", "two", "three"] {
        append_synced(&journal, record).await;
    }
    disk.power_cut(0)
}

/// The offset of record `number` in the segment of [`three_records`].
fn offset(number: usize) -> usize {
    FILE_HEADER_BYTES + [0, 3, 6, 11][number] + number * FRAME_HEADER_BYTES
}

#[tokio::test]
async fn a_truncated_segment_keeps_its_complete_records() {
    let whole = three_records().await.read(FIRST).unwrap();
    assert_eq!(whole.len(), offset(3));
    for length in 0..=whole.len() {
        let disk = SimulatedDisk::new();
        disk.replace(FIRST, whole[..length].to_vec());
        let (journal, contents, report) = open(disk.clone(), options());
        let expected = (0..3).filter(|number| length >= offset(number + 1)).count();
        assert_eq!(contents.records, ["one", "two", "three"][..expected], "cut at {length}");
        assert_eq!((report.missing, report.damaged), (0, vec![]), "cut at {length}");
        assert_eq!(append_synced(&journal, "next").await.get(), expected as u64 + 1);

        let (contents, report) = recovered(&disk);
        assert_eq!(contents.records[expected..], ["next"], "cut at {length}");
        assert_eq!(
            (report.missing, report.cut_bytes, report.damaged),
            (0, 0, vec![]),
            "cut at {length}"
        );
    }
}

#[tokio::test]
async fn a_corrupt_byte_loses_at_most_one_record() {
    let whole = three_records().await.read(FIRST).unwrap();
    for at in 0..whole.len() {
        let mut bytes = whole.clone();
        bytes[at] ^= 0x10;
        let disk = SimulatedDisk::new();
        disk.replace(FIRST, bytes);
        let (contents, report) = recovered(&disk);
        let expected: &[&str] = match at {
            at if at < offset(0) => &["one", "two", "three"],
            at if at < offset(1) => &["two", "three"],
            at if at < offset(2) => &["one", "three"],
            _ => &["one", "two"],
        };
        assert_eq!(contents.records, expected, "byte {at}");
        if at < offset(2) {
            assert_eq!(report.damaged, [FIRST], "byte {at}");
            assert_eq!(report.missing, u64::from(at >= offset(0)), "byte {at}");
        } else {
            // Damage in the last commit is indistinguishable from a torn write.
            assert!(report.damaged.is_empty() && report.cut_bytes > 0, "byte {at}");
        }
    }
}

#[tokio::test]
async fn damage_is_counted_and_set_aside_once_a_snapshot_replaces_it() {
    let disk = three_records().await;
    let mut bytes = disk.read(FIRST).unwrap();
    bytes[offset(1) + FRAME_HEADER_BYTES] = b'T';
    disk.replace(FIRST, bytes.clone());

    let (journal, contents, report) = open(disk.clone(), options());
    assert_eq!(contents.records, ["one", "three"]);
    assert_eq!((report.missing, report.last), (1, Position(3)));
    let stats = journal.stats();
    assert_eq!((stats.damaged_records, stats.damaged_files), (1, 1));
    assert!(journal.status().is_durable(), "old damage does not affect new records");
    assert_eq!(disk.read(FIRST).unwrap(), bytes, "nothing is thrown away before a snapshot");

    soon(journal.snapshot_wanted()).await;
    journal.snapshot(state("one and three"));
    append_synced(&journal, "four").await;
    until(&journal, |_| disk.read("00000000000000000001.log.damaged").is_some()).await;
    let (contents, report) = recovered(&disk);
    assert_eq!(contents.snapshot.as_deref(), Some("one and three"));
    assert_eq!(contents.records, ["four"]);
    assert_eq!((report.missing, report.damaged), (0, vec![]));
}

#[tokio::test]
async fn an_unfinished_commit_with_a_hole_is_truncated() {
    let disk = SimulatedDisk::new();
    let (journal, ..) = open(disk.clone(), options());
    append_synced(&journal, "synced").await;
    for record in ["a", "b"] {
        journal.append_later(record.as_bytes().to_vec());
    }
    append_synced(&journal, "c").await;
    assert_eq!(journal.stats().commits, 2);
    let mut bytes = disk.read(FIRST).unwrap();
    // The page with "a" never reached the disk, but the later ones did.
    let hole = FILE_HEADER_BYTES + FRAME_HEADER_BYTES + "synced".len();
    bytes[hole..hole + FRAME_HEADER_BYTES + 1].fill(0);
    disk.replace(FIRST, bytes);

    let (contents, report) = recovered(&disk);
    assert_eq!(contents.records, ["synced"]);
    assert_eq!((report.missing, report.damaged), (0, vec![]));
    assert!(report.cut_bytes > 0);
}

#[tokio::test]
async fn a_missing_segment_is_counted() {
    let disk = SimulatedDisk::new();
    let (journal, ..) = open(disk.clone(), Options { segment_bytes: 1, ..options() });
    for record in ["one", "two", "three"] {
        append_synced(&journal, record).await;
    }
    let disk = disk.power_cut(0);
    disk.remove("00000000000000000002.log").unwrap();
    let (journal, contents, report) = open(disk, options());
    assert_eq!(contents.records, ["one", "three"]);
    assert_eq!(report.missing, 1);
    soon(journal.snapshot_wanted()).await;
}

#[tokio::test]
async fn a_torn_end_before_the_next_segment_is_not_damage() {
    let disk = three_records().await;
    let mut bytes = disk.read(FIRST).unwrap();
    bytes.extend_from_slice(b"a commit that failed");
    disk.replace(FIRST, bytes);
    let mut second = file_header(FileKind::Log, 4).to_vec();
    push_frame(&mut second, 4, FrameKind::Commit, 4, b"four");
    disk.replace("00000000000000000004.log", second);
    let (contents, report) = recovered(&disk);
    assert_eq!(contents.records, ["one", "two", "three", "four"]);
    assert_eq!((report.missing, report.damaged), (0, vec![]));
}

#[tokio::test]
async fn a_damaged_snapshot_falls_back_to_the_one_before_and_its_log() {
    let disk = SimulatedDisk::new();
    let (journal, ..) = open(disk.clone(), options());
    for number in 1..=2 {
        append_synced(&journal, &format!("record {number}")).await;
        journal.snapshot(state(&format!("state {number}")));
        until(&journal, |journal| journal.stats().snapshots == number).await;
    }
    append_synced(&journal, "record 3").await;
    let disk = disk.power_cut(0);
    let name = "00000000000000000002.snapshot";
    let whole = disk.read(name).unwrap();
    let damages = (0..whole.len()).map(|length| whole[..length].to_vec());
    let changes = (0..whole.len()).map(|at| {
        let mut bytes = whole.clone();
        bytes[at] ^= 1;
        bytes
    });
    for bytes in damages.chain(changes) {
        let disk = disk.power_cut(0);
        disk.replace(name, bytes);
        let (contents, report) = recovered(&disk);
        assert_eq!(contents.snapshot.as_deref(), Some("state 1"));
        assert_eq!(contents.records, ["record 2", "record 3"]);
        assert_eq!((report.missing, report.damaged), (0, vec![name.to_owned()]));
    }
}

#[tokio::test]
async fn the_owner_can_reject_a_snapshot() {
    let disk = SimulatedDisk::new();
    let (journal, ..) = open(disk.clone(), options());
    append_synced(&journal, "record").await;
    assert_eq!(soon(journal.close(state("not what the owner can read"))).await, Durability::Synced);

    let mut recovery = Journal::recover(disk, options()).unwrap();
    assert!(recovery.snapshot().is_some());
    recovery.reject_snapshot("unknown field 7");
    assert!(recovery.snapshot().is_none());
    assert_eq!(recovery.next_record(), Some((Position(1), &b"record"[..])));
    assert_eq!(recovery.next_record(), None);
    let (journal, report) = recovery.finish().unwrap();
    assert_eq!(report.snapshot, None);
    assert_eq!(report.damaged, ["00000000000000000001.snapshot"]);
    assert_eq!(append(&journal, "next"), Position(2));
}

#[tokio::test]
async fn a_journal_of_a_newer_format_is_set_aside_and_an_empty_one_begins() {
    let disk = three_records().await;
    let mut bytes = disk.read(FIRST).unwrap();
    bytes[8] = 2;
    let checksum = xxhash_rust::xxh64::xxh64(&bytes[..24], 0);
    bytes[24..32].copy_from_slice(&checksum.to_le_bytes());
    disk.replace(FIRST, bytes.clone());
    disk.fail_writes(Some(std::io::ErrorKind::StorageFull));
    let (journal, contents, recovered) = open(disk.clone(), options());
    assert_eq!((contents, recovered), (Contents::default(), Recovered::default()));
    assert_eq!(disk.read(FIRST).as_ref(), Some(&bytes), "not before it can be moved");
    disk.fail_writes(None);
    repair(&journal, "state").await;
    append_synced(&journal, "alert").await;
    let aside = journal.stats().set_aside.unwrap();
    let reason = "00000000000000000001.log was written by a newer version, in format 2; this version reads format 1";
    assert_eq!(
        aside,
        format!(
            "the previous journal could not be read ({reason}); it is kept in memory/set-aside-1 until you delete it"
        )
    );
    assert_eq!(disk.read(&format!("set-aside-1/{FIRST}")), Some(bytes));
    let (contents, _) = self::recovered(&disk);
    assert_eq!((contents.snapshot.as_deref(), contents.records.len()), (Some("state"), 1));
}

#[test]
fn other_files_are_left_alone_and_temporary_ones_removed() {
    let disk = SimulatedDisk::new();
    for name in [
        "notes.txt",
        "1.log",
        "00000000000000000001.log.damaged",
        "00000000000000000009.snapshot.tmp",
    ] {
        disk.replace(name, b"something".to_vec());
    }
    let (_journal, contents, _) = open(disk.clone(), options());
    assert_eq!(contents, Contents::default());
    assert!(disk.read("00000000000000000009.snapshot.tmp").is_none());
    assert_eq!(disk.list().unwrap().len(), 3);
}

#[tokio::test]
async fn damage_at_the_end_of_an_older_segment_is_kept_rather_than_truncated() {
    let disk = three_records().await;
    let (journal, ..) = open(disk.clone(), options());
    append_synced(&journal, "four").await;
    let mut bytes = disk.read(FIRST).unwrap();
    bytes[offset(3) - 1] ^= 1;
    disk.replace(FIRST, bytes);

    let (contents, report) = recovered(&disk);
    assert_eq!(contents.records, ["one", "two", "four"]);
    assert_eq!((report.cut_bytes, report.damaged), (0, vec![FIRST.to_owned()]));
}

#[tokio::test]
async fn a_hole_in_the_last_commit_of_an_older_segment_costs_only_its_record() {
    let mut bytes = file_header(FileKind::Log, 1).to_vec();
    push_frame(&mut bytes, 1, FrameKind::Commit, 1, b"one");
    push_frame(&mut bytes, 1, FrameKind::Record, 2, b"two");
    bytes[offset(1) - 1] ^= 1;
    let disk = SimulatedDisk::new();
    disk.replace(FIRST, bytes);
    disk.replace(&FileKind::Log.name(3), file_header(FileKind::Log, 3).to_vec());
    assert_eq!(recovered(&disk).0.records, ["two"]);
}

#[tokio::test]
async fn positions_continue_after_a_damaged_snapshot_whose_log_is_gone() {
    let disk = SimulatedDisk::new();
    disk.replace(&FileKind::Snapshot.name(7), b"damaged".to_vec());
    let (journal, ..) = open(disk, options());
    assert_eq!(append_synced(&journal, "next").await.get(), 8);
}

#[tokio::test]
async fn a_segment_that_may_not_be_read_sets_the_journal_aside_whole() {
    let disk = three_records().await;
    let bytes = disk.read(FIRST);
    disk.fail_opens(FIRST, std::io::ErrorKind::PermissionDenied);
    let (journal, ..) = open(disk.clone(), options());
    assert!(journal.stats().set_aside.unwrap().contains("no permission to read"));
    assert_eq!(disk.read(&format!("set-aside-1/{FIRST}")), bytes);
}

#[tokio::test]
async fn a_segment_that_cannot_be_opened_is_reported_and_not_overwritten() {
    let disk = three_records().await;
    let bytes = disk.read(FIRST);
    disk.fail_opens(FIRST, std::io::ErrorKind::Other);
    let (journal, _, report) = open(disk.clone(), options());
    assert_eq!(report.damaged, [FIRST]);
    append_synced(&journal, "next").await;
    assert_eq!(disk.read(FIRST), bytes);
}

#[tokio::test]
async fn the_log_replaces_a_snapshot_that_becomes_unreadable_during_recovery() {
    let disk = three_records().await;
    let (journal, ..) = open(disk.clone(), options());
    soon(journal.close(state("all"))).await;

    let (journal, ..) = open(disk.clone(), options());
    append_synced(&journal, "four").await;
    let disk = disk.power_cut(0);

    let mut recovery = Journal::recover(disk.clone(), options()).unwrap();
    disk.fail_opens(&FileKind::Snapshot.name(3), std::io::ErrorKind::Other);
    assert!(recovery.snapshot().is_none());
    assert_eq!(recovery.next_record(), Some((Position(1), &b"one"[..])));
}
