//! Tests the history through its queries.

mod alertmanagers;
mod memory;
mod names;
mod storage;
mod unforwarded;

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
    Alert, Change, ChangeOutcome, Confirmation, ConfirmationState, ConfirmationSubject, DeliveryId,
    Destination, FailureReason, IntegrationId, LabelSet, MatcherMode, NotificationReason, Receipt,
    Silence, SilenceMatcher, Suppression, Timestamp, UpstreamMute, UpstreamNotification,
    hash_labels,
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
        backup: name == "Fallback",
        fallback_reason: String::new(),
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

fn upstream_integration(kind: &str) -> IntegrationId {
    IntegrationId { receiver: "team".into(), kind: kind.into(), index: 0 }
}

fn by_alertmanager(at: Timestamp, kind: &str, names: &[&str]) -> HistoryEvent {
    let notification = UpstreamNotification {
        sends_resolved: true,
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
                outcomes: vec![(
                    alert("Disk", later(600)),
                    Change::Firing,
                    ChangeOutcome::Delivered,
                )],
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
    assert_eq!(alert_history.firings[0].times.resolved_at, Some(later(100)));
    let events: Vec<&str> =
        alert_history.notifications.iter().map(|event| event.outcome.as_str()).collect();
    assert_eq!(events, ["notified"]);
    assert_eq!(alert_history.forwards[0].outcome, ChangeOutcome::Delivered);
    let alert_history = history.alert_history(&alert("Quiet", NOW).labels, None).unwrap();
    assert_eq!(
        (&*alert_history.notifications[0].comment, alert_history.notifications[0].until),
        ("moving disks", Some(later(7200)))
    );
    let alert_history = history.alert_history(&alert("Disk", NOW).labels, Some(later(10))).unwrap();
    assert_eq!(
        (
            alert_history.firings[0].times.resolved_at,
            alert_history.notifications.len(),
            alert_history.forwards.len()
        ),
        (Some(later(100)), 1, 1),
        "a time selects the firing, and hides nothing that followed"
    );
    assert!(history.alert_history(&alert("Other", NOW).labels, None).unwrap().alert.is_none());
}

#[test]
fn an_alert_that_is_first_recorded_with_its_resolve_keeps_how_it_ended() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    for (delivery, name, ends_at) in [(1, "Expired", later(20)), (2, "Pushed", NOW)] {
        let mut event = notified(delivery, 30, name, RequestStatus::Accepted);
        let Report::Notify { request, .. } = &mut event.report else { unreachable!() };
        request.alerts = vec![alert(name, ends_at)];
        history.record([event]);
    }
    outcomes(&history, &Search::default(), 2);
    let timed_out = ["Expired", "Pushed"].map(|name| {
        history.alert_history(&alert(name, NOW).labels, None).unwrap().firings[0].times.timed_out
    });
    assert_eq!(timed_out, [true, false]);
}

#[test]
fn an_in_flight_request_is_pending_and_fails_at_restart() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    history.record([notified(1, 30, "Disk", RequestStatus::InFlight)]);
    assert_eq!(outcomes(&history, &Search::default(), 1), [entry("pending", "on its way")]);
    let failed = RequestStatus::Failed {
        error: "503".to_owned(),
        reason: FailureReason::ServerError,
        is_retried: true,
        unconfirmed: false,
    };
    history.record([notified(1, 31, "Disk", failed)]);
    history.record([notified(2, 31, "Other", RequestStatus::InFlight)]);
    assert_eq!(outcomes(&history, &Search::default(), 2)[1], entry("failed", "503"));
    let entries = history.search(&Search::default()).unwrap().entries;
    assert_eq!([entries[0].failure, entries[1].failure], [None, Some(FailureReason::ServerError)]);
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
fn marks_backup_notifications() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    history
        .record(["Fallback", "Usual"].map(|name| notified(1, 30, name, RequestStatus::Accepted)));
    outcomes(&history, &Search::default(), 2);
    let found = history.search(&Search::default()).unwrap().entries;
    assert_eq!(found.iter().map(|entry| entry.backup).collect::<Vec<_>>(), [false, true]);
    assert!(
        history.alert_history(&alert("Fallback", NOW).labels, None).unwrap().notifications[0]
            .backup
    );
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
    assert!(queries.len() >= 5);
    for query in queries {
        let mut statement =
            connection.prepare(&query).unwrap_or_else(|error| panic!("{query}{error}"));
        let mut rows = statement.query([]).unwrap();
        while rows.next().unwrap().is_some() {}
    }
}

/// This happens if the disk was full when the file was created.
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
                reason: FailureReason::ServerError,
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
fn a_downtime_is_a_gap() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    let away = event(20, Report::Downtime(later(10)));
    history.record([fired("Disk"), away, notified(1, 45, "Disk", RequestStatus::Accepted)]);
    outcomes(&history, &Search::default(), 1);
    assert!(history.gaps().unwrap().contains(&Gap::Downtime(later(10), later(20))));
}
