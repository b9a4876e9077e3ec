//! The verdicts and the report without the notification log, for firings that have no facts.

use super::confirmation::{notify, of, overdue, set, sidecar, waiting};
use super::instance::at;
use super::should_page::{rows, write_as_0_6_0};
use crate::engine::Report;
use crate::model::{Confirmation, ConfirmationState as State, UpstreamMute};

/// Asserts the label and a part of the text while the alert fires, the label after its end, and
/// who got it. No verdict is certain.
#[track_caller]
fn assert_views(state: Confirmation, [firing, text]: [&str; 2], ended: &str, got: &str) {
    let (mut tocsin, alert) = sidecar();
    let changed = vec![Confirmation { by_counters: true, ..state }];
    tocsin.note(Report::Confirmations { alert, changed });
    tocsin.run_until(at(60));
    let verdict = tocsin.explain("Disk")["verdict"].take();
    assert_eq!(verdict["label"], firing);
    assert!(verdict["text"].to_string().contains(text), "{verdict:#}");
    assert_eq!([&verdict["notified"], &verdict["known"]], [false; 2]);
    tocsin.resolve("Disk", 0);
    assert_eq!(tocsin.explain("Disk")["verdict"]["label"], ended);
    assert_eq!(rows(&tocsin), [format!("{got} Disk 1")]);
}

#[test]
fn no_failure_seen_is_not_notified() {
    let state = of("oncall", State::NoFailureSeen { accepted_at: at(0), deadline: at(0) });
    let firing = ["NO FAILURE SEEN", "cannot confirm a notification to oncall"];
    assert_views(state, firing, "NO FAILURE SEEN", "unknown");
}

#[test]
fn a_short_firing_without_the_log_is_not_called_lost() {
    let firing = ["PENDING", "cannot confirm a notification to oncall"];
    assert_views(of("oncall", waiting()), firing, "UNCONFIRMED", "unknown");
}

#[test]
fn a_short_firing_at_a_failing_pager_reached_no_one() {
    let state = Confirmation { requests_failed: true, ..of("oncall", waiting()) };
    assert_views(state, ["PENDING", "its failed pagerduty requests"], "NO PAGE SEEN", "no_one");
}

#[test]
fn a_miss_by_the_counters_alone_is_uncertain() {
    assert_views(of("oncall", overdue()), ["OVERDUE", "It is overdue"], "OVERDUE", "unknown");
}

#[test]
fn what_an_older_release_counted_decides_for_a_waiting_alert() {
    for (cause, rule, got) in [
        ("all requests succeeded", "failure counters", "no_failure_seen"),
        ("requests recovered", "failure counters", "unknown"),
        ("later requests failed", "failure counters", "unknown"),
        ("some requests failed", "failure counters", "unknown"),
        ("all requests failed", "failure counters", "unknown"),
        ("no request succeeded", "ended unsent", "no_one"),
    ] {
        let (mut tocsin, alert) = sidecar();
        set(&mut tocsin, &alert, "oncall", waiting());
        write_as_0_6_0(&tocsin, "Disk", cause, rule);
        tocsin.run_until(at(60));
        tocsin.resolve("Disk", 0);
        assert_eq!(rows(&tocsin), [format!("{got} Disk 1")], "{cause}");
    }
}

#[test]
fn an_overdue_alert_shows_the_end_of_its_mute() {
    let (mut tocsin, alert) = sidecar();
    set(&mut tocsin, &alert, "chat", waiting());
    let muted = State::Muted(UpstreamMute::Time("night".into()));
    for (second, state) in [(10, muted), (70, waiting()), (150, overdue())] {
        tocsin.run_until(at(second));
        set(&mut tocsin, &alert, "oncall", state);
    }
    tocsin.resolve("Disk", 0);
    let text = tocsin.explain("Disk").to_string();
    assert_eq!(text.matches("Not listed as muted").count(), 1, "{text}");
}

#[test]
fn a_failed_read_after_a_restart_does_not_cast_doubt_on_a_page() {
    let (mut tocsin, alert) = sidecar();
    tocsin.run_until(at(40));
    notify(&mut tocsin, &alert, "oncall", 30);
    tocsin.run_until(at(60));
    set(&mut tocsin, &alert, "", State::Unknown("connection refused".into()));
    let text = tocsin.explain("Disk")["verdict"]["text"].to_string();
    assert!(text.contains("notified oncall") && !text.contains("unknown"), "{text}");
}

#[test]
fn a_silence_after_a_success_is_not_called_unnotified() {
    let silenced = of("oncall", State::Muted(UpstreamMute::Silence("id".into())));
    assert_views(silenced, ["SILENCED", "is silenced (silence id)"], "SILENCED", "no_failure_seen");
}

#[test]
fn a_repaired_route_is_no_failed_request() {
    let carried_over = State::Overdue { accepted_at: at(0), deadline: Default::default() };
    let state = of("oncall", carried_over);
    assert_views(state, ["OVERDUE", "It is overdue"], "OVERDUE", "unknown");
}
