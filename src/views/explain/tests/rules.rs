//! What `explain` says about the rule of an alert that has not arrived.

use std::time::Duration;

use super::instance::{Instance, at, question};
use crate::daemon::PolledRules;
use crate::history::Zone;
use crate::remote::prometheus::{Rule, RuleHealth, RuleState};
use crate::views::explain::response::Summary;
use crate::views::explain::{ExplainError, RuleEvidence, gather, render_absence};

fn polled(rules: Vec<Rule>) -> PolledRules {
    PolledRules {
        rules: Ok(rules.into()),
        read_at: Some(at(300)),
        lists_tocsin: Some(true),
        is_ready: true,
    }
}

fn text(alert: &str, polled: &PolledRules) -> String {
    verdict(alert, polled).text
}

fn verdict(alert: &str, polled: &PolledRules) -> Summary {
    let (tocsin, question) = (Instance::with(None, Some(&["am"])), question(alert));
    let Err(ExplainError::Absent(absence)) = gather(&tocsin.sources().into(), &question) else {
        panic!("{alert} has arrived");
    };
    let rule = RuleEvidence::new(polled, &question.matchers, at(300));
    let response = render_absence(&absence, Some(&rule), &Zone::named(None));
    response.verdict
}

fn disk(severity: &str) -> Rule {
    Rule::for_test("Disk", &[("severity", severity)])
}

#[test]
fn each_state_of_the_rule_is_quoted() {
    let pending = RuleState::Pending { since: Some(at(60)) };
    let failing = RuleHealth::Failing { error: "many-to-many".into(), is_repeated: false };
    let (rule, hold) = (|| disk("page"), Duration::from_mins(5));
    for (rules, expected) in [
        (vec![rule()], "Its rule is inactive in Prometheus"),
        (
            vec![Rule { state: pending, hold, ..rule() }],
            "Its rule has been pending since 2026-01-06 12:01:00 UTC, with `for: 5m`.",
        ),
        (vec![Rule { health: failing, ..rule() }], "fails to evaluate its rule: many-to-many."),
        (vec![Rule { health: RuleHealth::Unknown, ..rule() }], "has not evaluated its rule yet."),
        (vec![Rule { labels: None, ..rule() }], "alert_relabel_configs drop its rule's alerts."),
        (vec![Rule { state: RuleState::Firing, ..rule() }], "Its rule is firing in Prometheus"),
        (Vec::new(), "Prometheus has no alerting rule with that name."),
    ] {
        let text = text("Disk", &polled(rules));
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn a_pending_rule_is_in_the_first_line() {
    let rule = Rule { state: RuleState::Pending { since: None }, ..disk("page") };
    let summary = verdict("Disk", &polled(vec![rule])).summary;
    assert!(summary.contains("Its rule is pending"), "{summary}");
}

#[test]
fn the_labels_in_the_question_select_among_rules_of_one_name() {
    let rules = polled(vec![disk("page"), Rule { state: RuleState::Firing, ..disk("warning") }]);
    assert!(text("Disk node=a", &rules).contains("is firing"));
    assert!(text("Disk node=a severity=page", &rules).contains("is inactive"));
}

#[test]
fn an_old_copy_an_unreadable_prometheus_and_one_without_tocsin_are_named() {
    let base = || polled(vec![disk("page")]);
    for (polled, expected) in [
        (PolledRules { read_at: Some(at(60)), ..base() }, "tocsin last read the rules 4m ago."),
        (PolledRules { lists_tocsin: Some(false), ..base() }, "does not send alerts to tocsin"),
        (PolledRules { rules: Err("refused".into()), ..base() }, "Prometheus's rules: refused."),
        (PolledRules { is_ready: false, ..base() }, "Prometheus's rules: it is down or not ready."),
    ] {
        let text = text("Disk", &polled);
        assert!(text.contains(expected), "{text}");
    }
}
