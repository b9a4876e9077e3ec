//! A search remembers which firings were not forwarded, and reads only the newer changes.

use super::*;

fn changed(seconds: u64, name: &str, change: Change) -> HistoryEvent {
    let alert =
        Arc::new(Alert { starts_at: later(seconds), ..Alert::clone(&alert(name, later(seconds))) });
    event(seconds, Report::Changed { hash: hash_labels(&alert.labels), alert, change })
}

fn accepted(seconds: u64, name: &str) -> HistoryEvent {
    let to = Destination { set: [0; 16], url: "http://am/api/v2/alerts".into() };
    let outcomes = vec![(alert(name, NOW), Change::Firing, ChangeOutcome::Delivered)];
    event(seconds, Report::Forwarded { to, outcomes })
}

fn write(history: &History, events: impl IntoIterator<Item = HistoryEvent>) {
    history.record(events);
    while !history.is_written() {
        std::thread::sleep(Duration::from_millis(1));
    }
}

fn search() -> Search {
    Search { unforwarded_at: Some(later(1_000_000)), limit: Some(10_000), ..Search::default() }
}

/// Each entry's name and the second of its arrival, newest first.
fn listed(history: &History) -> Vec<String> {
    let entries = history.search(&search()).unwrap().entries;
    entries.iter().map(|it| format!("{} {}", it.alertname, it.at.since(NOW).as_secs())).collect()
}

#[test]
fn repeated_searches_agree_with_a_first_search_and_with_the_report() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    let rng = &mut fastrand::Rng::with_seed(1);
    let (mut now, mut is_firing) = (0, [false; 4]);
    for _ in 0..40 {
        let events = Vec::from_iter((0..rng.usize(1..12)).map(|_| {
            now += rng.u64(1..40);
            let index = rng.usize(0..4);
            let name = ["A", "B", "C", "D"][index];
            if rng.u8(0..3) == 0 {
                return accepted(now, name);
            }
            is_firing[index] = !is_firing[index];
            changed(now, name, if is_firing[index] { Change::Firing } else { Change::Resolved })
        }));
        write(&history, events);

        let mut first = history.clone();
        first.unforwarded = Arc::default();
        let found = listed(&history);
        assert_eq!(found, listed(&first));
        let report = history.activity(&(NOW..=later(1_000_000)), Duration::MAX, &Scope::default());
        let report = report.unwrap().unwrap();
        assert_eq!(found.len(), report.not_forwarded.len() + report.forwarded_late.len());
    }
    assert!(listed(&history).len() > 10);
}

#[test]
fn a_firing_keeps_its_entry_if_it_is_accepted_late() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    let rows = |pending: &[&str]| {
        let pending = pending.iter().map(|name| hash_labels(&alert(name, NOW).labels)).collect();
        let entries = history.search(&Search { pending, ..search() }).unwrap().entries;
        Vec::from_iter(entries.iter().map(|it| format!("{} {}", it.alertname, it.outcome.as_str())))
    };

    write(&history, [changed(0, "Late", Change::Firing), changed(50, "Retried", Change::Firing)]);
    assert_eq!(rows(&["Late", "Retried"]), ["Retried waiting", "Late waiting"]);
    write(&history, [accepted(90, "Late"), accepted(90, "Retried")]);
    assert_eq!(rows(&[]), ["Late forwarded_late"]);
    write(&history, [changed(200, "Late", Change::Resolved), changed(300, "Late", Change::Firing)]);
    assert_eq!(rows(&["Late"]), ["Late waiting", "Late forwarded_late"]);
}

#[test]
fn a_repeated_search_reads_no_old_change() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    let firing = |at| [changed(at, "Disk", Change::Firing), accepted(at, "Disk")];
    write(&history, [changed(0, "Lost", Change::Firing)]);
    write(&history, (1..1000).flat_map(firing));
    assert_eq!(listed(&history), ["Lost 0"]);

    // Reading one of these rows is an error.
    let file = Connection::open(directory.path().join(FILE_NAME)).unwrap();
    for (table, column) in [("changes", "changes"), ("forwarded", "items")] {
        let spoil = format!("UPDATE {table} SET {column} = 1 WHERE until < ?");
        assert!(file.execute(&spoil, [millis(later(900))]).unwrap() > 0);
    }
    write(&history, [changed(2000, "Late", Change::Firing)]);
    assert_eq!(listed(&history), ["Late 2000", "Lost 0"]);
}

#[test]
fn a_firing_is_not_listed_once_retention_may_have_removed_its_acceptance() {
    let directory = tempfile::tempdir().unwrap();
    let history = start(directory.path());
    write(&history, [changed(0, "Old", Change::Firing), accepted(1, "Old")]);
    write(&history, [changed(7000, "Lost", Change::Firing)]);

    let file = Connection::open(directory.path().join(FILE_NAME)).unwrap();
    let mut retention = Retention { time: Duration::from_hours(1), bytes: u64::MAX, checked_at: 0 };
    retention.enforce(&file, millis(later(7200))).unwrap();
    assert_eq!(listed(&history), ["Lost 7000"]);
}

#[test]
fn beyond_the_memory_limit_the_oldest_firings_are_left_out() {
    let directory = tempfile::tempdir().unwrap();
    let mut history = start(directory.path());
    history.query_bytes = 20_000;
    write(&history, (0..200).map(|at| changed(at, "Disk", Change::Firing)));

    let found = listed(&history);
    assert!(found.len() < 200 && found[0] == "Disk 199", "{found:?}");
    let is_incomplete = |since| {
        history.search(&Search { since: Some(later(since)), ..search() }).unwrap().lacks_unforwarded
    };
    assert_eq!([0, 190].map(is_incomplete), [true, false]);
}
