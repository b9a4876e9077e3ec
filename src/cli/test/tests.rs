use std::sync::Arc;

use super::*;
use crate::config::AlertmanagerFile;
use crate::engine::{Options, Plan, PlanDefinition};
use crate::history::Rules;
use crate::model::MatcherMode;

const CONFIG: &str = "
route:
  receiver: chat
  group_by: [alertname]
  routes:
    - {matchers: [severity=critical], receiver: pager}
    - {matchers: [alertname=Twice], receiver: pager, continue: true}
    - {matchers: [team=db], receiver: pager}
    - {matchers: [severity=warning], active_time_intervals: [day]}
inhibit_rules:
  - {source_matchers: [severity=critical], target_matchers: [severity=warning], equal: [alertname]}
time_intervals:
  - {name: day, time_intervals: [{times: [{start_time: '08:00', end_time: '20:00'}]}]}
receivers:
  - {name: chat, webhook_configs: [{url: 'http://localhost/1'}, {url: 'http://localhost/2'}]}
  - {name: pager, webhook_configs: [{url: 'http://localhost/3', send_resolved: false}]}
";

fn coverage() -> RouteCoverage {
    coverage_of(CONFIG)
}

fn coverage_of(config: &str) -> RouteCoverage {
    let config =
        AlertmanagerFile::parse(Path::new("a.yml"), config, MatcherMode::default()).unwrap();
    let plan = Plan::new(PlanDefinition::from_config(&config, Options::default())).unwrap();
    RouteCoverage::new(Arc::new(plan), Rules::new(&config))
}

/// The failure messages of a single test, without file positions.
fn failures(test: &str) -> Vec<String> {
    failures_with(test, &mut coverage())
}

fn failures_with(test: &str, coverage: &mut RouteCoverage) -> Vec<String> {
    let file =
        TestFile::parse(Path::new("t"), &format!("tests:\n  - {}", test.trim_start())).unwrap();
    let failures = check(&file.tests[0], coverage);
    failures.into_iter().map(|failure| failure.split_once(": ").unwrap().1.to_owned()).collect()
}

#[test]
fn routes_and_inhibition_without_a_clock() {
    let alerts = "
    alerts:
      - {labels: {alertname: A, severity: critical}, expected_receivers: [pager]}
      - {labels: {alertname: A, severity: warning}, expected_inhibited: true}
      - {labels: {alertname: B, severity: warning}, expected_receivers: [chat], expected_inhibited: false}";
    assert_eq!(failures(alerts), [""; 0]);
    let alerts = "
    alerts:
      - {labels: {alertname: A, severity: critical}, expected_receivers: [chat]}
      - {labels: {alertname: A, severity: warning}, expected_receivers: [chat]}
      - {labels: {alertname: B}, expected_inhibited: true}";
    let wrong = [
        r#"{alertname: "A", severity: "critical"} is routed to pager, expected chat"#,
        r#"{alertname: "A", severity: "warning"} is inhibited, so its receivers are not notified"#,
        r#"{alertname: "B"} is not inhibited"#,
    ];
    assert_eq!(failures(alerts), wrong);
}

#[test]
fn notifications_on_a_clock() {
    let night = |expected: &str| {
        failures(&format!(
            "
    start_timestamp: 2026-12-17T03:00:00Z
    alerts:
      - {{labels: {{alertname: DiskFull, severity: warning, instance: db1}}, until: 7h}}
      - {{labels: {{alertname: DiskFull, severity: warning, instance: db2}}, from: 1h}}
    silences:
      - {{matchers: ['instance=\"db2\"']}}
    expected_notifications: {expected}"
        ))
    };
    let first = "{at: 5h0m30s, receiver: chat, firing: [{instance: db1}]}";
    let second = "{at: 7h0m30s, receiver: chat, resolved: [{instance: db1}]}";
    assert_eq!(night(&format!("[{first}, {second}]")), [""; 0]);
    let labels = r#"{alertname: "DiskFull", instance: "db1", severity: "warning"}"#;
    let firing =
        format!("unexpected notification: {{at: 5h30s, receiver: chat, firing: [{labels}]}}");
    let resolved =
        format!("unexpected notification: {{at: 7h30s, receiver: chat, resolved: [{labels}]}}");
    assert_eq!(night("[]"), [&*firing, &*resolved]);
    let early = "missing notification: {at: 30s, receiver: chat, firing: [{instance: \"db1\"}]}";
    let wrong = night(&format!("[{}, {second}]", first.replace("5h0m30s", "30s")));
    assert_eq!(wrong, [early, &*firing]);
}

#[test]
fn late_alerts_and_overnight_mutes_are_simulated() {
    let alerts = "
    alerts:
      - {labels: {alertname: A, severity: critical}, until: 10m, expected_receivers: [pager]}
      - {labels: {alertname: A, severity: warning}, from: 1m, until: 9m, expected_inhibited: true}
      - {labels: {alertname: B, severity: warning}, until: 5m, expected_inhibited: false}
      - {labels: {alertname: B, severity: critical}, from: 6m, expected_receivers: [pager]}";
    assert_eq!(failures(alerts), [""; 0]);
    let night = "
    start_timestamp: 2026-12-17T03:00:00Z
    alerts: [{labels: {alertname: A, severity: warning}}]
    expected_notifications: []";
    assert_eq!(failures(night).len(), 1, "the notification is sent in the morning");
    let twice = "
    alerts: [{labels: {alertname: Twice, team: db}}]
    expected_notifications: [{at: 30s, receiver: pager, firing: [{team: db}]}]";
    assert_eq!(failures(twice).len(), 1, "both routes lead to the receiver");
}

#[test]
#[ignore = "slow"]
fn a_test_waits_for_the_end_of_a_long_mute() {
    let config = "
route: {receiver: chat, group_interval: 1h, routes: [{mute_time_intervals: [freeze]}]}
time_intervals: [{name: freeze, time_intervals: [{months: [december]}]}]
receivers: [{name: chat, webhook_configs: [{url: 'http://localhost/1'}]}]";
    let test = "
    start_timestamp: 2026-12-23T00:00:00Z
    alerts: [{labels: {alertname: A}}]
    expected_notifications: []";
    let page =
        r#"unexpected notification: {at: 9d30s, receiver: chat, firing: [{alertname: "A"}]}"#;
    assert_eq!(failures_with(test, &mut coverage_of(config)), [page]);
}

#[test]
fn an_alert_that_comes_late_does_not_wait_for_its_group() {
    let test = "
    alerts: [{labels: {alertname: A}, fired_for: 1m}]
    expected_notifications: [{at: 0s, receiver: chat, firing: [{alertname: A}]}]";
    assert_eq!(failures(test), [""; 0]);
}

#[test]
fn uncovered_rules_are_listed() {
    let mut coverage = coverage();
    let missing = |coverage: &RouteCoverage| {
        coverage.missing().into_iter().map(|rule| (rule.line, rule.text)).collect::<Vec<_>>()
    };
    assert_eq!((missing(&coverage).len(), coverage.all()), (6, 6));
    let alerts = "
    alerts:
      - {labels: {alertname: Twice, team: db}, expected_receivers: [pager, pager]}
      - {labels: {alertname: A}, expected_receivers: [chat]}
      - {labels: {alertname: A, severity: warning}, expected_inhibited: true}
      - {labels: {alertname: A, severity: critical}, expected_receivers: [pager]}";
    assert_eq!(failures_with(alerts, &mut coverage), [""; 0]);
    assert_eq!(missing(&coverage), []);
    let critical = "alerts: [{labels: {severity: critical}, expected_receivers: [pager]}]";
    let mut coverage = self::coverage();
    assert_eq!(failures_with(critical, &mut coverage), [""; 0]);
    let (line, text) = missing(&coverage).pop().unwrap();
    assert_eq!((line, &*text), (11, "{severity=\"critical\"} inhibits {severity=\"warning\"}"));
}

#[test]
fn escalations_follow_failures_and_acknowledgements() {
    let directory = tempfile::tempdir().unwrap();
    let [config, tocsin] = ["a.yml", "t.yml"].map(|name| directory.path().join(name));
    let rules = "
extra_receivers: [{name: lead, webhook_configs: [{url: 'http://localhost/4'}]}]
escalations:
  - {from: [pager], to: chat, when: undelivered, after: 2m}
  - {from: [pager], to: lead, when: unacknowledged, after: 15m}";
    std::fs::write(&config, CONFIG).unwrap();
    std::fs::write(&tocsin, rules).unwrap();
    let mut coverage = RouteCoverage::load(&config, &[tocsin], false).unwrap();
    let outage = "
    alerts: [{labels: {severity: critical}}]
    failures: [{receiver: pager, until: 8m}]
    acknowledgements: [{matchers: [severity=critical], from: 12m}]
    expected_notifications:
      - {at: 2m30s, receiver: chat, firing: [{severity: critical}]}
      - {at: 10m30s, receiver: pager, firing: [{severity: critical}]}";
    assert_eq!(failures_with(outage, &mut coverage), [""; 0]);
    let missing = coverage.missing().into_iter().filter(|rule| rule.file.ends_with("t.yml"));
    assert_eq!((Vec::from_iter(missing.map(|rule| rule.line)), coverage.all()), (vec![5], 8));

    let unattended = "
    alerts: [{labels: {severity: critical}}]
    failures: [{receiver: pagr}]
    expected_notifications: [{at: 30s, receiver: pager, firing: [{severity: critical}]}]";
    let escalation = r#"unexpected notification: {at: 15m30s, receiver: lead, firing: [{severity: "critical"}]}"#;
    assert_eq!(failures_with(unattended, &mut coverage), ["unknown receiver \"pagr\"", escalation]);
}

#[test]
fn a_watched_expected_alert_is_reported_while_it_is_missing() {
    let directory = tempfile::tempdir().unwrap();
    let [config, tocsin] = ["a.yml", "t.yml"].map(|name| directory.path().join(name));
    let entries = "
expected_alerts: [{name: eu, matchers: [alertname=Up], within: 10m, labels: {severity: page}}]
receiver_tests: [{receiver: pager, every: 1m}]";
    let routes = "  routes:\n    - {matchers: [alertname=Up], receiver: nobody}\n";
    std::fs::write(&config, CONFIG.replace("  routes:\n", routes) + "  - {name: nobody}").unwrap();
    std::fs::write(&tocsin, entries).unwrap();
    let mut coverage = RouteCoverage::load(&config, &[tocsin], false).unwrap();
    let gap = "
    watch_expected_alerts: [eu]
    alerts: [{labels: {alertname: Up}, until: 10m}, {labels: {alertname: Up, n: b}, from: 1h}]
    expected_notifications:
      - {at: 19m30s, receiver: chat, firing: [{alertname: ExpectedAlertMissing, expected: eu}]}
      - {at: 1h4m30s, receiver: chat, resolved: [{expected: eu}]}";
    assert_eq!(failures_with(gap, &mut coverage), [""; 0]);

    let unwatched = "{alerts: [{labels: {alertname: Up}, until: 1h}], expected_notifications: []}";
    assert_eq!(failures_with(unwatched, &mut coverage), [""; 0]);
    let silent = "{watch_expected_alerts: [us, eu], expected_notifications: []}";
    let failures = failures_with(silent, &mut coverage);
    let [unknown, missing] = &failures[..] else { panic!("{failures:?}") };
    assert!(unknown.ends_with("have no entry \"us\""), "{unknown}");
    assert!(missing.starts_with("unexpected notification: {at: 10m30s"), "{missing}");
}

#[test]
fn results_are_written_for_ci() {
    let cases =
        vec![("good".to_owned(), Vec::new()), ("a < b".to_owned(), vec!["\"x\" & y".to_owned()])];
    let expected = r#"<?xml version="1.0" encoding="UTF-8"?>
<testsuites>
  <testsuite name="t.yml" tests="2" failures="1" errors="0">
    <testcase name="good" classname="t.yml"></testcase>
    <testcase name="a &lt; b" classname="t.yml"><failure>&#34;x&#34; &amp; y</failure></testcase>
  </testsuite>
</testsuites>
"#;
    assert_eq!(junit::xml(&[Suite { file: "t.yml".to_owned(), cases }]), expected);
}

#[test]
fn invalid_tests_are_rejected() {
    for (test, failure) in [
        ("alerts: [{labels: {a: b}}]", "the test expects nothing"),
        (
            "{alerts: [{labels: {a: b}, from: 2m, until: 1m}], expected_notifications: []}",
            "until must be later than from",
        ),
        (
            "{silences: [{matchers: ['a=~\".*\"']}], expected_notifications: []}",
            "must not match the empty string",
        ),
        ("{silences: [{matchers: []}], expected_notifications: []}", "matcher set 0 is empty"),
    ] {
        let error = TestFile::parse(Path::new("t"), &format!("tests:\n  - {test}"))
            .unwrap_err()
            .to_string();
        assert!(error.contains(failure), "{error}");
    }
}
