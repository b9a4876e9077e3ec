//! Reports and comparisons stay within their memory limit.

use super::*;

#[test]
fn a_period_is_rejected_only_if_its_own_events_exceed_the_limit() {
    let directory = tempfile::tempdir().unwrap();
    let names = || (0..200).map(|number| format!("Alert{number}"));
    let resolved = |name: String| {
        let alert = alert(&name, later(60));
        let (hash, change) = (hash_labels(&alert.labels), Change::Resolved);
        event(60, Report::Changed { hash, alert, change })
    };
    let firings = names().map(|name| fired(&name)).chain(names().map(resolved));
    let next_week = 7 * 86_400;
    let pages = (0..200).map(|number| HistoryEvent {
        at: later(next_week),
        ..by_alertmanager(later(next_week + number), "email", &["A"])
    });
    let mut history =
        written_across_restarts(directory.path(), vec![firings.chain(pages).collect()]);
    let fits = |history: &History, day: u64| {
        let period = later(day * 86_400)..=later((day + 1) * 86_400);
        let report = history.activity(&period, Duration::MAX, &Scope::default()).unwrap();
        let comparison = history.shadow_period(*period.start(), *period.end()).unwrap();
        [report.is_some(), comparison.is_some()]
    };
    assert_eq!([0, 7].map(|day| fits(&history, day)), [[true; 2]; 2]);
    history.query_bytes = 20_000;
    assert_eq!([0, 7, 14].map(|day| fits(&history, day)), [[false; 2], [false; 2], [true; 2]]);
    // This leaves the comparison room for the notifications, but not for the firings too.
    history.query_bytes = 150_000;
    assert_eq!([0, 7].map(|day| fits(&history, day)), [[true, false], [true; 2]]);
}
