//! Helpers for the journal's tests, which use simulated and real disks.

mod commit;
mod damage;
mod disk_errors;
mod power_loss;
mod snapshots;
mod space;

use std::future::Future;
use std::io::Read as _;
use std::time::Duration;

use crate::model::backoff::Backoff;

use super::{
    Disk, Durability, Files, Journal, Options, Position, Recovered, SimulatedDisk, Status,
    WriteSnapshot,
};

/// The recovered snapshot and the records after it.
#[derive(Debug, Default, PartialEq, Eq)]
struct Contents {
    snapshot: Option<String>,
    records: Vec<String>,
}

/// Timeouts that a slow machine does not reach, and fast retries.
fn options() -> Options {
    Options {
        commit_timeout: Duration::from_secs(60),
        probe: Backoff { initial: Duration::from_millis(1), max: Duration::from_millis(2) },
        ..Options::default()
    }
}

fn open(files: impl Files, options: Options) -> (Journal, Contents, Recovered) {
    let mut recovery = Journal::recover(files, options).unwrap();
    let snapshot = recovery.snapshot().map(|mut reader| {
        let mut text = String::new();
        reader.read_to_string(&mut text).unwrap();
        text
    });
    let mut contents = Contents { snapshot, records: Vec::new() };
    while let Some((_, record)) = recovery.next_record() {
        contents.records.push(String::from_utf8(record.to_vec()).unwrap());
    }
    let (journal, recovered) = recovery.finish().unwrap();
    (journal, contents, recovered)
}

/// What recovery would find after a power loss now.
fn recovered(disk: &SimulatedDisk) -> (Contents, Recovered) {
    let (_journal, contents, recovered) = open(disk.power_cut(0), options());
    (contents, recovered)
}

fn append(journal: &Journal, record: &str) -> Position {
    journal.append(record.as_bytes().to_vec())
}

/// Appends a record and waits until it is on disk.
async fn append_synced(journal: &Journal, record: &str) -> Position {
    let position = append(journal, record);
    assert_eq!(soon(journal.durable(position)).await, Durability::Synced);
    position
}

fn state(text: &str) -> WriteSnapshot {
    let text = text.to_owned();
    Box::new(move |file| file.write_all(text.as_bytes()))
}

/// Awaits `what`, and panics after 30s.
async fn soon<T>(what: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(30), what).await.expect("timed out after 30s")
}

/// Waits until `condition` holds for the journal.
async fn until(journal: &Journal, condition: impl Fn(&Journal) -> bool) {
    soon(async {
        while !condition(journal) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    })
    .await;
}

/// Writes `text` for every snapshot request until the journal is durable.
async fn repair(journal: &Journal, text: &str) {
    let mut status = journal.status_changes();
    soon(async {
        loop {
            tokio::select! {
                durable = status.wait_for(Status::is_durable) => return drop(durable.unwrap()),
                () = journal.snapshot_wanted() => journal.snapshot(state(text)),
            }
        }
    })
    .await;
}

/// Writes `state 1` and `state 2`, each after one record.
async fn write_two_snapshots(journal: &Journal) {
    for number in 1..=2 {
        append_synced(journal, "record").await;
        journal.snapshot(state(&format!("state {number}")));
        until(journal, |journal| journal.stats().snapshots == number).await;
    }
}
