//! Tests the history through its queries.

mod names;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rusqlite::Connection;
use rusqlite::config::DbConfig;
use tokio::time::Instant;

use super::format::file::{self, FILE_NAME};
use super::format::gaps;
use super::format::schema::{self, millis};
use super::write::retention::Retention;
use super::*;
use crate::engine::{
    GroupOrigin, MutedAlert, MutedBy, NotifyRequest, PeerNotification, Report, RequestStatus,
};
use crate::model::{
    Alert, Change, Confirmation, ConfirmationState, ConfirmationSubject, DeliveryId, Destination,
    IntegrationId, LabelSet, MatcherMode, NotificationReason, Outcome, Receipt, Silence,
    SilenceMatcher, Suppression, Timestamp, UpstreamMute, UpstreamNotification, hash_labels,
};

const NOW: Timestamp = Timestamp::from_unix(1_767_700_800, 0);

fn start(directory: &Path) -> History {
    let time = Duration::from_hours(24 * 365 * 100);
    History::start(
        &Settings {
            directory: directory.to_owned(),
            retention_time: time,
            retention_bytes: 1 << 30,
            rebuild_memory_bytes: usize::MAX,
            clock: || NOW,
        },
        Rules::default(),
        false,
    )
    .unwrap()
}

fn later(seconds: u64) -> Timestamp {
    NOW + Duration::from_secs(seconds)
}

fn alert(name: &str, ends_at: Timestamp) -> Arc<Alert> {
    Arc::new(Alert {
        labels: [("alertname", name), ("team", "db")].into_iter().collect(),
        annotations: [("summary", format!("{name} is full").as_str())].into_iter().collect(),
        starts_at: NOW,
        ends_at,
        updated_at: NOW,
        generator_url: "http://prometheus:9090/graph".into(),
        timeout: false,
    })
}

fn event(seconds: u64, report: Report) -> HistoryEvent {
    HistoryEvent::new(later(seconds), report, &Rules::default())
}

fn fired(name: &str) -> HistoryEvent {
    let alert = alert(name, later(600));
    event(0, Report::Changed { hash: hash_labels(&alert.labels), alert, change: Change::Firing })
}

fn group() -> GroupOrigin {
    GroupOrigin {
        key: "{}:{}".into(),
        labels: LabelSet::default(),
        receiver: "team".into(),
        route: Some(0),
    }
}

fn notified(delivery: u64, seconds: u64, name: &str, answer: RequestStatus) -> HistoryEvent {
    let receipt = Receipt::new("200 OK".to_owned(), Duration::from_millis(7));
    let request = NotifyRequest {
        is_after_acknowledgement: false,
        delivery: DeliveryId(delivery),
        group: group(),
        integration: IntegrationId { receiver: "team".into(), kind: "webhook".into(), index: 0 },
        reason: NotificationReason::FirstNotification,
        fallback: name == "Fallback",
        attempts: 1,
        flushed_at: later(30),
        alerts: vec![alert(name, later(600))],
        newly_firing: Arc::default(),
        muted: Vec::new(),
    };
    let report = Report::Notify { request: Box::new(request), answer };
    HistoryEvent { receipt: Some(Box::new(receipt)), ..event(seconds, report) }
}

/// Waits until a search finds `count` entries. Returns their outcomes and reasons, newest first.
fn outcomes(history: &History, search: &Search, count: usize) -> Vec<(String, String)> {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let found = history.search(search).map(|found| found.entries).unwrap_or_default();
        if found.len() >= count {
            return found
                .into_iter()
                .map(|entry| (entry.outcome.as_str().to_owned(), entry.reason))
                .collect();
        }
        assert!(Instant::now() < deadline, "{found:?}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn entry(outcome: &str, reason: &str) -> (String, String) {
    (outcome.to_owned(), reason.to_owned())
}

#[test]
fn records_notifications_and_suppressions() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    let matcher = |name: &str, value: &str| SilenceMatcher {
        kind: crate::model::MatchType::Equal,
        name: name.into(),
        value: value.into(),
    };
    let silence = Arc::new(Silence {
        id: "8d6c0b2e".into(),
        matcher_sets: vec![vec![matcher("alertname", "Quiet")]].into(),
        created_by: "ops".to_owned(),
        comment: "moving disks".to_owned(),
        ends_at: later(7200),
        ..Silence::default()
    });
    let muted = MutedAlert {
        alert: alert("Quiet", later(600)),
        by: MutedBy::Silence(Arc::clone(&silence)),
        is_new: true,
    };
    let resolved = alert("Disk", later(100));
    history.record([
        fired("Disk"),
        fired("Quiet"),
        event(1, Report::Silence(silence)),
        event(
            2,
            Report::Forwarded {
                to: Destination { set: [1; 16], url: "http://am-1:9093/api/v2/alerts".into() },
                outcomes: vec![(alert("Disk", later(600)), Change::Firing, Outcome::Delivered)],
            },
        ),
        notified(1, 30, "Disk", RequestStatus::InFlight),
        notified(1, 31, "Disk", RequestStatus::Accepted),
        event(
            32,
            Report::Muted { group: group(), reason: Suppression::Silence, alerts: vec![muted] },
        ),
        event(
            100,
            Report::Changed {
                hash: hash_labels(&resolved.labels),
                alert: resolved,
                change: Change::Resolved,
            },
        ),
    ]);
    let all = outcomes(&history, &Search::default(), 2);
    assert_eq!(all, [entry("silenced", "silenced by ops"), entry("notified", "200 OK in 7 ms")]);
    let labels = MatcherMode::default().parse_list("{alertname=\"Disk\"}").unwrap().value;
    let found = history.search(&Search { labels, ..Search::default() }).unwrap();
    assert_eq!((found.entries.len(), found.more, found.counts["notified"]), (1, 0, 1));
    assert_eq!((&*found.entries[0].summary, found.entries[0].count), ("Disk is full", 1));
    let search = Search {
        until: Some(later(31)),
        hours_from: Some(NOW - Duration::from_hours(2)),
        ..Search::default()
    };
    let found = history.search(&search).unwrap();
    assert_eq!(
        (found.entries.len(), found.hours),
        (1, [(2, 2)].into()),
        "hourly counts ignore `until`"
    );
    let mut since = Vec::new();
    history.visit_since(later(101), |_, labels| since.push(labels.clone())).unwrap();
    assert_eq!(since, [alert("Quiet", NOW).labels.clone()], "Disk was resolved before");
    let found =
        history.search(&Search { text: "QUIET is".to_owned(), ..Search::default() }).unwrap();
    assert_eq!(found.counts, [("silenced", 1)].into());

    let alert_history = history.alert_history(&alert("Disk", NOW).labels, None).unwrap();
    assert_eq!(alert_history.alert.unwrap().labels, alert("Disk", NOW).labels);
    assert_eq!(alert_history.firings[0].resolved_at, Some(later(100)));
    let events: Vec<&str> =
        alert_history.notifications.iter().map(|event| event.outcome.as_str()).collect();
    assert_eq!(events, ["notified"]);
    assert_eq!(alert_history.forwards[0].outcome, Outcome::Delivered);
    let alert_history = history.alert_history(&alert("Quiet", NOW).labels, None).unwrap();
    assert_eq!(
        (&*alert_history.notifications[0].comment, alert_history.notifications[0].until),
        ("moving disks", Some(later(7200)))
    );
    let alert_history = history.alert_history(&alert("Disk", NOW).labels, Some(later(10))).unwrap();
    assert_eq!(
        (
            alert_history.firings[0].resolved_at,
            alert_history.notifications.len(),
            alert_history.forwards.len()
        ),
        (None, 0, 1),
        "as of then"
    );
    assert!(history.alert_history(&alert("Other", NOW).labels, None).unwrap().alert.is_none());
}

#[test]
fn an_in_flight_request_is_pending_and_fails_at_restart() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    history.record([notified(1, 30, "Disk", RequestStatus::InFlight)]);
    assert_eq!(outcomes(&history, &Search::default(), 1), [entry("pending", "on its way")]);
    let failed =
        RequestStatus::Failed { error: "503".to_owned(), is_retried: true, unconfirmed: false };
    history.record([notified(1, 31, "Disk", failed)]);
    history.record([notified(2, 31, "Other", RequestStatus::InFlight)]);
    assert_eq!(outcomes(&history, &Search::default(), 2)[1], entry("failed", "503"));
    assert_eq!(
        history.search(&Search::default()).unwrap().counts,
        [("failed", 1), ("pending", 1)].into()
    );
    history.stop();
    let history = start(directory.path());
    history.record([event(40, Report::Started)]);
    let deadline = Instant::now() + Duration::from_secs(60);
    while outcomes(&history, &Search::default(), 2)[0].0 != "failed" {
        assert!(Instant::now() < deadline);
        std::thread::sleep(Duration::from_millis(20));
    }
    assert_eq!(history.search(&Search::default()).unwrap().counts, [("failed", 2)].into());
}

/// A month of annotations is too much to decompress during a query.
#[test]
fn label_searches_do_not_read_annotations() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    history.record((0..1000).map(|number| fired(&format!("Alert{number}"))));
    history.record([fired("Disk"), notified(1, 30, "Disk", RequestStatus::Accepted)]);
    outcomes(&history, &Search::default(), 1);
    history.stop();
    let connection = Connection::open(directory.path().join(FILE_NAME)).unwrap();
    connection.execute_batch("UPDATE texts SET texts = x''").unwrap();
    for text in ["{alertname=\"Disk\"}", "{team=~\"d.\",alertname=~\"Di.*\"}"] {
        let labels = MatcherMode::default().parse_list(text).unwrap().value;
        assert_eq!(
            history.alerts(&labels, None).unwrap(),
            [(NOW, alert("Disk", NOW).labels.clone())]
        );
        assert_eq!(
            history.search(&Search { labels, ..Search::default() }).unwrap().entries.len(),
            1
        );
    }
}

#[test]
fn marks_fallback_notifications() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    history
        .record(["Fallback", "Usual"].map(|name| notified(1, 30, name, RequestStatus::Accepted)));
    outcomes(&history, &Search::default(), 2);
    let found = history.search(&Search::default()).unwrap().entries;
    assert_eq!(found.iter().map(|entry| entry.fallback).collect::<Vec<_>>(), [false, true]);
    assert!(
        history.alert_history(&alert("Fallback", NOW).labels, None).unwrap().notifications[0]
            .fallback
    );
}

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
fn recovered_events_complete_rows_after_a_crash() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    history.record([notified(1, 30, "Disk", RequestStatus::InFlight)]);
    outcomes(&history, &Search::default(), 1);
    history.stop();
    assert_eq!(recorded_until(directory.path()), Some(later(30)));

    let history = start(directory.path());
    let reports = [
        notified(1, 31, "Disk", RequestStatus::Accepted),
        fired("Late"),
        notified(2, 32, "Late", RequestStatus::InFlight),
        event(40, Report::Started),
    ];
    history.record(reports.map(|event| HistoryEvent { receipt: None, ..event }));
    let found = outcomes(&history, &Search::default(), 2);
    let lost = "sent; tocsin was stopped before the answer came";
    assert_eq!(
        found,
        [entry("failed", lost), entry("notified", "accepted; the answer was not kept")]
    );
    assert_eq!(history.alert_history(&alert("Late", NOW).labels, None).unwrap().firings.len(), 1);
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
fn rules_have_their_file_and_line() {
    let yaml = "\
route:
  receiver: a
  routes:
    - matchers: ['team=\"db\"']
      mute_time_intervals:
        - nights
inhibit_rules:
  - {source_matchers: ['severity=critical'], target_matchers: ['severity=warning']}
receivers: [{name: a}]
time_intervals: [{name: nights, time_intervals: [{}]}]
";
    let file =
        crate::config::AlertmanagerFile::parse(Path::new("am.yml"), yaml, MatcherMode::default())
            .unwrap();
    let rules = Rules::new(&file);
    let shown = |rule: Rule| format!("{} {}:{}", rule.text, rule.file, rule.line);
    assert_eq!(shown(rules.route(Some(1)).clone()), "team=\"db\" am.yml:4");
    assert_eq!(shown(rules.time_interval(Some(1), &["nights".into()])), "nights am.yml:6");
    assert_eq!(
        shown(rules.inhibit_rule(0)),
        "{severity=\"critical\"} inhibits {severity=\"warning\"} am.yml:8"
    );
    assert_eq!(rules.path(1), ["default", "team=\"db\""]);
}

fn documented_queries() -> Vec<String> {
    let page =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/history.md"))
            .unwrap();
    page.split("```sql\n")
        .skip(1)
        .filter_map(|rest| Some(rest.split("```").next()?.to_owned()))
        .collect()
}

#[test]
fn the_documented_queries_run() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    history.record([fired("Disk"), notified(1, 30, "Disk", RequestStatus::Accepted)]);
    outcomes(&history, &Search::default(), 1);
    let copy = directory.path().join("copy.db");
    let mut copied = ExportWriter::create(&copy).unwrap();
    let mut rows = history.rows();
    while let Some(piece) = rows.next_chunk().unwrap() {
        piece.chunks(1000).for_each(|bytes| copied.write_chunk(bytes).unwrap());
    }
    copied.finish().unwrap();
    assert!(ExportWriter::create(&copy).is_err(), "nothing is overwritten");
    let files = std::fs::read_dir(directory.path()).unwrap().map(|file| file.unwrap().file_name());
    assert!(!files.into_iter().any(|name| name.to_string_lossy().contains("part")));
    let connection = Connection::open(copy).unwrap();
    let firings: i64 =
        connection.query_row("SELECT count(*) FROM firings", [], |row| row.get(0)).unwrap();
    assert_eq!(firings, 1);
    let queries = documented_queries();
    assert!(queries.len() >= 10);
    for query in queries {
        let mut statement =
            connection.prepare(&query).unwrap_or_else(|error| panic!("{query}{error}"));
        let mut rows = statement.query([]).unwrap();
        while rows.next().unwrap().is_some() {}
    }
}

/// This happens if the disk was full when the file was created.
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

#[test]
fn simultaneous_failures_keep_separate_reasons() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    let failed = |delivery, error: &str| {
        notified(
            delivery,
            31,
            "Disk",
            RequestStatus::Failed {
                error: error.to_owned(),
                is_retried: false,
                unconfirmed: false,
            },
        )
    };
    history.record([fired("Disk"), failed(1, "401"), failed(2, "503")]);
    assert_eq!(
        outcomes(&history, &Search::default(), 1),
        [entry("failed", "503"), entry("failed", "401")]
    );
}

#[test]
fn an_early_peer_notification_belongs_to_the_local_firing() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    let disk = alert("Disk", later(600));
    let notification = PeerNotification {
        at: NOW - Duration::from_secs(5),
        peer: Some("mon-2".into()),
        group: group(),
        integration: IntegrationId { receiver: "team".into(), kind: "webhook".into(), index: 0 },
        alerts: vec![Arc::clone(&disk)],
    };
    history.record([fired("Disk"), event(30, Report::NotifiedByPeer(Box::new(notification)))]);
    outcomes(&history, &Search::default(), 1);
    let events = history.alert_history(&disk.labels, Some(later(60))).unwrap().notifications;
    assert_eq!(events[0].reason, "by a peer of the cluster: mon-2, before it fired here");
}

#[test]
fn a_peer_notification_is_recorded_once_if_the_alert_fires_again() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    let by_peer = |starts_at| {
        let notification = PeerNotification {
            at: later(1),
            peer: None,
            group: group(),
            integration: IntegrationId {
                receiver: "team".into(),
                kind: "webhook".into(),
                index: 0,
            },
            alerts: vec![Arc::new(Alert { starts_at, ..Alert::clone(&alert("Disk", later(600))) })],
        };
        event(30, Report::NotifiedByPeer(Box::new(notification)))
    };
    history.record([fired("Disk"), by_peer(NOW), by_peer(later(5))]);
    assert_eq!(outcomes(&history, &Search::default(), 1).len(), 1);
}

#[test]
fn a_notification_is_pending_only_once_it_is_sent() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    // The group is flushed at 30s, but the request is queued until 45s.
    let away = event(20, Report::Downtime(later(10)));
    history.record([fired("Disk"), away, notified(1, 45, "Disk", RequestStatus::Accepted)]);
    outcomes(&history, &Search::default(), 1);
    let events =
        |at| history.alert_history(&alert("Disk", NOW).labels, Some(at)).unwrap().notifications;
    assert!(events(later(40)).is_empty());
    assert_eq!(
        events(later(45) - Duration::from_millis(3))[0].outcome,
        NotificationOutcome::Pending
    );
    assert!(history.gaps().unwrap().contains(&Gap::Downtime(later(10), later(20))));
}

fn upstream_integration(kind: &str) -> IntegrationId {
    IntegrationId { receiver: "team".into(), kind: kind.into(), index: 0 }
}

fn by_alertmanager(at: Timestamp, kind: &str, names: &[&str]) -> HistoryEvent {
    let notification = UpstreamNotification {
        url: "http://am".into(),
        at,
        group_key: "{}:{}".into(),
        group_labels: LabelSet::default(),
        integration: upstream_integration(kind),
        firing: names.iter().map(|name| alert(name, later(600))).collect(),
        resolved: Vec::new(),
    };
    event(60, Report::NotifiedByAlertmanager(Box::new(notification)))
}

fn confirmation(state: ConfirmationState) -> Confirmation {
    let subject = match state {
        ConfirmationState::Unknown(_) => ConfirmationSubject::Alert,
        ConfirmationState::NoIntegrations => ConfirmationSubject::Receiver("void".into()),
        _ => ConfirmationSubject::Integration(upstream_integration("webhook")),
    };
    Confirmation { url: "http://am".into(), subject, state }
}

fn changed(seconds: u64, state: ConfirmationState) -> HistoryEvent {
    let changed = vec![confirmation(state)];
    event(seconds, Report::Confirmations { alert: alert("Disk", later(600)), changed })
}

/// Writes each batch with a new writer, as after a restart.
fn written_across_restarts(directory: &Path, runs: Vec<Vec<HistoryEvent>>) -> History {
    for events in runs {
        let history = start(directory);
        history.record(events);
        history.stop_within(Duration::from_mins(1));
    }
    start(directory)
}

#[test]
fn an_alertmanagers_notification_is_stored_once_and_is_not_tocsins_own() {
    let directory = tempfile::tempdir().unwrap();
    let old = NOW - Duration::from_hours(1);
    let first = vec![
        fired("Disk"),
        by_alertmanager(old, "webhook", &["Disk"]),
        by_alertmanager(later(31), "webhook", &["Disk"]),
        by_alertmanager(later(31), "webhook", &["Disk"]),
    ];
    let second = vec![
        by_alertmanager(old, "webhook", &["Disk"]),
        by_alertmanager(later(31), "webhook", &["Disk", "Load"]),
        by_alertmanager(later(31), "email", &["Disk"]),
    ];
    let history = written_across_restarts(directory.path(), vec![first, second]);
    let found = history.search(&Search::default()).unwrap();
    assert_eq!(Vec::from_iter(found.counts), [("alertmanager_notified", 4)]);
    let oldest = found.entries.last().unwrap();
    assert_eq!((oldest.at, oldest.alertmanager.as_deref()), (old, Some("http://am")));

    let past = history.alert_history(&alert("Disk", NOW).labels, None).unwrap();
    assert!(past.notifications.is_empty());
    assert_eq!(Vec::from_iter(past.firings.iter().map(|firing| firing.accepted_at)), [NOW]);
    let sent = past.upstream.notifications.iter().map(|sent| (sent.at, &*sent.integration.kind));
    assert_eq!(Vec::from_iter(sent), [(later(31), "email"), (later(31), "webhook")]);
    let reader = HistoryReader::open(None, directory.path()).unwrap();
    assert!(reader.notifications_since(old).unwrap().is_empty());
    assert_eq!(reader.until().unwrap(), NOW);
}

#[test]
fn each_change_of_a_confirmation_is_stored_once() {
    let directory = tempfile::tempdir().unwrap();
    let (accepted_at, deadline) = (later(1), later(450));
    let states = [
        ConfirmationState::Unknown("clustering is off".into()),
        ConfirmationState::NoIntegrations,
        ConfirmationState::Waiting { accepted_at, deadline },
        ConfirmationState::Muted(UpstreamMute::Silence("8d6c".into())),
        ConfirmationState::Muted(UpstreamMute::Inhibition("00ff".into())),
        ConfirmationState::Muted(UpstreamMute::Time("nights".into())),
        ConfirmationState::Waiting { accepted_at, deadline },
        ConfirmationState::Excluded { accepted_at: Timestamp::ZERO, deadline },
        ConfirmationState::Overdue { accepted_at, deadline },
        ConfirmationState::Confirmed { at: later(9) },
    ];
    // Each run repeats the state that the previous one ended with.
    let runs = (10..).zip(states.windows(2)).map(|(seconds, pair)| {
        vec![changed(seconds * 2, pair[0].clone()), changed(seconds * 2 + 1, pair[1].clone())]
    });
    let runs = [vec![fired("Disk")]].into_iter().chain(runs).collect();
    let history = written_across_restarts(directory.path(), runs);
    let past = history.alert_history(&alert("Disk", NOW).labels, None).unwrap();
    let stored = past.upstream.states.into_iter().rev().map(|(_, state)| state);
    assert_eq!(Vec::from_iter(stored), states.map(confirmation));
    let listed = history.search(&Search::default()).unwrap().entries;
    assert_eq!(listed.len(), 7);
    let failures = history.search(&Search { only_failures: true, ..Search::default() }).unwrap();
    assert_eq!(
        Vec::from_iter(failures.counts),
        [("alertmanager_excluded", 1), ("alertmanager_overdue", 1)]
    );
    assert!(listed.iter().all(|entry| !entry.unconfirmed && entry.delivered_at.is_none()));
}
