//! A volume that is much smaller than the retention.

use super::*;

const CAPACITY: usize = 1_000_000;
const RECORD_BYTES: usize = 5_000;

fn small_volume() -> (SimulatedDisk, Journal) {
    let disk = SimulatedDisk::new();
    disk.set_capacity(CAPACITY as u64);
    let (journal, ..) = open(disk.clone(), options());
    (disk, journal)
}

/// Appends a record as an owner whose state has `state_bytes`, and waits for any snapshot.
async fn step(journal: &Journal, state_bytes: usize) -> Durability {
    let durability = soon(journal.durable(append(journal, &"r".repeat(RECORD_BYTES)))).await;
    if durability == Durability::Synced {
        // The commit is reported before the snapshot is requested; this waits for both.
        let before = journal.stats();
        if tokio::time::timeout(Duration::ZERO, journal.snapshot_wanted()).await.is_ok() {
            journal.snapshot(state(&"s".repeat(state_bytes)));
            let attempts = before.snapshots + before.snapshot_failures;
            until(journal, |journal| {
                let stats = journal.stats();
                stats.snapshots + stats.snapshot_failures > attempts
            })
            .await;
        }
    }
    durability
}

#[tokio::test]
async fn the_journal_stays_durable_while_two_snapshots_fit() {
    for state_bytes in [100, CAPACITY / 10, CAPACITY * 2 / 5] {
        let (disk, journal) = small_volume();
        for number in 1..=3 * CAPACITY / RECORD_BYTES {
            let state_bytes = state_bytes.min(number * RECORD_BYTES);
            assert_eq!(step(&journal, state_bytes).await, Durability::Synced, "record {number}");
            if number % 25 == 0 {
                let (_, report) = recovered(&disk);
                assert_eq!((report.last, report.missing), (Position(number as u64), 0));
            }
        }
        let stats = journal.stats();
        assert_eq!((stats.failures, stats.snapshot_failures), (0, 0));
        assert!(stats.snapshots < 60, "{} snapshots", stats.snapshots);
    }
}

#[tokio::test]
async fn a_state_that_outgrew_the_volume_is_durable_again_once_it_shrinks() {
    let (disk, journal) = small_volume();
    let mut state_bytes = 0;
    while step(&journal, state_bytes).await == Durability::Synced {
        state_bytes += RECORD_BYTES;
        assert!(state_bytes < 2 * CAPACITY, "the volume has no limit");
    }
    let smaller = "s".repeat(CAPACITY / 10);
    repair(&journal, &smaller).await;
    append_synced(&journal, "after").await;
    let contents = recovered(&disk).0;
    assert!(contents.snapshot == Some(smaller));
    assert_eq!(contents.records, ["after"]);
}
