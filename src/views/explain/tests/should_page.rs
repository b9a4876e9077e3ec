//! The report's table of the firings that should have paged.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::backup::backup;
use super::confirmation::{forward, notify, overdue, set, waiting};
use super::instance::{Instance, Reply, at};
use super::report::{log, matchers, report_with};
use super::timeline::end_at_failing_pager;
use crate::engine::{DecisionReason, FiringDecision, Options, Report};
use crate::model::{
    ConfirmationState as State, PageEvidence, PageStage, UpstreamMute, hash_labels,
};

/// No configuration of an Alertmanager is known, so every alert may page.
fn report(tocsin: &Instance) -> Value {
    report_with(tocsin, 0, |request| {
        request.scope.paging = Some(Arc::default());
        request.scope.must_page = vec![matchers("alertname=Critical")];
    })
}

pub(super) fn rows(tocsin: &Instance) -> Vec<String> {
    let row = |it: &Value| format!("{} {} {}", it["got"], it["alertname"], it["firings"]);
    let rows = report(tocsin)["shouldHavePaged"].take();
    rows.as_array().unwrap().iter().map(|it| row(it).replace('"', "")).collect()
}

/// Gives the alert's states the columns that a release without facts wrote.
pub(super) fn write_as_0_6_0(tocsin: &Instance, name: &str, cause: &str, rule: &str) {
    drop(tocsin.sources());
    let file = rusqlite::Connection::open(tocsin.directory.path().join("history.db")).unwrap();
    let update = "UPDATE notifications SET cause = ?, rule = ? WHERE name = ?";
    assert_eq!(file.execute(update, [cause, rule, name]).unwrap(), 1);
}

#[test]
fn a_short_firing_in_an_outage_reached_no_one_and_a_long_one_the_backup() {
    let (mut tocsin, _) = backup();
    tocsin.fire("SiteDown site=eu");
    tocsin.run_until(at(75));
    tocsin.resolve("SiteDown site=eu", 0);
    tocsin.run_until(at(600));
    assert_eq!(rows(&tocsin), ["no_one SiteDown 1", "backup Disk 1"]);
    let table = report(&tocsin)["shouldHavePaged"].take();
    assert_eq!(table[0]["examples"][0]["labels"]["site"], "eu");
    assert_eq!(
        table[1]["pageReason"],
        "Alertmanager is down or unreachable, so tocsin paged pager."
    );
}

#[test]
fn a_firing_under_the_backups_open_incident_was_not_missed() {
    let (mut tocsin, _) = backup();
    tocsin.run_until(at(160));
    tocsin.resolve("Disk", 0);
    tocsin.run_until(at(161));
    let alert = tocsin.fire("Disk").alert;
    set(&mut tocsin, &alert, "oncall", overdue());
    tocsin.run_until(at(200));
    tocsin.resolve("Disk", 0);
    tocsin.run_until(at(900));
    assert_eq!(rows(&tocsin), ["backup Disk 1", "backup Disk 1"]);
    let text = tocsin.explain("Disk")["verdict"]["text"].to_string();
    assert!(text.contains("an earlier incident was still open"), "{text}");
}

#[test]
fn a_failed_backup_reached_no_one() {
    let (mut tocsin, _) = backup();
    tocsin.replies.insert(("pager", 0), Reply::BadRequest);
    tocsin.run_until(at(600));
    let why = "Alertmanager is down or unreachable. The backup's page failed too.";
    assert_eq!(report(&tocsin)["shouldHavePaged"][0]["pageReason"], why);
}

#[test]
fn a_backup_page_has_its_own_reason_and_the_time_of_its_delivery() {
    let (mut tocsin, alert) = backup();
    set(&mut tocsin, &alert, "oncall", waiting());
    write_as_0_6_0(&tocsin, "Disk", "all requests succeeded", "failure counters");
    tocsin.replies.insert(("pager", 0), Reply::Unavailable);
    tocsin.run_until(at(200));
    tocsin.replies.clear();
    tocsin.run_until(at(600));
    let row = report(&tocsin)["shouldHavePaged"][0].take();
    assert!(row["firstAt"].as_str().unwrap() >= at(200).to_rfc3339_millis().as_str(), "{row}");
    let why = "Alertmanager is down or unreachable, so tocsin paged pager. \
               oncall (pagerduty) probably got it.";
    assert_eq!(row["pageReason"], why);
}

#[test]
fn a_truncated_page_is_one_page_for_all_its_alerts() {
    let yaml = "route: {receiver: both}";
    let (mut local, mut backup) = (Instance::new(yaml), Instance::with(None, Some(&["am"])));
    let (fallback_after, fallback_name) = (Some(Duration::from_mins(2)), Some("a".into()));
    backup.reload_with(yaml, Options { fallback_after, fallback_name, ..Options::default() });
    for (tocsin, until) in [(&mut local, 60), (&mut backup, 200)] {
        tocsin.replies.insert(("both", 0), Reply::FirstAlertOnly);
        tocsin.fire("Pod n=1");
        tocsin.fire("Pod n=2");
        tocsin.run_until(at(until));
    }

    assert_eq!(rows(&backup), ["backup Pod 2"]);
    assert_eq!(report(&local)["totals"]["pages"]["current"], json!(1));
}

#[test]
fn the_states_at_the_pager_decide() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    let silenced = || State::Muted(UpstreamMute::Silence("id".into()));
    let [paged, joined, short, ..] = [
        ("Paged", waiting()),
        ("Joined", waiting()),
        ("Short", waiting()),
        ("Young", waiting()),
        ("Lost", overdue()),
        ("Critical", silenced()),
        ("Minor", silenced()),
        ("Watchdog", overdue()),
    ]
    .map(|(name, state)| {
        let alert = forward(&mut tocsin, name);
        set(&mut tocsin, &alert, "oncall", state);
        alert
    });
    tocsin.run_until(at(60));
    notify(&mut tocsin, &paged, "oncall", 30);
    tocsin.resolve("Short", 0);
    tocsin.resolve("Joined", 0);
    tocsin.run_until(at(70));
    write_as_0_6_0(&tocsin, "Short", "", "ended unsent");
    log(&mut tocsin, 330, &[&paged], &[&joined, &short]);
    assert_eq!(
        rows(&tocsin),
        [
            "no_one Lost 1",
            "unknown Joined 1",
            "pager Paged 1",
            "no_one Critical 1",
            "no_one Short 1"
        ]
    );
}

#[test]
fn a_firing_that_a_copied_rule_muted_was_not_due() {
    let (mut tocsin, alert) = backup();
    tocsin.run_until(at(90));
    assert_eq!(rows(&tocsin), ["no_one Disk 1"]);
    tocsin.note(Report::Decided(vec![FiringDecision {
        at: at(90),
        alert: hash_labels(&alert.labels),
        receiver: "pager".into(),
        integration: None,
        reason: DecisionReason::CopiedMute,
        until: None,
    }]));
    assert_eq!(rows(&tocsin), [""; 0]);
    let notes = report(&tocsin)["notes"].to_string();
    assert!(notes.contains("are not counted as missed: 1 (Disk)."), "{notes}");
}

#[test]
fn a_firing_that_was_silenced_after_its_page_was_not_muted_instead() {
    let yaml = "route: {receiver: pager, group_by: [alertname], group_interval: 1m,
        routes: [{matchers: [alertname=~Forwarded|Early], receiver: void}]}";
    let mut tocsin = Instance::with(Some(yaml), Some(&["am"]));
    let silenced = || State::Muted(UpstreamMute::Silence("id".into()));
    let states = [
        ("Both", waiting()),
        ("Forwarded", waiting()),
        ("Local", silenced()),
        ("Early", silenced()),
    ];
    for (name, state) in states {
        let alert = forward(&mut tocsin, name);
        set(&mut tocsin, &alert, "oncall", state);
    }
    tocsin.run_until(at(40));
    for name in ["Both", "Forwarded"] {
        tocsin.silence(name, Duration::from_hours(1));
    }
    tocsin.run_until(at(200));

    let notes = report(&tocsin)["notes"].to_string();
    let left_out = "the table leaves out, and that are not counted as missed: 1 (Early).";
    assert!(notes.contains(left_out), "{notes}");
    assert_eq!(rows(&tocsin), ["local Local 1"]);
}

#[test]
fn a_silenced_firing_in_an_outage_is_not_among_those_that_reached_no_one() {
    let yaml = "route: {receiver: void, group_by: [alertname]}";
    let mut tocsin = Instance::with(Some(yaml), Some(&["am"]));
    tocsin.silence("Quiet", Duration::from_hours(1));
    for name in ["Quiet", "Loud"] {
        tocsin.fire(name);
    }
    tocsin.run_until(at(200));
    for name in ["Quiet", "Loud"] {
        tocsin.resolve(name, 0);
    }
    tocsin.run_until(at(900));

    let report = report(&tocsin);
    assert_eq!(report["totals"]["waiting"]["current"], 2, "{report:#}");
    assert!(report["notes"].to_string().contains("as missed: 1 (Quiet)."), "{report:#}");
    assert_eq!(report["totals"]["unreached"]["current"], 1, "{report:#}");
    assert_eq!(report["unreached"][0]["alertname"], "Loud");
}

#[test]
fn the_problems_follow_the_facts_of_a_pagers_firing() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    for (name, state) in [("Short", waiting()), ("Paged", waiting()), ("Long", overdue())] {
        let alert = forward(&mut tocsin, name);
        set(&mut tocsin, &alert, "oncall", state);
    }
    for (second, name) in [(60, "Short"), (60, "Paged"), (500, "Long")] {
        tocsin.run_until(at(second));
        tocsin.resolve(name, 0);
    }
    end_at_failing_pager(&mut tocsin, &["Short"], PageStage::Flushed, PageEvidence::NotSent);
    let stage = PageStage::Overdue { is_certain: true, has_failures: true };
    end_at_failing_pager(&mut tocsin, &["Long"], stage, PageEvidence::NotSent);
    end_at_failing_pager(&mut tocsin, &["Paged"], PageStage::Flushed, PageEvidence::Logged);
    let names = |report: Value| {
        Value::from_iter(
            report["problems"].as_array().unwrap().iter().map(|row| row["alertname"].clone()),
        )
    };
    let of = |name: &str| report_with(&tocsin, 0, |it| it.scope.receiver = Some(name.into()));
    for report in [report(&tocsin), of("oncall")] {
        assert_eq!(names(report), json!(["Long", "Short"]));
    }
    assert_eq!(names(of("chat")), json!([]));
}
