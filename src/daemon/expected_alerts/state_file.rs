//! `expected_alerts.json` in the data directory, which keeps the last matches across restarts.
//!
//! Each write replaces the whole file. With 200 jobs, some of which run every minute, a write for
//! each run would wear out an SD card. So a match soon after the stored one is not written before
//! shutdown. Until then, the file marks its times with `may_be_stale`, and the monitor waits
//! that much longer after a crash.

use std::path::Path;

use tokio::sync::watch;

use super::monitor::{MAX_UNSAVED, State, States};
use crate::daemon::storage::json_file::JsonFile;

const FILE_NAME: &str = "expected_alerts.json";

fn file(storage: &Path) -> JsonFile {
    JsonFile::new(
        storage.join(FILE_NAME),
        "expected_alerts",
        "when the expected alerts last arrived",
    )
}

/// Reads the file. If that fails, every entry counts as new.
pub(crate) async fn load(storage: &Path) -> States {
    file(storage).load("counting from this startup").await.unwrap_or_default()
}

/// Keeps the file up to date, until the engine task has stopped. `states` must have the file's
/// contents at this call.
pub(crate) fn save_changes(
    storage: &Path,
    mut states: watch::Receiver<States>,
) -> impl Future<Output = ()> + use<> {
    let (stored, changes) = watch::channel(states.borrow().clone());
    let write = file(storage).save_changes(changes);

    let select = async move {
        while states.changed().await.is_ok() {
            let current = states.borrow_and_update();
            if needs_write(&stored.borrow(), &current) {
                stored.send_replace(marked_stale(&current));
            }
        }

        let last = states.borrow().clone();
        if *stored.borrow() != last {
            stored.send_replace(last);
        }
    };
    async {
        tokio::join!(select, write);
    }
}

fn needs_write(stored: &States, current: &States) -> bool {
    let is_covered = |(name, state): (&String, &State)| {
        stored.get(name).is_some_and(|stored| stored == state || covers(stored, state))
    };
    stored.len() != current.len() || !current.iter().all(is_covered)
}

/// Returns true if only the time of the last match differs, by no more than `stored` allows for.
fn covers(stored: &State, current: &State) -> bool {
    let since = stored.waiting_since();
    let rest = State { last_received: stored.last_received, may_be_stale: true, ..current.clone() };
    rest == *stored && (since..=since + MAX_UNSAVED).contains(&current.waiting_since())
}

/// An entry without a match needs no mark, because its first match is always written.
fn marked_stale(states: &States) -> States {
    let mut states = states.clone();
    for state in states.values_mut() {
        state.may_be_stale = state.last_received.is_some();
    }
    states
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::config::TocsinFile;
    use crate::daemon::expected_alerts::monitor::Monitor;
    use crate::model::{Alert, LabelSet, MatcherMode, Timestamp};

    /// A file as 0.2.0 writes it. Every later release must read it.
    const STORED: &str = concat!(
        r#"{"eu":{"firstLoaded":1800000000,"lastReceived":1800000600,"missing":true,"#,
        r#""labels":{"alertname":"ExpectedAlertMissing","expected":"eu"}}}"#
    );

    #[tokio::test]
    async fn the_stored_format_round_trips() {
        let storage = tempfile::tempdir().unwrap();
        std::fs::write(storage.path().join(FILE_NAME), STORED).unwrap();
        assert_eq!(serde_json::to_string(&load(storage.path()).await).unwrap(), STORED);
    }

    fn minute(minute: i64) -> Timestamp {
        Timestamp::from_unix(1_800_000_000 + minute * 60, 0)
    }

    fn started(states: &States, at: i64, within: i64) -> Monitor {
        let entry = format!("name: a, matchers: [a=b], count_resolved: true, within: {within}m");
        let text = format!("expected_alerts: [{{{entry}}}]");
        let file = TocsinFile::parse(Path::new("t.yml"), &text, MatcherMode::default(), None);
        let mut monitor = Monitor::new(states.clone());
        monitor.resume(minute(at));
        monitor.configure(minute(at), &file.unwrap().expected_alerts);
        monitor
    }

    /// Runs a job at these minutes. Returns the file's contents, and how often it was written.
    fn run(minutes: impl IntoIterator<Item = i64>, within: i64) -> (States, usize) {
        let mut monitor = started(&States::new(), 0, within);
        let (mut stored, mut writes) = (monitor.states().clone(), 0);
        for at in minutes.into_iter().map(minute) {
            let success = Alert {
                labels: LabelSet::from_iter([("a", "b")]),
                annotations: LabelSet::default(),
                starts_at: at,
                ends_at: at,
                updated_at: at,
                generator_url: "".into(),
                timeout: false,
            };
            monitor.receive(at, &[success]);
            if needs_write(&stored, monitor.states()) {
                stored = marked_stale(monitor.states());
                writes += 1;
            }
        }
        (stored, writes)
    }

    #[test]
    fn a_frequent_job_is_rarely_written_and_a_rare_one_always() {
        assert_eq!(run(1..=60, 5).1, 6);
        assert_eq!(run([1, 61, 121], 90).1, 3);
        // The clock was set back.
        assert_eq!(run([5, 4], 90).1, 2);
    }

    #[test]
    fn after_a_crash_no_page_is_early_and_none_is_over_10m_late() {
        for (period, within) in [(1, 2), (5, 6), (9, 10), (10, 11), (11, 12), (3, 1620)] {
            for (runs, downtime) in (1..14).flat_map(|runs| [(runs, 0), (runs, 4), (runs, 30)]) {
                let last = runs * period;
                let (stored, _) = run((1..=runs).map(|number| number * period), within);
                let due = started(&stored, last + downtime, within).next_alert_at().unwrap();

                let without_loss = minute((last + within).max(last + downtime + within.min(5)));
                let allowed = without_loss..=without_loss + Duration::from_mins(10);
                assert!(allowed.contains(&due), "{period} {within} {runs} {downtime}");
            }
        }
    }

    #[tokio::test]
    async fn shutdown_writes_the_last_match_without_the_mark() {
        let storage = tempfile::tempdir().unwrap();
        let (stored, _) = run([1], 90);
        let mut last = stored.clone();
        let state = last.get_mut("a").unwrap();
        (state.last_received, state.may_be_stale) = (Some(minute(2).unix_seconds()), false);
        assert!(!needs_write(&stored, &last));

        let (sender, states) = watch::channel(stored);
        let saving = save_changes(storage.path(), states);
        sender.send_replace(last.clone());
        drop(sender);
        saving.await;
        assert_eq!(load(storage.path()).await, last);
    }
}
