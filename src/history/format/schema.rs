//! The tables, their versions and the migrations between them.

use std::ops::RangeInclusive;

use rusqlite::{Connection, TransactionBehavior};

use crate::model::{LabelSet, Timestamp, hash_labels};

/// The first released schema, which [`TABLES`] creates.
const FIRST_VERSION: i64 = 9;
/// The SQL that turns each version into the next, starting at [`FIRST_VERSION`]. To change the
/// schema, append a step and add `testdata/schema-N.sql`. Never edit [`TABLES`] or a released step:
/// existing files would not get the change.
const MIGRATIONS: &[&str] = &[TO_VERSION_10, TO_VERSION_11, TO_VERSION_12, TO_VERSION_13];
/// The current schema version, stored in `PRAGMA user_version`.
pub(crate) const VERSION: i64 = FIRST_VERSION + MIGRATIONS.len() as i64;
/// The versions that this release can open.
pub(crate) const SUPPORTED: RangeInclusive<i64> = FIRST_VERSION..=VERSION;
/// The largest value that fits in one SQLite page along with the rest of a short row.
pub(crate) const PAGE_PAYLOAD_BYTES: usize = 8 * 1024 - 64;

/// Selects the notifications whose outcome the journal may know after a crash. SQLite uses the
/// partial index only if a query has this exact condition.
pub(crate) const UNFINISHED: &str = "(outcome = 'pending' OR retried)";

/// The schema is designed for writing thousands of alerts at once. Users query an export instead.
///
/// An alert is identified by the hash of its labels. `changes` and `texts` hold its firings and
/// content (`blocks.rs`); `notified` and `forwarded` hold where it was sent (`lists.rs`). Times are
/// Unix milliseconds, except in `recorded`, which holds the time of the last event in nanoseconds.
const TABLES: &str = "
CREATE TABLE changes (
  id INTEGER PRIMARY KEY,
  until INTEGER NOT NULL,
  changes BLOB NOT NULL);
CREATE TABLE texts (
  id INTEGER PRIMARY KEY,
  labels BLOB NOT NULL,
  texts BLOB NOT NULL);
CREATE TABLE notified (
  id INTEGER PRIMARY KEY,
  until INTEGER NOT NULL,
  items BLOB NOT NULL);
CREATE TABLE forwarded (
  id INTEGER PRIMARY KEY,
  until INTEGER NOT NULL,
  items BLOB NOT NULL);
CREATE TABLE refusals (
  id INTEGER PRIMARY KEY,
  at INTEGER NOT NULL,
  reason TEXT NOT NULL,
  rule TEXT NOT NULL,
  file TEXT NOT NULL,
  line INTEGER NOT NULL);
CREATE TABLE notifications (
  id INTEGER PRIMARY KEY,
  at INTEGER NOT NULL,
  outcome TEXT NOT NULL,
  receiver TEXT NOT NULL,
  integration TEXT NOT NULL,
  alert INTEGER NOT NULL,
  fingerprint TEXT NOT NULL,
  name TEXT NOT NULL,
  summary TEXT NOT NULL,
  alerts INTEGER NOT NULL,
  why TEXT NOT NULL,
  fallback INTEGER NOT NULL,
  reason TEXT NOT NULL,
  unconfirmed INTEGER NOT NULL,
  retried INTEGER NOT NULL,
  answered_at INTEGER,
  duration INTEGER,
  attempts INTEGER NOT NULL,
  cause TEXT NOT NULL,
  rule TEXT NOT NULL,
  file TEXT NOT NULL,
  line INTEGER);
CREATE TABLE alertmanagers (
  id INTEGER PRIMARY KEY,
  url TEXT NOT NULL UNIQUE);
CREATE TABLE silences (
  id TEXT PRIMARY KEY,
  matchers TEXT NOT NULL,
  created_by TEXT NOT NULL,
  comment TEXT NOT NULL,
  starts_at INTEGER NOT NULL,
  ends_at INTEGER NOT NULL,
  updated_at INTEGER NOT NULL,
  definition TEXT NOT NULL);
CREATE TABLE silence_versions (
  at INTEGER NOT NULL,
  definition TEXT NOT NULL);
CREATE TABLE configurations (
  at INTEGER NOT NULL,
  kind TEXT NOT NULL,
  file TEXT NOT NULL,
  md5 TEXT NOT NULL,
  version TEXT NOT NULL);
CREATE TABLE gaps (
  since INTEGER NOT NULL,
  at INTEGER NOT NULL,
  cause TEXT NOT NULL,
  facts INTEGER NOT NULL);
CREATE TABLE dropped (
  labels TEXT NOT NULL,
  reason TEXT NOT NULL,
  at INTEGER NOT NULL,
  times INTEGER NOT NULL,
  PRIMARY KEY (labels, reason));
CREATE TABLE recorded (until INTEGER NOT NULL);
INSERT INTO recorded VALUES (0);
";

/// Adds the details of a delivery, rejected pushes, and the configuration of each period.
///
/// `failed_at` is the end of the first failed attempt, and `unconfirmed_at` the start of the first
/// that may have arrived. `details.rs` encodes `warnings` and `omitted`, and `rules.rs` a `plan`.
const TO_VERSION_10: &str = "
ALTER TABLE notifications ADD COLUMN last_error TEXT;
ALTER TABLE notifications ADD COLUMN failed_at INTEGER;
ALTER TABLE notifications ADD COLUMN unconfirmed_at INTEGER;
ALTER TABLE notifications ADD COLUMN escalated_from TEXT;
ALTER TABLE notifications ADD COLUMN escalated_when TEXT;
ALTER TABLE notifications ADD COLUMN escalation_file TEXT;
ALTER TABLE notifications ADD COLUMN escalation_line INTEGER;
ALTER TABLE notifications ADD COLUMN warnings TEXT;
ALTER TABLE notifications ADD COLUMN omitted BLOB;
ALTER TABLE dropped ADD COLUMN status INTEGER;
CREATE TABLE plans (
  id INTEGER PRIMARY KEY,
  at INTEGER NOT NULL,
  digest INTEGER NOT NULL,
  plan TEXT NOT NULL);
";

/// Adds a notification's group labels and new alerts, which `details.rs` encodes, and the firings
/// that each acknowledgement covered. `at` is the start of the acknowledgement, and `since` that of
/// the firing. `id` is a hash of `silence` and `alert`, which saves an index. Also adds the engine's
/// decisions (`decisions.rs`) and the outages of Alertmanagers.
const TO_VERSION_11: &str = "
ALTER TABLE notifications ADD COLUMN group_labels TEXT;
ALTER TABLE notifications ADD COLUMN new_count INTEGER;
ALTER TABLE notifications ADD COLUMN new_alerts BLOB;
CREATE TABLE acknowledged (
  id INTEGER PRIMARY KEY,
  silence TEXT NOT NULL,
  at INTEGER NOT NULL,
  alert INTEGER NOT NULL,
  since INTEGER NOT NULL);
CREATE TABLE decisions (
  id INTEGER PRIMARY KEY,
  until INTEGER NOT NULL,
  items BLOB NOT NULL);
CREATE TABLE outages (
  url TEXT NOT NULL,
  error TEXT NOT NULL,
  since INTEGER NOT NULL,
  until INTEGER);
";

/// Adds the kind of `last_error`, which `details.rs` encodes.
const TO_VERSION_12: &str = "ALTER TABLE notifications ADD COLUMN failure TEXT;";

/// Adds the facts of each firing, which `facts.rs` encodes.
const TO_VERSION_13: &str = "
CREATE TABLE facts (
  id INTEGER PRIMARY KEY,
  at INTEGER NOT NULL,
  facts BLOB NOT NULL);
CREATE TABLE firing_facts (
  id INTEGER PRIMARY KEY,
  until INTEGER NOT NULL,
  items BLOB NOT NULL);
";

/// The schema version, or `None` if the database has no tables yet.
pub(crate) fn version(connection: &Connection) -> rusqlite::Result<Option<i64>> {
    let query =
        "SELECT (SELECT count(*) FROM sqlite_schema), user_version FROM pragma_user_version";
    let (objects, version): (i64, i64) = connection.query_row(query, [], |row| row.try_into())?;
    Ok((objects > 0).then_some(version))
}

/// Creates the tables, or migrates them from a [`SUPPORTED`] version to the current one.
pub(crate) fn migrate(connection: &mut Connection) -> rusqlite::Result<()> {
    if version(connection)? == Some(VERSION) { Ok(()) } else { apply(connection, MIGRATIONS) }
}

/// Runs the steps that the database lacks in one transaction, so a failure or a crash changes
/// nothing. A new database goes through every step too, so it cannot differ from a migrated one.
fn apply(connection: &mut Connection, migrations: &[&str]) -> rusqlite::Result<()> {
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    let found = version(&transaction)?;
    if found.is_none() {
        transaction.execute_batch(&format!(
            "{TABLES} CREATE INDEX unfinished ON notifications (at, alert) WHERE {UNFINISHED}; \
             PRAGMA user_version = {FIRST_VERSION};"
        ))?;
    }
    for (from, step) in (FIRST_VERSION..).zip(migrations) {
        if found.is_none_or(|found| found <= from) {
            transaction.execute_batch(step)?;
            transaction.pragma_update(None, "user_version", from + 1)?;
        }
    }
    transaction.commit()
}

/// Returns the time up to which the history is complete, or `None` if it is empty.
pub(crate) fn until(connection: &Connection) -> rusqlite::Result<Option<Timestamp>> {
    let until = connection.query_row("SELECT until FROM recorded", [], |row| row.get(0))?;
    Ok((until != 0).then(|| from_nanos(until)))
}

/// Returns when the history began, regardless of retention, or `None` if it is empty.
pub(crate) fn began_at(connection: &Connection) -> rusqlite::Result<Option<Timestamp>> {
    let query = "SELECT min(at) FROM (SELECT min(at) AS at FROM plans UNION ALL \
                 SELECT min(at) FROM configurations UNION ALL SELECT min(until) FROM changes)";
    let began: Option<i64> = connection.query_row(query, [], |row| row.get(0))?;
    Ok(began.map(timestamp))
}

/// Returns the value of an `alert` column.
pub(crate) fn key(labels: &LabelSet) -> i64 {
    hash_labels(labels).cast_signed()
}

/// Converts a timestamp to the value of a time column.
pub(crate) fn millis(at: Timestamp) -> i64 {
    at.unix_millis()
}

/// Like [`millis`], for columns that must preserve the order of events.
pub(crate) fn nanos(at: Timestamp) -> i64 {
    at.unix_seconds().saturating_mul(1_000_000_000).saturating_add(at.subsec_nanos().into())
}

pub(crate) fn from_nanos(nanos: i64) -> Timestamp {
    Timestamp::from_unix(nanos.div_euclid(1_000_000_000), nanos.rem_euclid(1_000_000_000) as u32)
}

/// Converts the value of a time column to a timestamp.
pub(crate) fn timestamp(millis: i64) -> Timestamp {
    Timestamp::from_unix_millis(millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEPS: [&str; 2] = [
        "ALTER TABLE alertmanagers ADD COLUMN note TEXT; UPDATE alertmanagers SET note = 'first'",
        "UPDATE alertmanagers SET note = note || ', second'",
    ];

    fn frozen(version: i64) -> Connection {
        let path =
            format!("{}/src/history/testdata/schema-{version}.sql", env!("CARGO_MANIFEST_DIR"));
        let sql = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
        let connection = Connection::open_in_memory().unwrap();
        connection.execute_batch(&sql).unwrap();
        connection
    }

    fn released_with_a_row() -> Connection {
        let connection = frozen(FIRST_VERSION);
        connection.execute("INSERT INTO alertmanagers VALUES (1, 'http://am')", []).unwrap();
        connection
    }

    fn schema(connection: &Connection) -> (Option<i64>, String) {
        let query = "SELECT group_concat(sql, ';\n' ORDER BY name) FROM sqlite_schema";
        (version(connection).unwrap(), connection.query_row(query, [], |row| row.get(0)).unwrap())
    }

    fn note(connection: &Connection) -> String {
        connection.query_row("SELECT note FROM alertmanagers", [], |row| row.get(0)).unwrap()
    }

    #[test]
    fn every_version_matches_its_frozen_schema() {
        for (steps, version) in SUPPORTED.enumerate() {
            let mut created = Connection::open_in_memory().unwrap();
            apply(&mut created, &MIGRATIONS[..steps]).unwrap();
            assert_eq!(
                schema(&created),
                schema(&frozen(version)),
                "add a step to MIGRATIONS instead"
            );
        }
    }

    #[test]
    fn steps_run_in_order_and_once() {
        for stops in [&[2][..], &[0, 1, 2, 2]] {
            let mut connection = released_with_a_row();
            for &steps in stops {
                apply(&mut connection, &STEPS[..steps]).unwrap();
            }
            assert_eq!(note(&connection), "first, second");
            assert_eq!(version(&connection).unwrap(), Some(11));
        }
    }

    #[test]
    fn a_new_database_equals_a_migrated_one() {
        let mut new = Connection::open_in_memory().unwrap();
        let mut migrated = released_with_a_row();
        apply(&mut new, &STEPS).unwrap();
        apply(&mut migrated, &STEPS).unwrap();
        assert_eq!(schema(&new), schema(&migrated));
    }

    #[test]
    fn a_failing_step_rolls_back_the_whole_migration() {
        let mut connection = released_with_a_row();
        let error =
            apply(&mut connection, &[STEPS[0], "DELETE FROM alertmanagers; DROP TABLE missing"]);
        assert!(error.unwrap_err().to_string().contains("missing"));
        assert_eq!(schema(&connection), schema(&frozen(FIRST_VERSION)));
        apply(&mut connection, &STEPS).unwrap();
        assert_eq!(note(&connection), "first, second");
    }
}
