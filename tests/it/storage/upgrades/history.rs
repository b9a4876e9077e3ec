//! The history of every release is migrated whole.

use std::path::Path;
use std::time::Duration;

use rusqlite::Connection;
use rusqlite::types::Value;
use tocsin::history::{History, Rules, Search, Settings};
use tocsin::model::Timestamp;

use super::Fixture;
use crate::harness::eventually;

fn rows(connection: &Connection, query: &str) -> Vec<Vec<Value>> {
    let mut query = connection.prepare(query).expect("a query");
    let rows =
        query.query_map([], |row| Ok((0..).map_while(|index| row.get(index).ok()).collect()));
    rows.expect("rows").map(|row| row.expect("a row")).collect()
}

/// A query for each table, with the columns that it has in this file.
fn queries(connection: &Connection) -> Vec<String> {
    let each_table = "SELECT 'SELECT ' || group_concat(c.name) || ' FROM ' || t.name \
        FROM sqlite_schema AS t, pragma_table_info(t.name) AS c WHERE t.type = 'table' GROUP BY t.name";
    let mut query = connection.prepare(each_table).expect("a query");
    let queries = query.query_map([], |row| row.get(0)).expect("rows");
    queries.map(|query| query.expect("a row")).collect()
}

fn open(storage: &Path) -> History {
    let settings = Settings {
        directory: storage.to_owned(),
        retention_time: Duration::MAX,
        retention_bytes: u64::MAX,
        rebuild_memory_bytes: 0,
        clock: || Timestamp::from_unix(4_000_000_000, 0),
    };
    History::start(&settings, Rules::default(), false).expect("a thread")
}

#[tokio::test]
async fn every_row_is_kept_and_every_notification_is_named() {
    let scenarios = [
        "always",
        "fallback",
        "escalation",
        "confirm",
        "main",
        "silent",
        "pagers",
        "failing",
        "counters",
        "held",
        "once",
        "events",
        "backup",
        "missed",
        "restarted",
    ];
    let fixtures = scenarios.into_iter().flat_map(Fixture::sampled);
    let (mut named, mut versions) = (0, Vec::new());
    // The first release had no history.
    for fixture in fixtures.filter(|fixture| fixture.release != "e485d82") {
        let directories = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        let [old, new] = directories.each_ref().map(|directory| fixture.unpack(directory.path()));
        let history = open(&new);
        let found = eventually("the history is migrated", || async {
            history.search(&Search::default()).ok()
        })
        .await;
        for entry in &found.entries {
            assert_eq!(entry.names.iter().map(|alerts| alerts.count).sum::<u64>(), entry.count);
            // The alert of a receiver test is never stored.
            let has_labels = entry.names.iter().all(|alerts| alerts.labels.is_some());
            assert_eq!(has_labels, entry.why != "receiver test", "{entry:?}");
            named += 1;
        }
        let [old, new] = [old, new]
            .map(|storage| Connection::open(storage.join("history.db")).expect("a history"));
        versions.push(rows(&new, "PRAGMA user_version"));
        for query in queries(&old) {
            assert_eq!(rows(&old, &query), rows(&new, &query), "{query}");
        }
        history.stop();
    }
    assert!(named > 20, "{named}");
    versions.dedup();
    assert_eq!(versions.len(), 1, "every history has the current schema: {versions:?}");
}
