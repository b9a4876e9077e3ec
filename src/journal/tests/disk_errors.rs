//! A disk that fails, fills up or hangs: callers do not block, nothing is falsely reported as
//! synced, and all accepted data reaches the disk once it recovers.

use std::io::{self, ErrorKind};
use std::sync::mpsc;
use std::task::{Context, Waker};

use super::*;
use crate::journal::Error;

fn reason(journal: &Journal) -> String {
    match &journal.status() {
        Status::NotDurable { reason, .. } => reason.clone(),
        status => panic!("the journal is {status:?}"),
    }
}

fn wants_snapshot(journal: &Journal) -> bool {
    let wanted = std::pin::pin!(journal.snapshot_wanted());
    wanted.poll(&mut Context::from_waker(Waker::noop())).is_ready()
}

async fn broken(journal: &Journal) {
    soon(journal.status_changes().wait_for(|status| !status.is_durable())).await.unwrap();
}

/// Breaks the disk, appends, repairs the disk and checks that nothing is lost.
async fn survives(break_it: impl Fn(&SimulatedDisk, bool), expected_reason: &str) {
    let disk = SimulatedDisk::new();
    let (journal, ..) = open(disk.clone(), options());
    append_synced(&journal, "before").await;

    break_it(&disk, true);
    let lost = append(&journal, "while broken");
    assert_eq!(soon(journal.durable(lost)).await, Durability::Memory);
    let at_once = append(&journal, "known to be broken");
    assert_eq!(soon(journal.durable(at_once)).await, Durability::Memory);
    assert!(reason(&journal).contains(expected_reason), "{}", reason(&journal));
    until(&journal, |journal| journal.stats().failures > 3).await;
    assert!(!wants_snapshot(&journal), "not before the disk works");
    assert_eq!(recovered(&disk).0.records, ["before"]);

    break_it(&disk, false);
    repair(&journal, "before, while broken, known to be broken").await;
    assert_eq!(soon(journal.durable(at_once)).await, Durability::Synced, "the snapshot covers it");
    append_synced(&journal, "after").await;

    let (contents, report) = recovered(&disk);
    assert_eq!(contents.snapshot.as_deref(), Some("before, while broken, known to be broken"));
    assert_eq!(contents.records, ["after"]);
    assert_eq!((report.missing, report.damaged), (0, vec![]));
    let stats = journal.stats();
    assert_eq!((stats.appended, stats.discarded, stats.synced), (4, 2, 2));
}

#[tokio::test]
async fn a_full_disk_loses_nothing() {
    let error = |broken: bool| broken.then_some(ErrorKind::StorageFull);
    survives(|disk, broken| disk.fail_writes(error(broken)), "no storage space").await;
}

#[tokio::test]
async fn a_failed_sync_is_not_retried_on_the_same_file() {
    let error = |broken: bool| broken.then_some(ErrorKind::Other);
    survives(|disk, broken| disk.fail_syncs(error(broken)), "cannot sync memory/").await;
}

#[tokio::test]
async fn a_second_failure_is_reported_and_repaired_like_the_first() {
    type Fault = fn(&SimulatedDisk, bool);
    let faults: [Fault; 3] = [
        |disk, is_on| disk.fail_writes(is_on.then_some(ErrorKind::StorageFull)),
        |disk, is_on| disk.fail_writes(is_on.then_some(ErrorKind::ReadOnlyFilesystem)),
        |disk, is_on| disk.fail_syncs(is_on.then_some(ErrorKind::Other)),
    ];
    for (first, second) in faults.into_iter().flat_map(|first| faults.map(|next| (first, next))) {
        let disk = SimulatedDisk::new();
        let (journal, ..) = open(disk.clone(), options());
        append_synced(&journal, "before").await;

        for (fault, state) in [(first, "first"), (second, "second")] {
            fault(&disk, true);
            assert_eq!(soon(journal.durable(append(&journal, "lost"))).await, Durability::Memory);
            broken(&journal).await;

            fault(&disk, false);
            repair(&journal, state).await;
            append_synced(&journal, "after").await;
            assert_eq!(
                recovered(&disk).0,
                Contents { snapshot: Some(state.to_owned()), records: vec!["after".to_owned()] }
            );
        }
    }
}

/// A journal whose disk has become slow, and still hangs in the sync of the record `first`.
async fn slow(options: Options) -> (SimulatedDisk, Journal) {
    let disk = SimulatedDisk::new();
    let commit_timeout = Duration::from_millis(200);
    let (journal, ..) = open(disk.clone(), Options { commit_timeout, ..options });
    disk.hang_syncs(true);
    assert_eq!(soon(journal.durable(append(&journal, "first"))).await, Durability::Memory);
    assert!(matches!(journal.status(), Status::Slow { .. }), "{:?}", journal.status());
    (disk, journal)
}

#[tokio::test]
async fn a_slow_disk_gets_every_record_and_is_durable_again_while_idle() {
    let (disk, journal) = slow(options()).await;
    assert_eq!(soon(journal.durable(append(&journal, "second"))).await, Durability::Memory);
    // Both records have waited too long to show that the disk is fast.
    tokio::time::sleep(Duration::from_millis(200)).await;
    disk.hang_syncs(false);
    soon(journal.status_changes().wait_for(Status::is_durable)).await.unwrap();
    assert!(!wants_snapshot(&journal));
    assert_eq!(recovered(&disk).0.records, ["first", "second"]);

    disk.hang_syncs(true);
    assert_eq!(soon(journal.durable(append(&journal, "third"))).await, Durability::Memory);
    disk.hang_syncs(false);
}

#[tokio::test]
async fn the_queue_of_a_slow_disk_is_bounded() {
    let (disk, journal) = slow(Options { buffer_bytes: 100, ..options() }).await;
    for _ in 0..3 {
        append(&journal, &"x".repeat(60));
    }
    assert_eq!(reason(&journal), "more than 100 bytes are waiting to be written");
    assert_eq!(journal.stats().queued_bytes, 0);
    disk.hang_syncs(false);
}

#[tokio::test]
async fn the_watchdog_detects_a_hung_sync() {
    let disk = SimulatedDisk::new();
    let limit = Duration::from_millis(500);
    let limits = Options { commit_timeout: limit, hang_timeout: limit, ..options() };
    let (journal, ..) = open(disk.clone(), limits);
    append_synced(&journal, "before").await;

    disk.hang_syncs(true);
    let begun = tokio::time::Instant::now();
    let hanging = append(&journal, "while it hangs");
    assert_eq!(soon(journal.durable(hanging)).await, Durability::Memory);
    let waited = begun.elapsed();
    assert!(waited >= limit - Duration::from_millis(10), "returned after {waited:?}");
    until(&journal, |journal| matches!(journal.status(), Status::NotDurable { .. })).await;
    assert_eq!(reason(&journal), "no sync finished within 500ms");
    let later = append(&journal, "known to hang");
    assert_eq!(soon(journal.durable(later)).await, Durability::Memory);
    assert!(!wants_snapshot(&journal), "the writer is still blocked");

    disk.hang_syncs(false);
    repair(&journal, "before, while it hangs, known to hang").await;
    append_synced(&journal, "after").await;
    let (contents, report) = recovered(&disk);
    assert_eq!(contents.snapshot.as_deref(), Some("before, while it hangs, known to hang"));
    assert_eq!(contents.records, ["after"]);
    assert_eq!((report.missing, report.damaged), (0, vec![]));
}

#[tokio::test]
async fn the_watchdog_covers_deferred_records() {
    let disk = SimulatedDisk::new();
    disk.hang_syncs(true);
    let limit = Duration::from_millis(50);
    let (journal, ..) = open(disk.clone(), Options { commit_timeout: limit, ..options() });
    journal.append_later(b"outcome".to_vec());
    broken(&journal).await;
    disk.hang_syncs(false);
}

#[tokio::test]
async fn a_full_buffer_discards_records_until_a_snapshot() {
    let disk = SimulatedDisk::new();
    let (journal, ..) = open(disk.clone(), Options { buffer_bytes: 100, ..options() });
    append_synced(&journal, "before").await;
    disk.hang_syncs(true);
    append(&journal, "in flight");
    until(&journal, |journal| journal.stats().queued == 0).await;
    let queued = append(&journal, &"x".repeat(60));
    assert!(journal.status().is_durable());
    let over = append(&journal, &"y".repeat(60));
    assert_eq!(soon(journal.durable(queued)).await, Durability::Memory);
    assert_eq!(soon(journal.durable(over)).await, Durability::Memory);
    assert_eq!(reason(&journal), "more than 100 bytes are waiting to be written");
    let stats = journal.stats();
    assert_eq!((stats.discarded, stats.queued_bytes), (2, 0));
    disk.hang_syncs(false);
    repair(&journal, "all").await;
    assert_eq!(recovered(&disk).0.snapshot.as_deref(), Some("all"));
}

#[tokio::test]
async fn a_record_longer_than_the_buffer_is_covered_by_a_snapshot() {
    let disk = SimulatedDisk::new();
    let (journal, ..) = open(disk.clone(), Options { buffer_bytes: 10, ..options() });
    let position = append(&journal, "more than ten bytes");
    assert_eq!(soon(journal.durable(position)).await, Durability::Memory);
    repair(&journal, "more than ten bytes").await;
    append_synced(&journal, "short").await;
    assert_eq!(
        recovered(&disk).0,
        Contents {
            snapshot: Some("more than ten bytes".to_owned()),
            records: vec!["short".to_owned()]
        }
    );
}

#[tokio::test]
async fn records_behind_a_repairing_snapshot_are_kept() {
    let disk = SimulatedDisk::new();
    disk.fail_writes(Some(ErrorKind::StorageFull));
    let (journal, ..) = open(disk.clone(), options());
    append(&journal, "first");
    broken(&journal).await;
    disk.fail_writes(None);
    soon(journal.snapshot_wanted()).await;
    disk.hang_syncs(true);
    journal.snapshot(state("first"));
    let behind = append(&journal, "behind");
    assert_eq!(
        soon(journal.durable(behind)).await,
        Durability::Memory,
        "returns immediately while not durable"
    );
    disk.hang_syncs(false);
    soon(journal.status_changes().wait_for(Status::is_durable)).await.unwrap();
    assert_eq!(soon(journal.durable(behind)).await, Durability::Synced);
    assert_eq!(
        recovered(&disk).0,
        Contents { snapshot: Some("first".to_owned()), records: vec!["behind".to_owned()] }
    );
}

/// A snapshot started before a failure does not cover the records lost in it.
#[tokio::test]
async fn an_older_snapshot_repairs_nothing() {
    let disk = SimulatedDisk::new();
    let (journal, ..) = open(disk.clone(), options());
    append_synced(&journal, "one").await;
    let (resume, wait) = mpsc::channel::<()>();
    journal.snapshot(Box::new(move |file| {
        wait.recv().map_err(io::Error::other)?;
        file.write_all(b"one")
    }));
    append_synced(&journal, "two").await;
    disk.fail_syncs(Some(ErrorKind::Other));
    let lost = append(&journal, "three");
    broken(&journal).await;
    disk.fail_syncs(None);
    soon(journal.snapshot_wanted()).await;

    let (resume_again, wait) = mpsc::channel::<()>();
    journal.snapshot(Box::new(move |file| {
        wait.recv().map_err(io::Error::other)?;
        file.write_all(b"one, two, three")
    }));
    resume.send(()).unwrap();
    until(&journal, |journal| journal.stats().snapshots == 1).await;
    assert!(!journal.status().is_durable());
    assert_eq!(soon(journal.durable(lost)).await, Durability::Memory);

    resume_again.send(()).unwrap();
    soon(journal.status_changes().wait_for(Status::is_durable)).await.unwrap();
    assert_eq!(recovered(&disk).0.snapshot.as_deref(), Some("one, two, three"));
}

#[tokio::test]
async fn a_full_disk_does_not_prevent_startup() {
    let disk = SimulatedDisk::new();
    disk.fail_writes(Some(ErrorKind::StorageFull));
    let (journal, ..) = open(disk.clone(), options());
    let position = append(&journal, "alert");
    assert_eq!(soon(journal.durable(position)).await, Durability::Memory);
    disk.fail_writes(None);
    repair(&journal, "alert").await;
    assert_eq!(recovered(&disk).0.snapshot.as_deref(), Some("alert"));
}

#[tokio::test]
async fn a_read_only_directory_is_recovered_and_locked() {
    let disk = SimulatedDisk::new();
    let (journal, ..) = open(disk.clone(), options());
    append_synced(&journal, "before").await;
    soon(journal.close(state("before"))).await;
    disk.fail_writes(Some(ErrorKind::ReadOnlyFilesystem));
    let (journal, contents, _) = open(disk.clone(), options());
    assert_eq!(contents.snapshot.as_deref(), Some("before"));
    assert!(reason(&journal).contains("read-only"), "{}", reason(&journal));
    assert!(matches!(Journal::recover(disk.clone(), options()), Err(Error::Locked { .. })));
    disk.fail_writes(None);
    repair(&journal, "before, after").await;
    assert_eq!(journal.stats().set_aside, None);
    assert_eq!(recovered(&disk).0.snapshot.as_deref(), Some("before, after"));
}

#[tokio::test]
async fn a_hung_disk_does_not_prevent_startup() {
    let disk = SimulatedDisk::new();
    let (journal, ..) = open(disk.clone(), options());
    append_synced(&journal, "before").await;
    soon(journal.close(state("before"))).await;
    disk.hang_syncs(true);
    let (journal, contents, _) =
        open(disk.clone(), Options { startup_timeout: Duration::from_millis(10), ..options() });
    assert_eq!(contents, Contents::default());
    assert_eq!(reason(&journal), "memory did not respond within 10ms");
    disk.hang_syncs(false);
    repair(&journal, "after").await;
    assert!(journal.stats().set_aside.is_some_and(|aside| aside.contains("memory/set-aside-1")));
    assert_eq!(recovered(&disk).0.snapshot.as_deref(), Some("after"));

    // A later failure must not set the new journal aside too.
    disk.fail_writes(Some(ErrorKind::Other));
    append(&journal, "fails");
    broken(&journal).await;
    disk.fail_writes(None);
    soon(journal.snapshot_wanted()).await;
    assert_eq!(recovered(&disk).0.snapshot.as_deref(), Some("after"));
}

#[tokio::test]
async fn a_full_disk_deletes_obsolete_files() {
    let disk = SimulatedDisk::new();
    let (journal, ..) = open(disk.clone(), options());
    for number in 1..=4 {
        append_synced(&journal, "record").await;
        journal.snapshot(state("state"));
        until(&journal, |journal| journal.stats().snapshots == number).await;
    }
    assert_eq!(disk.list().unwrap().len(), 8);
    disk.fail_writes(Some(ErrorKind::StorageFull));
    append(&journal, "too much");
    broken(&journal).await;
    let kept = |disk: &SimulatedDisk| {
        disk.list()
            .unwrap()
            .into_iter()
            .map(|entry| entry.name)
            .filter(|name| !name.ends_with(".tmp"))
            .collect()
    };
    let kept: Vec<String> = kept(&disk);
    assert_eq!(kept, ["00000000000000000004.snapshot"]);
}

/// The last snapshot's name may not survive a power loss.
#[tokio::test]
async fn a_full_disk_that_cannot_sync_keeps_the_previous_snapshot() {
    let disk = SimulatedDisk::new();
    let (journal, ..) = open(disk.clone(), options());
    write_two_snapshots(&journal).await;
    disk.fail_syncs(Some(ErrorKind::Other));
    disk.fail_writes(Some(ErrorKind::StorageFull));
    append(&journal, "too much");
    broken(&journal).await;
    assert!(disk.read("00000000000000000001.snapshot").is_some());
}
