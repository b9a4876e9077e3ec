//! Recovery from journals whose checksums are valid, but which the engine cannot decode whole.

use std::io;
use std::path::Path;
use std::time::Duration;

use super::recovery::recover;
use super::set_aside::{mark_recovered, merge_set_aside};
use crate::engine::{Engine, Input, StoreLimits};
use crate::journal::{Disk, Files, Journal, Options, SetAside, SimulatedDisk};
use crate::model::{Alert, Destination, LabelSet, Timestamp};

const HOUR: Duration = Duration::from_hours(1);
/// A record of an unknown kind.
const UNREADABLE: &[u8] = &[1, 200, 0, 0];

fn minute(number: i64) -> Timestamp {
    Timestamp::from_unix(1_700_000_000 + number * 60, 0)
}

fn alert(name: &str, at: Timestamp) -> Alert {
    Alert {
        labels: LabelSet::from_iter([("alertname", name)]),
        annotations: LabelSet::default(),
        starts_at: at,
        ends_at: at + HOUR,
        updated_at: at,
        generator_url: "".into(),
        timeout: false,
    }
}

/// Returns the record of the push.
fn push(engine: &mut Engine, alert: Alert) -> Vec<u8> {
    engine
        .handle(alert.updated_at, Input::Alerts { alerts: vec![alert], path: None })
        .record
        .unwrap()
}

/// The record of one alert that is pushed `at` this time, and the snapshot after it.
fn pushed(at: Timestamp) -> (Vec<u8>, Vec<u8>) {
    let mut engine = Engine::new(StoreLimits::default());
    let record = push(&mut engine, alert("DiskFull", at));
    (record, engine.snapshot().into_bytes())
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

#[tokio::test]
async fn an_unreadable_record_costs_none_after_it() {
    let mut engine = Engine::new(StoreLimits::default());
    let [first, second] =
        ["DiskFull", "JobFailed"].map(|name| push(&mut engine, alert(name, minute(0))));
    // Only the first ten are logged.
    for count in [1, 11] {
        for position in 0..2 {
            let mut records = vec![&first[..], &second];
            records.splice(position..position, vec![UNREADABLE; count]);

            let disk = SimulatedDisk::new();
            write(disk.clone(), &records, None).await;
            assert_eq!(recovered_alerts(&disk), 2, "{count} at {position}");
        }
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
    for [damaged, first, second, third] in [[1, 2, 3, 4], [4, 1, 2, 3]] {
        let storage = tempfile::tempdir().unwrap();
        for (number, at) in [(first, minute(1)), (second, minute(3)), (third, minute(2))] {
            write(set_aside(storage.path(), number), &[&pushed(at).0], None).await;
        }
        write(set_aside(storage.path(), damaged), &[UNREADABLE, &pushed(minute(4)).0], None).await;

        let mut engine = Engine::new(StoreLimits::default());
        assert_eq!(merge_set_aside(&mut engine, storage.path(), minute(5), HOUR).len(), 3);
        assert_eq!(engine.firing(minute(5))[0].alert.ends_at, minute(3) + HOUR);
    }
}

#[tokio::test]
async fn what_was_pending_in_a_set_aside_journal_is_pending_again() {
    let forwarder = || {
        let mut engine = Engine::new(StoreLimits::default());
        let to = Destination { set: [1; 16], url: "http://am:9093/api/v2/alerts".into() };
        engine.handle(minute(0), Input::Destinations(vec![to]));
        engine
    };
    let fires_for = |name: &str, length: Duration| Alert {
        ends_at: minute(0) + length,
        ..alert(name, minute(0))
    };

    // The snapshot has the first four, and the log the resolve. The merge comes 2h later.
    let mut old = forwarder();
    push(&mut old, fires_for("Known", 3 * HOUR));
    let record = push(&mut old, alert("Over", minute(0)));
    push(&mut old, fires_for("Firing", 3 * HOUR));
    push(&mut old, Alert { timeout: true, ..alert("TimedOutEvent", minute(0)) });
    let (storage, snapshot) = (tempfile::tempdir().unwrap(), old.snapshot().into_bytes());
    write(set_aside(storage.path(), 1), &[&record], Some(snapshot)).await;
    let resolve = push(&mut old, fires_for("Resolved", Duration::ZERO));
    write(set_aside(storage.path(), 1), &[&resolve], None).await;

    let mut engine = forwarder();
    push(&mut engine, fires_for("Known", 3 * HOUR));
    merge_set_aside(&mut engine, storage.path(), minute(120), HOUR);
    let mut names = Vec::from_iter(engine.alerts().iter().map(|stored| stored.alert.name()));
    names.sort_unstable();
    assert_eq!(names, ["Firing", "Known", "Resolved", "TimedOutEvent"]);
    assert_eq!(engine.ledger().balance().pending, 4);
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
