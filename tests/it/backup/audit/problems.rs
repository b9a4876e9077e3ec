//! What the audit reports, and what it keeps quiet about.

use serde_json::{Value, json};
use tokio::process::Command;

use super::{CRITICAL, Setup, rule};
use crate::harness::ago;

const WARNING: &str = "{matchers: [severity=warning], receiver: chat}";
const DB: &str = "{matchers: [team=db], receiver: dba}";

fn failing(text: &str, error: &str) -> Value {
    let mut rule = rule(text);
    rule["health"] = "err".into();
    rule["lastError"] = error.into();
    rule
}

fn silence(matchers: &[(&str, &str)], ends_at: &str, comment: &str) -> Value {
    let matcher =
        |(name, value): &(_, _)| json!({ "name": name, "value": value, "isRegex": false });
    json!({
        "id": comment, "status": { "state": "active" }, "comment": comment, "createdBy": "a",
        "startsAt": ago(60), "updatedAt": ago(60), "endsAt": ends_at,
        "matchers": Value::from_iter(matchers.iter().map(matcher)),
    })
}

#[tokio::test]
async fn the_summary_has_the_problems_the_receivers_and_the_command() {
    let rules = [
        "DiskFull severity=critical",
        "BackupTooOld severity=Critical",
        "HighLoad severity=warning",
        "Watchdog",
    ];
    let mut setup = Setup::new("nobody", &[CRITICAL, WARNING], &rules);
    setup
        .rules
        .push(failing("Lag severity=warning", "found duplicate series {a=\"b\"} on the left"));
    setup.silences = vec![
        silence(&[("alertname", "DiskFull")], "2100-03-01T00:00:00Z", "migration"),
        silence(&[("alertname", "HighLoad"), ("host", "a")], "2100-03-01T00:00:00Z", "one host"),
        silence(&[("alertname", "HighLoad")], &ago(-3600), "short"),
    ];
    setup.metrics = r#"alertmanager_config_last_reload_success_timestamp_seconds 1.7e+09
alertmanager_notification_requests_failed_total{integration="pagerduty"} 1
alertmanager_notification_requests_failed_total{integration="slack"} 40
alertmanager_notification_requests_total{integration="pagerduty"} 9
alertmanager_notification_requests_total{integration="slack"} 256
alertmanager_notifications_failed_total{integration="slack",reason="serverError"} 14
"#;
    let printed = setup.audit(&[]).await;
    let expected = r#"Prometheus at prometheus has 5 alerting rules, and sends to 1 Alertmanager.

✗ BackupTooOld reaches no one. severity="Critical" matches no route; did you mean "critical"?
✗ Lag cannot fire. Prometheus reports: found duplicate series.
! 14 of 230 slack notifications have failed since Alertmanager started.
! DiskFull is silenced until 2100-03-01 ("migration").
? Nothing shows that alerts reach Alertmanager. A firing Watchdog rule would.

Receiver                     Rules  For example
oncall (pagerduty)               1  DiskFull
chat (slack)                     2  HighLoad, Lag
no one                           1  BackupTooOld
not notified                     1  Watchdog
Phones (EU) (webhook)            0
db-sms (webhook) and 2 more      0

Clustering is off. So that tocsin can read each delivery, restart Alertmanager with:
  --cluster.listen-address=127.0.0.1:9094
To page a backup when Alertmanager does not, name one in fallback.yml, and run:
  tocsin --prometheus.url=http://prometheus --config.file=fallback.yml --delivery.pagers=pagerduty --delivery.must-page=severity=critical
"#;
    assert_eq!((printed.code, &*printed.text), (Some(1), expected));
}

#[tokio::test]
async fn what_is_discarded_on_purpose_is_no_problem_unless_it_must_page() {
    let rules = ["DeadMansSwitch", "Alive", "InfoInhibitor", "Note severity=info", "Old", "Hidden"];
    let routes = ["{matchers: [alertname=Old], receiver: nobody}", CRITICAL];
    let mut setup = Setup::new("nobody", &routes, &rules);
    setup.alerting =
        "alert_relabel_configs: [{source_labels: [alertname], regex: Hidden, action: drop}]";
    let printed = setup.audit(&["--alerts.dead-mans-switch=Alive"]).await;
    printed.assert(0, &["✓ No problems found.", "not notified 6"]);
    let printed =
        setup.audit(&["--delivery.must-page=severity=info", "--delivery.must-page=Hidden"]).await;
    printed
        .assert(1, &["✗ Note must page, but reaches no pager.", "✗ Hidden must page", "! Alive"]);
}

#[tokio::test]
async fn each_mistake_gets_one_line_and_only_a_certain_one_is_an_error() {
    let discard = "{matchers: [severity=critical], receiver: nobody}";
    let early = "{matchers: [severity=critical], receiver: chat}";
    let parent = "{matchers: [site=eu], routes: [{matchers: [severity=page], receiver: oncall}]}";
    let emptied = "{matchers: [severity=page, site=eu], receiver: nobody}";
    let except = "{matchers: [site=eu], receiver: nobody, routes: [{matchers: [alertname=C], receiver: chat}]}";
    let all = "{matchers: ['severity=~\".+\"'], receiver: teams}";
    let rest = "{matchers: [site=eu], receiver: nobody}";
    let narrow = "{matchers: [severity=critical, team=db], receiver: dba}";
    for (root, routes, labels, expected) in [
        ("nobody", &[][..], "severity=critical", "✗ No route has a receiver with an integration"),
        (
            "nobody",
            &[CRITICAL],
            "severity=high",
            "✗ A, B reach no one. severity=\"high\" matches no",
        ),
        (
            "nobody",
            &[parent],
            "severity=high",
            "✗ A, B reach no one. The receiver \"nobody\" of the route {site=",
        ),
        ("nobody", &[CRITICAL, DB], "severity=high", "! A, B may reach no one. The receiver"),
        ("nobody", &[CRITICAL], "severity={{.X}}", "! A, B may reach no one."),
        (
            "nobody",
            &[CRITICAL],
            "severty=critical",
            "! A, B may reach no one. No route reads the label severty",
        ),
        (
            "chat",
            &[CRITICAL],
            "severity=critcal",
            "! A, B may miss a receiver. severity=\"critcal\"",
        ),
        ("chat", &[discard], "severity=critical", "! A, B are not notified. The receiver"),
        (
            "chat",
            &[early, CRITICAL],
            "severity=critical",
            "! No alert can reach the route {severity=\"critical\"} to oncall (pagerduty). The route",
        ),
        (
            "chat",
            &[all, CRITICAL, WARNING],
            "a=b",
            "(slack). The route {severity=~\".+\"} to teams",
        ),
        ("chat", &[rest], "severity=page", "discard every rule of severity page."),
        ("chat", &[CRITICAL, rest], "severity=Critical", "did you mean"),
        ("chat", &[narrow], "severity=Critical", "! A, B may miss a receiver."),
        ("chat", &[emptied], "severity=page", "! A, B are not notified."),
        ("chat", &[except], "severity=warning", "! A, B are not notified."),
    ] {
        let rules = [&*format!("A {labels}"), &*format!("B {labels}")];
        let printed = Setup::new(root, routes, &rules).audit(&[]).await;
        printed.assert(expected.starts_with('✗').into(), &[expected]);
        assert_eq!(printed.problems().len(), 1, "{}", printed.text);
    }
}

#[tokio::test]
async fn a_timeout_is_a_warning_and_a_similar_priority_is_no_typo() {
    let mut setup = Setup::new("chat", &["{matchers: [severity=sev1], receiver: oncall}"], &[]);
    setup.rules.push(failing("Slow severity=sev2", "query timed out in expression evaluation"));
    let printed = setup.audit(&[]).await;
    printed.assert(0, &["! Slow timed out", "--delivery.pagers=slack"]);
    assert_eq!(printed.problems().len(), 1, "{}", printed.text);
}

#[tokio::test]
async fn firing_alerts_are_routed_with_the_external_labels() {
    let route = "{matchers: [team=db, site=eu], receiver: dba}";
    let mut setup = Setup::new("nobody", &[route], &["A", "B", "C"]);
    for (name, team, state) in
        [("A", "web", "firing"), ("B", "db", "firing"), ("C", "x", "pending")]
    {
        setup.alerts.push(json!({ "labels": { "alertname": name, "team": team }, "state": state }));
    }
    let lines = ["✗ A is firing, and reaches no one. team=\"web\"", "! B, C may reach no one."];
    setup.audit(&[]).await.assert(1, &lines);
}

#[tokio::test]
async fn an_entrys_own_relabeling_applies() {
    let mut setup = Setup::new("nobody", &[CRITICAL], &["A severity=high"]);
    setup.alerting = "alertmanagers: [{alert_relabel_configs: [{target_label: severity, replacement: critical}]}]";
    setup.audit(&[]).await.assert(0, &["oncall (pagerduty) 1 A", "--config.file=alerting.yml"]);
}

#[tokio::test]
async fn the_list_of_rules_has_each_other_receiver_with_its_condition() {
    let routes = [DB, CRITICAL, "{matchers: [env!=prod], receiver: chat}"];
    let rules = ["A severity=critical", "B severity=critical team=web", "C severity=low team=web"];
    let setup = Setup::new("teams", &routes, &rules);
    let lines = [
        "B (critical) pages oncall (pagerduty) A",
        "A (critical) may page oncall (pagerduty) dba (opsgenie) if team=\"db\" C",
        "C (low) notifies chat (slack) teams (msteamsv2) unless env!=\"prod\"",
        "Add opsgenie to --delivery.pagers.",
    ];
    setup.audit(&["--rules", "--delivery.pagers=pagerduty"]).await.assert(0, &lines);
}

#[tokio::test]
async fn a_large_setup_fits_on_one_screen_and_the_json_has_everything() {
    let mut setup = Setup::default();
    let (mut routes, mut receivers) = (Vec::new(), vec![json!({ "name": "nobody" })]);
    for n in 0..40 {
        routes.push(json!({ "matchers": [format!("team=t{n}")], "receiver": format!("r{n}") }));
        receivers.push(json!({ "name": format!("r{n}"), "slack_configs": [{}] }));
        setup.rules.extend([rule(&format!("A{n} team=t{n}")), rule(&format!("B{n} team=lost{n}"))]);
    }
    let route = json!({ "receiver": "nobody", "routes": routes });
    setup.config = json!({ "route": route, "receivers": receivers }).to_string();
    let printed = setup.audit(&[]).await;
    printed.assert(1, &["more problems", "more receivers"]);
    assert!(printed.text.lines().count() <= 24, "{}", printed.text);
    let json = setup.audit(&["--json"]).await.json();
    let length = |field: &str| json[field].as_array().expect("an array").len();
    assert_eq!(["problems", "receivers", "rules"].map(length), [40, 40, 80]);
}

#[tokio::test]
async fn text_from_the_servers_cannot_control_the_terminal() {
    let text = "a\u{1b}[2J\u{9b}\u{202e}\nforged";
    let mut setup = Setup::new("chat", &[], &[]);
    setup.config = setup.config.replace("chat", r#""a\e[2J\nforged""#);
    setup.rules.push(failing(&format!("{text} severity={text}"), text));
    setup.silences.push(silence(&[("site", "eu")], "2100-01-01T00:00:00Z", text));
    for flags in [&[][..], &["--rules"], &["--json"]] {
        let printed = setup.audit(flags).await;
        printed.assert(1, &["is silenced", "cannot fire"]);
        let text = printed.text;
        assert!(!text.contains(['\u{1b}', '\u{9b}', '\u{202e}']) && !text.contains("\nforged"));
    }
}

#[tokio::test]
async fn the_suggestion_has_an_on_call_service_that_only_a_series_label_reaches() {
    let switch = "{matchers: [alertname=Watchdog], receiver: oncall}";
    let printed = Setup::new("chat", &[switch, DB], &["A", "Watchdog"]).audit(&[]).await;
    printed.assert(0, &["--delivery.pagers=opsgenie,slack"]);
}

#[tokio::test]
async fn a_shell_passes_on_the_suggested_flags_unchanged() {
    let flags =
        ["--delivery.pagers=Phones (EU)/webhook", "--delivery.must-page={a=\"it's $HOME\"}"];
    let printed = Setup::new("Phones (EU)", &[], &["A"]).audit(&flags).await;
    let command = printed.text.lines().last().expect("a command");
    let script = format!("tocsin() {{ printf '%s\\n' \"$@\"; }}\n{command}");
    let output = Command::new("sh").args(["-c", &script]).output().await.expect("a shell");
    assert_eq!(Vec::from_iter(String::from_utf8_lossy(&output.stdout).lines().skip(2)), flags);
}

#[tokio::test]
async fn the_suggestion_pages_for_urgent_rules_and_requires_only_what_already_pages() {
    let urgent = "{matchers: [severity=critical], receiver: db-sms}";
    let copy = "{receiver: chat, continue: true}";
    let lab = "{matchers: [env=lab], receiver: chat}";
    let rules = ["A severity=critical", "B severity=warning", "Watchdog severity=critical"];
    let required = "pagers=db-sms/webhook --delivery.must-page=severity=critical\n";
    for (routes, rules, end) in [
        (&[urgent][..], &rules[..], required),
        (&[copy, urgent], &rules, required),
        (&[lab, urgent], &rules, "pagers=db-sms/webhook\n"),
        (&[], &rules, "pagers=chat/slack --delivery.must-page=severity=critical\n"),
        (&[urgent], &rules[1..], "pagers=slack\n"),
    ] {
        let text = Setup::new("chat", routes, rules).audit(&[]).await.text;
        assert!(text.ends_with(end), "{routes:?}: {text}");
    }
}

#[tokio::test]
async fn a_selector_that_matches_no_rule_is_an_error_unless_a_series_could_match() {
    let setup = Setup::new("oncall", &[], &["A severity=critical"]);
    for (selector, code) in [("critical", 1), ("severity='critical'", 1), ("team=db", 0)] {
        let flag = format!("--delivery.must-page={selector}");
        setup.audit(&[&flag]).await.assert(code, &["no rule has labels that match"]);
    }
}

#[tokio::test]
async fn requests_that_all_fail_are_named_before_alertmanager_gives_up() {
    let metrics = r#"alertmanager_notification_requests_failed_total{integration="pagerduty"} 13
alertmanager_notification_requests_total{integration="pagerduty"} 13
alertmanager_notifications_failed_total{integration="pagerduty",reason="serverError"} 0
"#;
    let setup = Setup { metrics, ..Setup::new("oncall", &[], &["A"]) };
    setup.audit(&[]).await.assert(0, &["! Every pagerduty request (13 so far) has failed"]);
}
