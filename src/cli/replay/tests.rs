use super::*;
use crate::history::Firing;
use crate::model::{MatchType, Silence, SilenceMatcher, Timestamp};

mod random_day;

const NOON: Timestamp = Timestamp::from_unix(1_767_700_800, 0);

const OLD: &str = "
route:
  receiver: oncall
  group_by: [alertname]
  routes:
    - {matchers: [team=chat], receiver: chat}
    - {matchers: [team=lab], mute_time_intervals: [always]}
receivers:
  - {name: oncall, webhook_configs: [{url: 'http://localhost/1'}]}
  - {name: chat, webhook_configs: [{url: 'http://localhost/2'}]}
time_intervals: [{name: always, time_intervals: [{}]}]
";

const NEW: &str = "
route:
  receiver: oncall
  group_by: [alertname]
  routes:
    - {matchers: [alertname=Slow], group_wait: 5m}
    - {matchers: [alertname=Gone], receiver: nobody}
    - {matchers: [alertname=Disk], receiver: chat}
inhibit_rules:
  - {source_matchers: [alertname=Down], target_matchers: [severity=warning]}
receivers:
  - {name: oncall, webhook_configs: [{url: 'http://localhost/1'}]}
  - {name: chat, webhook_configs: [{url: 'http://localhost/2'}]}
  - {name: nobody}
";

fn at(minutes: u64) -> Timestamp {
    NOON + Duration::from_mins(minutes)
}

fn fired(labels: &[(&str, &str)], from: u64, until: Option<u64>) -> (LabelSet, Firing) {
    let labels = labels.iter().copied().collect();
    let heard = [at(from), until.map_or(Timestamp::ZERO, at)];
    let accepted_at = at(from);
    let resolved_at = until.map(at);
    let times = Firing {
        starts_at: at(from),
        accepted_at,
        resolved_at,
        timed_out: false,
        received_at: heard,
    };
    (labels, times)
}

fn recorded(firings: Vec<(LabelSet, Firing)>) -> RecordedPeriod {
    RecordedPeriod {
        since: at(0),
        until: at(24 * 60),
        firings,
        silences: Vec::new(),
        silence_versions: Vec::new(),
        notifications: Vec::new(),
    }
}

/// Returns the normalised output of `tocsin replay`, and whether an alert was lost.
fn compared(recorded: &RecordedPeriod, old: &str, new: &str) -> (String, bool) {
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = directory.path().join(name);
        std::fs::write(&path, text).unwrap();
        path
    };
    let found = compare(recorded, &file("old.yml", old), &file("new.yml", new)).unwrap();
    let text =
        found.text(false, report::plain).replace(&format!("{}/", directory.path().display()), "");
    let cells = |line: &str| {
        let cells = line.split("  ").map(str::trim).filter(|cell| !cell.is_empty());
        cells.collect::<Vec<_>>().join(" | ")
    };
    let lines: Vec<String> = text.lines().map(cells).collect();
    (lines.join("\n"), found.has(Kind::Lost))
}

#[test]
fn each_reason_is_named_once_with_its_line() {
    let mut day = recorded(vec![
        fired(&[("alertname", "Down")], 10, Some(60)),
        fired(&[("alertname", "Errors"), ("severity", "warning")], 20, Some(30)),
        fired(&[("alertname", "Disk"), ("instance", "1")], 70, Some(80)),
        fired(&[("alertname", "Disk"), ("instance", "2")], 71, Some(80)),
        fired(&[("alertname", "Slow")], 100, Some(110)),
        fired(&[("alertname", "Gone")], 120, Some(130)),
        fired(&[("alertname", "Lab"), ("team", "lab")], 140, Some(150)),
        fired(&[("alertname", "Quiet")], 160, Some(170)),
        // Still in `group_wait` when the period ends.
        fired(&[("alertname", "Slow"), ("instance", "2")], 24 * 60, None),
    ]);
    let matcher =
        SilenceMatcher { kind: MatchType::Equal, name: "alertname".into(), value: "Quiet".into() };
    day.silences.push(Silence {
        id: "1".into(),
        matcher_sets: vec![vec![matcher]].into(),
        starts_at: at(150),
        ends_at: at(200),
        ..Silence::default()
    });
    let (text, has_lost) = compared(&day, OLD, NEW);
    let format_local = |minutes| crate::cli::time::format_local(&at(minutes).to_rfc3339_millis());
    let [gone, errors, disk, slow, lab] = [120, 20, 70, 100, 140].map(format_local);
    let expected = format!("\
1d, alerts: 9, silences: 1 | OLD | NEW
chat/webhook[0] | 0 | 3
oncall/webhook[0] | 11 | 6
not notified | 2 | 3

LOST | {gone} | Gone{{}} | was oncall; now nobody, which has no integrations | new.yml:7 (was old.yml:3)
LOST | {errors} | Errors{{severity=\"warning\"}} | was oncall; now inhibited by Down | new.yml:10 (was old.yml:3)
MOVED | {disk} | Disk{{instance=\"1\"}} | oncall → chat | new.yml:8 (was old.yml:3)
and 1 more (--all)
LATER | {slow} | Slow{{}} | by 4m30s: group_wait 30s → 5m | new.yml:6 (was old.yml:3)
and 1 more (--all)
FOUND | {lab} | Lab{{team=\"lab\"}} | was muted by always; now oncall | new.yml:3 (was old.yml:7)

7 of 9 alerts would be notified differently.
The replay assumes that every delivery succeeds.");
    assert!(has_lost);
    assert_eq!(text, expected);
    assert!(!compared(&day, OLD, OLD).1);
}

#[test]
fn changed_repeats_count_as_a_difference() {
    let day = recorded(vec![fired(&[("alertname", "Long")], 10, None)]);
    assert!(compared(&day, OLD, OLD).0.contains("No differences"));
    let (text, has_lost) =
        compared(&day, OLD, &OLD.replace("  routes:", "  repeat_interval: 100h\n  routes:"));
    assert!(
        text.contains("but repeats, resolves or grouping differ")
            && !text.contains("same")
            && !has_lost,
        "{text}"
    );
}

#[test]
fn an_alert_that_began_earlier_can_be_lost() {
    let day = RecordedPeriod {
        since: at(60),
        ..recorded(vec![fired(&[("alertname", "Gone")], 10, None)])
    };
    let (text, has_lost) = compared(&day, OLD, NEW);
    assert!(has_lost && text.contains("1 of 1 alerts would be notified differently."), "{text}");
}

#[test]
fn an_edited_file_is_not_the_running_config() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let md5 = format!("{:x}", md5::compute(""));
    assert!(is_as_loaded(file.path(), &md5).is_ok());
    std::fs::write(file.path(), NEW).unwrap();
    let error = is_as_loaded(file.path(), &md5).unwrap_err().to_string();
    assert!(error.contains("has changed since tocsin loaded it"), "{error}");
}

#[test]
fn markdown_escapes_labels() {
    let table = report::markdown(&["a", "b"], vec![vec!["x|`@all\n".to_owned(), String::new()]]);
    assert_eq!(table, "| a | b |\n| --- | --- |\n| `x\\|'@all` |  |\n");
}
