//! Recovery from journals whose checksums are valid, but which the engine cannot decode whole.

use std::io;
use std::path::Path;
use std::time::Duration;

use super::recovery::recover;
use super::set_aside::{mark_recovered, merge_set_aside};
use crate::engine::{Engine, Event, StoreLimits};
use crate::journal::{Disk, Files, Journal, Options, SetAside, SimulatedDisk};
use crate::model::{Alert, LabelSet, Timestamp};

const HOUR: Duration = Duration::from_hours(1);
/// A record of an unknown kind.
const UNREADABLE: &[u8] = &[1, 200, 0, 0];

fn minute(number: i64) -> Timestamp {
    Timestamp::from_unix(1_700_000_000 + number * 60, 0)
}

/// The record of one alert that is pushed `at` this time, and the snapshot after it.
fn pushed(at: Timestamp) -> (Vec<u8>, Vec<u8>) {
    let alert = Alert {
        labels: LabelSet::from_iter([("alertname", "DiskFull")]),
        annotations: LabelSet::default(),
        starts_at: at,
        ends_at: at + HOUR,
        updated_at: at,
        generator_url: "".into(),
        timeout: false,
    };
    let mut engine = Engine::new(StoreLimits::default());
    let record = engine.handle(at, Event::Alerts { alerts: vec![alert], path: None }).record;
    (record.unwrap(), engine.snapshot().into_bytes())
}

fn open(files: impl Files) -> Journal {
    let options = Options { commit_timeout: HOUR, ..Options::default() };
    Journal::recover(files, options).unwrap().finish().unwrap().0
}

/// Adds `records` to the journal in `files`, and then `snapshot`.
async fn write(files: impl Files, records: &[&[u8]], snapshot: Option<Vec<u8>>) {
    let journal = open(files);
    for record in records {
        journal.durable(journal.append(record.to_vec())).await;
    }
    let snapshot = snapshot.ok_or_else(|| io::Error::other("no snapshot"));
    journal.close(Box::new(move |file| file.write_all(&snapshot?))).await;
}

fn recovered_alerts(disk: &SimulatedDisk) -> usize {
    let recovered = recover(disk.power_cut(0), Options::default(), &StoreLimits::default(), None);
    recovered.unwrap().engine.alerts().len()
}

fn set_aside(storage: &Path, number: i64) -> Disk {
    Disk::new(storage.join(format!("journal/set-aside-{number}")))
}

#[tokio::test]
async fn an_unreadable_record_costs_neither_the_records_nor_the_snapshot_before_it() {
    let (record, snapshot) = pushed(minute(0));
    for snapshot in [None, Some(snapshot)] {
        let disk = SimulatedDisk::new();
        write(disk.clone(), &[&record], snapshot).await;
        write(disk.clone(), &[UNREADABLE], None).await;
        assert_eq!(recovered_alerts(&disk), 1);
    }
}

/// A newer release may have resolved the alerts of the older files.
#[tokio::test]
async fn the_log_replaces_an_unreadable_snapshot_unless_a_newer_release_wrote_it() {
    let (record, mut newer) = pushed(minute(0));
    let version_at = b"tocsin".len();
    newer[version_at] = 200;
    for (snapshot, alerts) in [(Vec::new(), 1), (newer, 0)] {
        let disk = SimulatedDisk::new();
        write(disk.clone(), &[&record], Some(snapshot)).await;
        write(disk.clone(), &[UNREADABLE], None).await;
        assert_eq!(recovered_alerts(&disk), alerts);
    }
}

#[tokio::test]
async fn the_newest_set_aside_journal_that_is_whole_has_the_state_of_an_alert() {
    let storage = tempfile::tempdir().unwrap();
    for (number, at) in [(1, minute(1)), (2, minute(3)), (3, minute(2))] {
        write(set_aside(storage.path(), number), &[&pushed(at).0], None).await;
    }
    write(set_aside(storage.path(), 4), &[UNREADABLE, &pushed(minute(4)).0], None).await;

    let mut engine = Engine::new(StoreLimits::default());
    assert_eq!(merge_set_aside(&mut engine, storage.path(), minute(5), HOUR).len(), 3);
    assert_eq!(engine.firing(minute(5))[0].alert.ends_at, minute(3) + HOUR);
}

#[tokio::test(start_paused = true)]
async fn a_set_aside_journal_stays_unrecovered_until_a_snapshot_has_its_alerts() {
    let storage = tempfile::tempdir().unwrap();
    write(set_aside(storage.path(), 1), &[&pushed(minute(0)).0], None).await;
    let unrecovered = || SetAside::unrecovered(storage.path());
    let journal = open(SimulatedDisk::new());
    let marking = tokio::spawn(mark_recovered(unrecovered(), journal.clone()));
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(unrecovered().len(), 1);

    journal.snapshot(Box::new(|file| file.write_all(b"state")));
    marking.await.unwrap();
    assert_eq!(unrecovered().len(), 0);
}
