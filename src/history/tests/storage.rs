//! The file on disk: locks, damage, upgrades, backups and size limits.

use super::*;

#[test]
fn a_locked_file_neither_blocks_nor_loses_events() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    history.record([notified(1, 30, "First", RequestStatus::Accepted)]);
    outcomes(&history, &Search::default(), 1);
    let other = Connection::open(directory.path().join(FILE_NAME)).unwrap();
    other.execute_batch("BEGIN IMMEDIATE").unwrap();
    for number in 2..100 {
        history.record([notified(number, 30, "Next", RequestStatus::Accepted)]);
    }
    let deadline = Instant::now() + Duration::from_secs(60);
    while history.health().error.is_none() {
        assert!(Instant::now() < deadline, "the error is never reported");
        std::thread::sleep(Duration::from_millis(20));
    }
    assert!(matches!(history.gaps().unwrap()[..], [Gap::Queued(since, _)] if since == later(30)));
    other.execute_batch("ROLLBACK").unwrap();
    while history.search(&Search::default()).unwrap().counts["notified"] < 99
        || history.health().error.is_some()
    {
        assert!(Instant::now() < deadline, "{:?}", history.health());
        std::thread::sleep(Duration::from_millis(20));
    }
    assert_eq!(history.health().dropped, 0);
}

/// Starts, records one notification and stops. Returns the alert names of all notifications, newest
/// first.
fn run_once(directory: &Path, seconds: u64, name: &str) -> Vec<String> {
    let history = start(directory);
    history.record([notified(seconds, seconds, name, RequestStatus::Accepted)]);
    history.stop_within(Duration::from_mins(1));
    history
        .search(&Search::default())
        .unwrap()
        .entries
        .into_iter()
        .map(|entry| entry.alertname)
        .collect()
}

#[test]
fn damaged_files_are_kept_and_never_overwritten() {
    let directory = tempfile::tempdir().unwrap();
    let contents =
        ["first", "second"].map(|name| format!("{name} file that is no database").repeat(100));
    for content in &contents {
        std::fs::write(directory.path().join(FILE_NAME), content).unwrap();
        assert_eq!(run_once(directory.path(), 30, "Disk"), ["Disk"]);
    }
    let kept = unreadable_files(directory.path());
    assert_eq!(
        kept,
        ["history.db.damaged", "history.db.damaged-2"].map(|name| directory.path().join(name))
    );
    assert_eq!(
        kept.iter().map(|path| std::fs::read_to_string(path).unwrap()).collect::<Vec<_>>(),
        contents
    );
}

#[test]
fn the_number_of_damaged_files_is_limited() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join(FILE_NAME);
    let renamed = (0..11).map(|_| {
        std::fs::write(&path, "damaged").unwrap();
        file::set_aside(&path).is_ok()
    });
    assert_eq!(renamed.filter(|is_ok| *is_ok).count(), 10);
    assert!(path.exists());
}

#[test]
fn a_newer_file_is_untouched_and_opens_after_the_next_upgrade() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join(FILE_NAME);
    let set_version = |version: i64| {
        let connection = Connection::open(&path).unwrap();
        // As after a kill, the version is only in the write-ahead log.
        connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true).unwrap();
        connection.pragma_update(None, "user_version", version).unwrap();
    };
    let bytes =
        || ["", "-wal"].map(|suffix| std::fs::read(file::with_suffix(&path, suffix)).unwrap());
    run_once(directory.path(), 30, "BeforeRollback");
    set_version(schema::VERSION + 1);
    let before = bytes();

    assert_eq!(run_once(directory.path(), 40, "DuringRollback"), ["DuringRollback"]);
    assert!(file::open(&path).is_err_and(|error| !error.is_damage()));
    assert!(bytes() == before, "the file was modified");
    assert_eq!(unreadable_files(directory.path()), std::slice::from_ref(&path));

    set_version(schema::VERSION);
    assert_eq!(run_once(directory.path(), 50, "AfterUpgrade"), ["AfterUpgrade", "BeforeRollback"]);
    assert_eq!(unreadable_files(directory.path()), [] as [&Path; 0]);
}

#[test]
fn the_file_alone_is_a_backup_after_a_clean_stop() {
    let directory = tempfile::tempdir().unwrap();
    let backup = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    history.record([notified(1, 30, "Saved", RequestStatus::Accepted)]);
    outcomes(&history, &Search::default(), 1);
    // With another connection open, SQLite does not checkpoint on close.
    let _reader = history.open().unwrap();
    history.stop_within(Duration::from_mins(1));
    std::fs::copy(directory.path().join(FILE_NAME), backup.path().join(FILE_NAME)).unwrap();
    assert_eq!(run_once(backup.path(), 40, "Restored"), ["Restored", "Saved"]);
}

#[test]
fn recreates_a_deleted_file() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    history.record([notified(1, 30, "Before", RequestStatus::Accepted)]);
    outcomes(&history, &Search::default(), 1);
    std::fs::remove_file(directory.path().join(FILE_NAME)).unwrap();
    assert!(history.search(&Search::default()).unwrap().entries.is_empty());
    history.record([notified(2, 30, "After", RequestStatus::Accepted)]);
    outcomes(&history, &Search::default(), 1);
    assert_eq!(history.search(&Search::default()).unwrap().entries[0].alertname, "After");
}

#[test]
fn retention_removes_old_rows_and_frees_disk_space() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    history
        .record((0..5000).map(|number| {
            notified(number, 30, &format!("Alert{number}"), RequestStatus::Accepted)
        }));
    outcomes(&history, &Search::default(), 100);
    history.stop();
    let connection = Connection::open(directory.path().join(FILE_NAME)).unwrap();
    let count = |table| {
        connection
            .query_row(&format!("SELECT count(*) FROM {table}"), [], |row| row.get::<_, i64>(0))
            .unwrap()
    };
    let pages =
        || connection.pragma_query_value(None, "page_count", |row| row.get::<_, i64>(0)).unwrap();
    let before = pages();
    let hour = Duration::from_hours(1);
    Retention { time: hour, bytes: u64::MAX, checked_at: 0 }
        .enforce(&connection, millis(later(60)))
        .unwrap();
    assert_eq!(count("notifications"), 5000);
    assert_eq!(gaps::read(&connection).unwrap(), []);
    let later = millis(later(2 * 86_400));
    Retention { time: hour, bytes: u64::MAX, checked_at: 0 }.enforce(&connection, later).unwrap();
    assert_eq!([count("changes"), count("texts"), count("notified")], [0; 3]);
    assert_eq!(count("notifications"), 1, "the last row is always kept");
    let cutoff = schema::timestamp(later) - hour;
    assert_eq!(gaps::read(&connection).unwrap(), [Gap::Removed(cutoff)]);
    let recorded = HistoryReader::open(None, directory.path()).unwrap().last(hour, hour).unwrap();
    assert_eq!(recorded.since, cutoff, "a replay starts after the expired period");
    // Each table and index keeps its root page.
    assert!(before > 100 && pages() - count("sqlite_schema") < 4, "{} of {before}", pages());
    let log = directory.path().join(format!("{FILE_NAME}-wal")).metadata().unwrap().len();
    assert!(log / 8192 < before.cast_unsigned() / 2, "removing {before} pages took {log} bytes");
}

#[test]
fn a_clock_that_is_ahead_expires_nothing_for_a_day_and_does_not_block_later_expiry() {
    const DAY: i64 = 86_400_000;
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    history.record((0..4).map(|number| notified(number, 30, "Disk", RequestStatus::Accepted)));
    history.stop_within(Duration::from_mins(1));
    let connection = file::open(&directory.path().join(FILE_NAME)).unwrap();
    let mut retention = Retention { time: Duration::from_hours(1), bytes: u64::MAX, checked_at: 0 };
    let mut kept_at = |now: i64| {
        retention.enforce(&connection, now).unwrap();
        connection
            .query_row("SELECT count(*) FROM notifications", [], |row| row.get::<_, i64>(0))
            .unwrap()
    };

    let (now, ahead) = (millis(NOW), millis(NOW) + 365 * DAY);
    assert_eq!(kept_at(ahead), 4, "the gap is not recorded yet");
    gaps::write(&connection, gaps::AWAY, [now, ahead], 0).unwrap();
    connection.execute("UPDATE recorded SET until = ? * 1000000", [ahead]).unwrap();
    assert_eq!(kept_at(ahead + DAY - 1), 4);

    connection
        .execute("UPDATE notifications SET at = ? WHERE id = 1", [ahead + 365 * DAY])
        .unwrap();
    assert_eq!(kept_at(ahead + DAY), 2, "the row from the future and the last row");
}

#[test]
fn long_labels_are_limited_on_disk_and_in_memory() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    let long: String = (0..30_000).map(|_| fastrand::alphanumeric()).collect();
    history.record((0..100).map(|number| notified(number, 30, &long, RequestStatus::Accepted)));
    history.stop();
    let connection = Connection::open(directory.path().join(FILE_NAME)).unwrap();
    let pages: i64 = connection.pragma_query_value(None, "page_count", |row| row.get(0)).unwrap();
    assert!(pages < 60, "{pages}");
    Retention { time: Duration::MAX, bytes: 0, checked_at: 0 }
        .enforce(&connection, millis(later(60)))
        .unwrap();
    assert_eq!(connection.query_row("SELECT count(*) FROM texts", [], |row| row.get(0)), Ok(0));
    // The writer has stopped, so the queue fills up.
    history.record(vec![fired(&long); 2000]);
    assert!((500..1000).contains(&history.health().dropped), "{:?}", history.health());
}

#[test]
fn an_empty_file_is_an_empty_history() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join(FILE_NAME);
    std::fs::write(&path, "").unwrap();
    let connection = file::open_for_reading(&path).unwrap();
    let rows: i64 =
        connection.query_row("SELECT count(*) FROM notifications", [], |row| row.get(0)).unwrap();
    assert_eq!(rows, 0);
}
