//! How a notification is named, and which firings an acknowledgement covered.

use super::*;

/// A notification with these firing alerts, grouped by `team`. `new` names the added ones.
fn grouped(delivery: u64, names: &[&str], new: &[&str]) -> HistoryEvent {
    let mut event = notified(delivery, 30 + delivery, "", RequestStatus::Accepted);
    let Report::Notify { request, .. } = &mut event.report else { unreachable!() };
    request.flushed_at = event.at;
    request.group.labels = [("team", "db")].into_iter().collect();
    request.alerts = names.iter().map(|name| alert(name, later(600))).collect();
    request.newly_firing = new.iter().map(|name| alert(name, NOW).fingerprint()).collect();
    request.reason = match (delivery, new) {
        (1, _) => NotificationReason::FirstNotification,
        (_, []) => NotificationReason::RepeatIntervalElapsed,
        _ => NotificationReason::NewAlertsAdded,
    };
    event
}

fn incident() -> Vec<HistoryEvent> {
    let both = ["Load", "Postgres"];
    vec![grouped(1, &["Load"], &[]), grouped(2, &both, &["Postgres"]), grouped(3, &both, &[])]
}

/// Describes each entry, oldest first. `+` marks new alerts, and `?` that they are unknown.
fn named(history: &History, filter: &str) -> Vec<String> {
    let labels = MatcherMode::default().parse_list(filter).unwrap().value;
    let entries = history.search(&Search { labels, ..Search::default() }).unwrap().entries;
    let describe = |entry: &SearchEntry| {
        let names = entry.names.iter().map(|alerts| {
            let mark = alerts.new.map_or("?", |new| if new > 0 { "+" } else { "" });
            format!("{}{mark}", alerts.name)
        });
        let labels = entry.group_labels.as_ref().map(crate::model::format_label_set);
        Vec::from_iter(names.chain(labels)).join(" ")
    };
    entries.iter().rev().map(describe).collect()
}

fn exported(history: &History, directory: &Path) -> Connection {
    let copy = directory.join("copy.db");
    let (mut rows, mut writer) = (history.rows(), ExportWriter::create(&copy).unwrap());
    while let Some(chunk) = rows.next_chunk().unwrap() {
        writer.write_chunk(&chunk).unwrap();
    }
    writer.finish().unwrap();
    Connection::open(copy).unwrap()
}

fn column(connection: &Connection, query: &str) -> Vec<String> {
    let mut query = connection.prepare(query).unwrap();
    query.query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect()
}

#[test]
fn new_alerts_come_first_unless_others_were_searched_for() {
    let directory = tempfile::tempdir().unwrap();
    let history = written_across_restarts(directory.path(), vec![incident()]);
    assert_eq!(
        named(&history, "{team=db}"),
        [r#"Load+ {team="db"}"#, r#"Postgres+ Load {team="db"}"#, r#"Load Postgres {team="db"}"#]
    );
    assert_eq!(named(&history, "{alertname=Postgres}")[1], r#"Postgres Load {team="db"}"#);
    assert_eq!(history.search(&Search::default()).unwrap().entries[1].summary, "Postgres is full");
    let records = |name| history.alert_history(&alert(name, NOW).labels, None).unwrap();
    let is_new = |name| Vec::from_iter(records(name).notifications.iter().map(|one| one.is_new));
    assert_eq!(is_new("Load"), [false, false, true].map(Some));
    assert_eq!(is_new("Postgres"), [false, true].map(Some));
}

#[test]
fn rows_of_schema_10_are_named_by_all_their_alerts() {
    let [current, directory] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    written_across_restarts(current.path(), vec![incident()]).stop_within(Duration::from_mins(1));
    let old = Connection::open(directory.path().join(FILE_NAME)).unwrap();
    old.execute_batch(include_str!("../testdata/schema-10.sql")).unwrap();
    old.execute("ATTACH ? AS source", [current.path().join(FILE_NAME).to_str()]).unwrap();
    for table in ["changes", "texts", "notified", "notifications"] {
        let columns =
            column(&old, &format!("SELECT name FROM pragma_table_info('{table}', 'main')"));
        let copy =
            format!("INSERT INTO main.{table} SELECT {} FROM source.{table}", columns.join(","));
        old.execute_batch(&copy).unwrap();
    }
    drop(old);
    let history = start(directory.path());
    outcomes(&history, &Search::default(), 3);
    assert_eq!(named(&history, "{alertname=Postgres}"), ["Postgres? Load?"; 2]);
    let past = history.alert_history(&alert("Load", NOW).labels, None).unwrap().notifications;
    assert_eq!(past[0].is_new, None);
}

#[test]
fn the_export_has_the_group_labels_and_counts_every_name() {
    let directory = tempfile::tempdir().unwrap();
    let mut events = incident();
    let groups = [&[][..], &[("alertname", "Load"), ("team", "db")], &[("team", "relabelled")]];
    for (delivery, labels) in (4..).zip(groups) {
        let mut event = grouped(delivery, &["Load"], &[]);
        let Report::Notify { request, .. } = &mut event.report else { unreachable!() };
        request.group.labels = labels.iter().copied().collect();
        events.push(event);
    }
    let history = written_across_restarts(directory.path(), vec![events]);
    assert_eq!(
        named(&history, "{team=db}")[3..],
        ["Load {}", r#"Load {alertname="Load", team="db"}"#, r#"Load {team="relabelled"}"#]
    );
    let copy = exported(&history, directory.path());
    assert_eq!(
        column(&copy, "SELECT group_labels FROM notifications WHERE id >= 3"),
        [
            r#"{"team":"db"}"#,
            "{}",
            r#"{"alertname":"Load","team":"db"}"#,
            r#"{"team":"relabelled"}"#
        ]
    );
    let queries = documented_queries();
    let noisiest = queries.iter().find(|query| query.contains("AS new_alerts")).unwrap();
    let query = format!(
        "SELECT name || ' ' || times || ' ' || new_alerts FROM ({})",
        noisiest.trim_end().trim_end_matches(';')
    );
    assert_eq!(column(&copy, &query), ["Load 6 1", "Postgres 2 1"]);
}

#[test]
fn notifications_of_alertmanagers_and_peers_are_named() {
    let directory = tempfile::tempdir().unwrap();
    let labels: LabelSet = [("team", "db")].into_iter().collect();
    let logged = |seconds, names: &[&str]| {
        let mut event = by_alertmanager(later(seconds), "webhook", names);
        let Report::NotifiedByAlertmanager(entry) = &mut event.report else { unreachable!() };
        entry.group_labels = labels.clone();
        event
    };
    let by_peer = PeerNotification {
        at: later(50),
        peer: None,
        group: GroupOrigin { labels: labels.clone(), ..group() },
        integration: upstream_integration("email"),
        alerts: ["Load", "Postgres"].map(|name| alert(name, later(600))).to_vec(),
    };
    let events = vec![
        logged(31, &["Load"]),
        logged(41, &["Load", "Postgres"]),
        event(60, Report::NotifiedByPeer(Box::new(by_peer))),
    ];
    let history = written_across_restarts(directory.path(), vec![events]);
    assert_eq!(
        named(&history, "{team=db}"),
        [r#"Load? {team="db"}"#, r#"Postgres+ Load {team="db"}"#, r#"Load? Postgres? {team="db"}"#]
    );
}

#[test]
fn an_acknowledged_firing_is_stored_once_until_it_expires() {
    let directory = tempfile::tempdir().unwrap();
    let acknowledged = |seconds| {
        let silence = Silence { id: "8d6c".into(), starts_at: later(40), ..Silence::default() };
        let (silence, alert) = (Arc::new(silence), alert("Disk", later(600)));
        event(seconds, Report::Acknowledged { silence, alert, since: NOW })
    };
    let runs = vec![vec![acknowledged(41)], vec![acknowledged(90)]];
    let history = written_across_restarts(directory.path(), runs);
    let query = "SELECT silence || ' ' || name || ' ' || (at - since) \
        FROM acknowledged JOIN alerts ON alerts.id = alert";
    assert_eq!(column(&exported(&history, directory.path()), query), ["8d6c Disk 40000"]);
    history.stop_within(Duration::from_mins(1));
    let connection = file::open(&directory.path().join(FILE_NAME)).unwrap();
    let kept = [99, 101].map(|seconds| {
        let mut retention =
            Retention { time: Duration::from_mins(1), bytes: u64::MAX, checked_at: 0 };
        retention.enforce(&connection, millis(later(seconds))).unwrap();
        column(&connection, "SELECT silence FROM acknowledged").len()
    });
    assert_eq!(kept, [1, 0]);
}

#[test]
fn the_export_has_no_firing_for_a_jobs_success() {
    let directory = tempfile::tempdir().unwrap();
    let resolved = |name, seconds| {
        let alert = alert(name, later(seconds));
        let (hash, change) = (hash_labels(&alert.labels), Change::Resolved);
        event(60, Report::Changed { hash, alert, change })
    };
    let events = vec![fired("Failed"), resolved("Failed", 60), resolved("Healthy", 0)];
    let copy = exported(&written_across_restarts(directory.path(), vec![events]), directory.path());

    assert_eq!(column(&copy, "SELECT name FROM firings"), ["Failed"]);
    assert_eq!(column(&copy, "SELECT name FROM alerts ORDER BY name"), ["Failed", "Healthy"]);
}
