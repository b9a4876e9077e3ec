use std::time::Duration;

use super::files::is_as_loaded;
use super::*;
use crate::history::RecordedFiring;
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

fn fired(labels: &[(&str, &str)], from: u64, until: Option<u64>) -> (LabelSet, RecordedFiring) {
    let labels = labels.iter().copied().collect();
    let heard = [at(from), until.map_or(Timestamp::ZERO, at)];
    let accepted_at = at(from);
    let resolved_at = until.map(at);
    let times = RecordedFiring {
        starts_at: at(from),
        ahead_millis: 0,
        accepted_at,
        resolved_at,
        timed_out: false,
        received_at: heard,
    };
    (labels, times)
}

fn recorded(firings: Vec<(LabelSet, RecordedFiring)>) -> RecordedPeriod {
    RecordedPeriod {
        since: at(0),
        until: at(24 * 60),
        firings,
        silences: Vec::new(),
        silence_versions: Vec::new(),
        notifications: Vec::new(),
    }
}

/// Returns the output of `tocsin replay`, and the values of `--fail-on` that make it exit 1.
fn compared(recorded: &RecordedPeriod, old: &str, new: &str) -> (String, Vec<FailOn>) {
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = directory.path().join(name);
        std::fs::write(&path, text).unwrap();
        path
    };
    // A `tocsin.yml` may follow after `---`.
    let side = |name: &str, text: &str| {
        let mut parts = text.split("\n---\n");
        let alertmanager = file(name, parts.next().unwrap());
        ConfigFiles {
            alertmanager,
            tocsin: parts.map(|text| file(&format!("t-{name}"), text)).collect(),
        }
    };
    let found = compare(recorded, &[side("old.yml", old), side("new.yml", new)], false).unwrap();
    let mut report = found.report(false);
    for item in &mut report.items {
        item.position = item.position.replace(&format!("{}/", directory.path().display()), "");
    }
    let fails = FailOn::value_variants().iter().copied().filter(|level| level.applies_to(&found));
    (report.plain(), fails.collect())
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
    let (text, fails) = compared(&day, OLD, NEW);
    let format_local = |minutes| crate::cli::time::format_local(&at(minutes).to_rfc3339_millis());
    let [gone, errors, disk, slow, lab] = [120, 20, 70, 100, 140].map(format_local);
    let expected = format!(
        "\
7 of 9 alerts would be notified differently.

Replayed 1d, alerts: 9, silences: 1. Every delivery is assumed to succeed.
      OLD      NEW  NOTIFICATIONS
        0        3  chat/webhook[0]
       12        7  oncall/webhook[0]
        2        3  (alerts not notified)

LOST     was oncall; now nobody, which has no integrations
         Gone{{}} at {gone}
         new.yml:7 (was old.yml:3)

LOST     was oncall; now inhibited by Down
         Errors{{severity=\"warning\"}} at {errors}
         new.yml:10 (was old.yml:3)

MOVED    oncall → chat
         Disk{{instance=\"1\"}} at {disk}, and 1 more (--all)
         new.yml:8 (was old.yml:3)

LATER    by 4m30s: group_wait 30s → 5m
         Slow{{}} at {slow}, and 1 more (--all)
         new.yml:6 (was old.yml:3)

FOUND    was muted by always; now oncall
         Lab{{team=\"lab\"}} at {lab}
         new.yml:3 (was old.yml:7)
"
    );
    assert_eq!(fails, [FailOn::Lost, FailOn::Moved, FailOn::Changed]);
    assert_eq!(text, expected);
    assert_eq!(compared(&day, OLD, OLD).1, []);
}

#[test]
fn a_receiver_that_loses_everything_fails_on_moved() {
    let day = recorded(vec![fired(&[("alertname", "Lag"), ("team", "chat")], 10, Some(20))]);
    let (text, fails) = compared(&day, OLD, &OLD.replace("team=chat", "team=cht"));
    assert_eq!(
        text.lines().nth(1),
        Some("chat/webhook[0] would get no notifications instead of 2.")
    );
    assert_eq!(fails, [FailOn::Moved, FailOn::Changed]);
}

#[test]
fn a_notification_that_is_delayed_past_the_last_event_is_counted() {
    let day = recorded(vec![fired(&[("alertname", "Slow")], 24 * 60 - 2, None)]);
    // The repeats in the extra time for which the simulation runs are not counted.
    let new = NEW.replace("5m}", "5m, group_interval: 1m, repeat_interval: 1m}");
    let (text, _) = compared(&day, OLD, &new);
    assert!(text.contains("LATER") && !text.contains("no notifications"), "{text}");
    assert!(text.contains(" 1        1  oncall/webhook[0]\n"), "{text}");
}

#[test]
fn changed_receiver_settings_are_named_without_their_values() {
    let day = recorded(vec![fired(&[("alertname", "Lag")], 10, Some(20))]);
    let (text, fails) = compared(&day, OLD, &OLD.replace("localhost/2", "localhost/s3cret"));
    let summary = "Routing and timing are unchanged.\nchat/webhook[0] has different settings";
    assert!(text.starts_with(summary) && text.ends_with(" new.yml:10\n"), "{text}");
    assert!(!text.contains("s3cret"), "{text}");
    assert_eq!(fails, [FailOn::Changed]);
}

#[test]
fn changed_repeats_count_as_a_difference() {
    let day = recorded(vec![fired(&[("alertname", "Long")], 10, None)]);
    assert!(compared(&day, OLD, OLD).0.contains("No differences"));
    let (text, fails) =
        compared(&day, OLD, &OLD.replace("  routes:", "  repeat_interval: 100h\n  routes:"));
    assert!(
        text.contains("but repeats, resolves or grouping differ")
            && !text.contains("No differences")
            && fails == [FailOn::Changed],
        "{text}"
    );
}

#[test]
fn an_alert_that_began_earlier_can_be_lost() {
    let day = RecordedPeriod {
        since: at(60),
        ..recorded(vec![fired(&[("alertname", "Gone")], 10, None)])
    };
    let (text, fails) = compared(&day, OLD, NEW);
    assert!(
        fails.contains(&FailOn::Lost)
            && text.contains("1 of 1 alerts would be notified differently."),
        "{text}"
    );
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
fn recorded_acknowledgements_decide_what_would_have_escalated() {
    let mut day = recorded(vec![
        fired(&[("alertname", "Ignored")], 10, Some(60)),
        fired(&[("alertname", "Handled")], 10, Some(60)),
        fired(&[("alertname", "Brief")], 10, Some(20)),
    ]);
    let matcher = SilenceMatcher {
        kind: MatchType::Equal,
        name: "alertname".into(),
        value: "Handled".into(),
    };
    let acknowledgement = Silence {
        id: "1".into(),
        matcher_sets: vec![vec![matcher]].into(),
        starts_at: at(15),
        ends_at: at(200),
        updated_at: at(15),
        annotations: [("acknowledgement".to_owned(), "true".to_owned())].into(),
        ..Silence::default()
    };
    day.silence_versions.push((at(15), acknowledgement));
    let old = "route: {receiver: oncall, group_by: [alertname]}
receivers: [{name: oncall, webhook_configs: [{url: 'http://a/'}]}]";
    let new = format!(
        "{old}\n---
extra_receivers: [{{name: lead, webhook_configs: [{{url: 'http://b/'}}]}}]
escalations:
- {{from: [oncall], to: lead, when: unacknowledged, after: 15m}}
- {{from: [oncall], to: lead, when: undelivered, after: 2m}}"
    );
    let (text, _) = compared(&day, old, &new);
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(text.contains("Ignored") && text.contains("1 of 3"), "{text}");
    assert!(text.contains("the `undelivered` rules were not exercised"), "{text}");

    let rules = "- {from: [oncall], to: lead, when: acknowledged}";
    let new = format!("{}{rules}", &new[..new.find("- {from").unwrap()]);
    let (text, _) = compared(&day, old, &new);
    assert!(text.contains("Handled") && !text.contains("Ignored"), "{text}");
}
