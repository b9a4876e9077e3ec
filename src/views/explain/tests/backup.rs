//! The verdicts of a backup that confirms.

use std::sync::Arc;
use std::time::Duration;

use super::confirmation::{explain_with, forward, notify, of, overdue, set};
use super::instance::{Instance, Reply, assert_verdict, at, destination, rendered};
use crate::engine::{DecisionReason, Input, Options, Withheld};
use crate::history::Search;
use crate::model::{Alert, ConfirmationState as State, UpstreamMute};

pub(super) fn backup() -> (Instance, Arc<Alert>) {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    let after = Some(Duration::from_mins(2));
    let options =
        Options { fallback_after: after, fallback_name: Some("a".into()), ..Options::default() };
    tocsin.reload_with("route: {receiver: pager}", options);
    let alert = tocsin.fire("Disk").alert;
    (tocsin, alert)
}

#[test]
fn an_unreadable_log_explains_a_quiet_backup() {
    let (mut tocsin, _) = backup();
    forward(&mut tocsin, "Disk");
    let response = explain_with(&tocsin, vec![of("", State::Unknown("clustering is off".into()))]);
    assert_verdict(&response, "unknown", 3, "anyone. The cause: clustering is off.");
}

#[test]
fn a_failed_backup_comes_before_what_is_unknown() {
    let (mut tocsin, alert) = backup();
    tocsin.replies.insert(("pager", 0), Reply::BadRequest);
    set(&mut tocsin, &alert, "", State::Unknown("connection refused".into()));
    tocsin.run_until(at(200));
    let text = tocsin.explain("Disk")["verdict"]["text"].take();
    assert!(text.as_str().unwrap().starts_with("The backup has not been paged."), "{text}");
}

#[test]
fn without_a_recorded_reason_being_overdue_explains_only_a_later_page() {
    for (overdue_at, text) in [
        (100, "Alertmanager did not page in time. pager was"),
        (600, "Alertmanager was not accepting alerts from tocsin. pager was"),
    ] {
        let (mut tocsin, alert) = backup();
        tocsin.forwarding_errors.insert(destination("am").url.to_string(), "refused".into());
        tocsin.run_until(at(overdue_at));
        set(&mut tocsin, &alert, "oncall", overdue());
        tocsin.run_until(at(700));
        notify(&mut tocsin, &alert, "oncall", 700);
        let mut evidence = tocsin.evidence("Disk");
        evidence.past.notifications.iter_mut().for_each(|record| record.cause.clear());
        assert_verdict(&rendered(&evidence), "notified", 0, text);
    }
}

#[test]
fn a_backup_page_starts_with_what_is_broken() {
    let (mut tocsin, alert) = backup();
    tocsin.run_until(at(100));
    set(&mut tocsin, &alert, "oncall", overdue());
    tocsin.run_until(at(200));
    let response = tocsin.explain("Disk");
    let text = "Alertmanager has not notified oncall (pagerduty). pager was notified as the backup";
    assert_verdict(&response, "notified", 0, text);
    assert!(response["verdict"]["summary"].as_str().unwrap().starts_with(text), "{response:#}");
    assert_eq!(response["verdict"]["label"], "FALLBACK");
}

#[test]
fn a_spared_alert_promises_no_page() {
    let (tocsin, _) = backup();
    for withheld in [
        Withheld::Inhibited { source: "Down".into() },
        Withheld::TimeMuted { interval: "nights".into() },
        Withheld::AlreadyPaged { until: Some(at(240)) },
        Withheld::WasMuted { until: at(900) },
        Withheld::Ended,
    ] {
        let mut evidence = tocsin.evidence("Disk");
        evidence.current.as_mut().unwrap().withheld = Some(withheld);
        let verdict = rendered(&evidence)["verdict"].take();
        assert!(!verdict.to_string().contains("tocsin pages"), "{verdict:#}");
    }
    assert_verdict(&tocsin.explain("Disk"), "unknown", 3, "tocsin pages pager.");
}

#[test]
fn following_the_alertmanagers_qualifies_a_promise() {
    let (tocsin, _) = backup();
    let mut evidence = tocsin.evidence("Disk");
    evidence.following.is_enabled = true;
    assert_verdict(&rendered(&evidence), "unknown", 3, "pager, unless Alertmanager's rules mute");
}

#[test]
fn a_search_tells_the_backups_reminder_from_a_repeat() {
    let (mut tocsin, _) = backup();
    for second in (0..5 * 3600).step_by(60) {
        tocsin.run_until(at(second));
        tocsin.push("Lag", at(0), at(second + 240));
    }
    let found = tocsin.sources().history.unwrap().search(&Search::default()).unwrap();
    assert_eq!(
        Vec::from_iter(found.entries.iter().rev().map(|entry| &*entry.why)),
        ["first notification", "reminder during an outage", "repeat interval elapsed"]
    );
}

#[test]
fn a_pager_that_recovers_after_the_backup_paged_does_not_come_first() {
    let (mut tocsin, alert) = backup();
    tocsin.run_until(at(100));
    notify(&mut tocsin, &alert, "chat", 30);
    set(&mut tocsin, &alert, "oncall", overdue());
    tocsin.run_until(at(700));
    notify(&mut tocsin, &alert, "oncall", 700);
    let verdict = tocsin.explain("Disk")["verdict"].take();
    let start =
        "The page said: \"Alertmanager is down or unreachable\". pager was notified as the backup";
    assert!(verdict["text"].as_str().unwrap().starts_with(start), "{verdict:#}");
}

#[test]
fn a_backup_page_names_the_outage_that_caused_it() {
    let (mut tocsin, _) = backup();
    for (second, error) in [(5, Some("reset")), (10, None), (20, Some("refused")), (400, None)] {
        tocsin.run_until(at(second));
        let (url, error) = (destination("am").url, error.map(String::from));
        tocsin.handle(Input::Outage { url, error, at: at(second) });
    }
    let text = tocsin.explain("Disk")["verdict"]["text"].to_string();
    assert!(text.contains("failed from 12:00:20 UTC") && !text.contains("reset"), "{text}");
}

#[test]
fn a_second_page_in_an_outage_has_its_reason() {
    let (mut tocsin, alert) = backup();
    tocsin.run_until(at(40));
    notify(&mut tocsin, &alert, "oncall", 30);
    tocsin.run_until(at(700));
    let text = tocsin.explain("Disk")["verdict"]["text"].to_string();
    assert!(text.contains("notified as the backup at 12:"), "{text}");
    assert!(text.contains("The backup is paged too, because"), "{text}");
}

#[test]
fn a_second_page_that_was_retried_has_its_attempts() {
    let (mut tocsin, alert) = backup();
    tocsin.replies.insert(("pager", 0), Reply::Unavailable);
    tocsin.run_until(at(40));
    notify(&mut tocsin, &alert, "oncall", 30);
    tocsin.run_until(at(700));
    tocsin.replies.clear();
    tocsin.run_until(at(1000));
    let text = tocsin.explain("Disk")["verdict"]["text"].to_string();
    assert!(text.contains(" UTC after ") && text.contains(" attempts."), "{text}");
}

#[test]
fn an_acknowledgement_holds_back_the_first_page_until_it_ends() {
    let (mut tocsin, _) = backup();
    tocsin.run_until(at(1));
    tocsin.acknowledge("Disk", Duration::from_hours(1));
    tocsin.run_until(at(3500));
    assert_eq!(tocsin.pages.len(), 0);
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "unknown", 3, "The backup is not paged: ana acknowledged");
    assert_eq!(response["next"].as_array().unwrap().len(), 0);
    assert_eq!(tocsin.engine.delivery().stranded_counts(tocsin.now).unwrap().unreached, 0);
    tocsin.run_until(at(3901));
    assert_eq!(tocsin.pages.len(), 1);
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, "Before that, ana had acknowledged");
}

#[test]
fn an_acknowledgement_does_not_hold_back_a_later_firing() {
    let (mut tocsin, _) = backup();
    tocsin.acknowledge("Disk", Duration::from_hours(8));
    tocsin.run_until(at(600));
    tocsin.resolve("Disk", 0);
    tocsin.run_until(at(1200));
    tocsin.fire("Disk");
    tocsin.run_until(at(1260));
    assert_eq!(Vec::from_iter(tocsin.pages.iter().map(|page| page.alert.starts_at)), [at(1200)]);
}

#[test]
fn a_silence_that_its_copy_takes_over_has_not_ended() {
    let (mut tocsin, _) = backup();
    for second in [10, 20] {
        tocsin.run_until(at(second));
        tocsin.silence("Disk", Duration::from_hours(1));
    }
    tocsin.handle(Input::SilenceExpired(at(10).unix_seconds().to_string().into()));
    tocsin.run_until(at(600));
    let events = tocsin.explain("Disk")["events"].to_string();
    assert_eq!(events.matches("Silence by ana").count(), 1, "{events}");
    assert!(events.contains("Silence by ana started"), "{events}");
}

#[test]
fn the_timeline_does_not_deny_a_page_that_follows_at_once() {
    let (mut tocsin, _) = backup();
    tocsin.run_until(at(600));
    for (seconds_before, is_listed) in [(10, false), (90, true)] {
        let mut evidence = tocsin.evidence("Disk");
        let paged_at = evidence.past.notifications[0].flushed_at;
        evidence.past.decisions.truncate(1);
        let held = &mut evidence.past.decisions[0];
        held.at = paged_at - Duration::from_secs(seconds_before);
        held.reason = DecisionReason::AlreadyNotified;
        let events = rendered(&evidence)["events"].to_string();
        assert_eq!(events.contains("Not sent to pager again"), is_listed, "{events}");
    }
}

#[test]
fn the_pages_reason_comes_before_a_later_silence() {
    let (mut tocsin, alert) = backup();
    tocsin.handle(Input::Attempted { destination: destination("am"), accepted: true });
    notify(&mut tocsin, &alert, "chat", 0);
    tocsin.run_until(at(200));
    forward(&mut tocsin, "Disk");
    assert_eq!(tocsin.engine.fallback_status(), None);
    set(&mut tocsin, &alert, "oncall", State::Muted(UpstreamMute::Silence("id".into())));
    let reason = "Alertmanager has been down or unreachable since Jan 6 12:00 UTC";
    assert_eq!(tocsin.pages[0].alert.annotations.get("fallback_reason"), Some(reason));
    let verdict = tocsin.explain("Disk")["verdict"].take();
    let start = format!("The page said: \"{reason}\". pager was notified as the backup");
    assert!(verdict["text"].as_str().unwrap().starts_with(&start), "{verdict:#}");
}

#[test]
fn a_new_route_keeps_the_pages_reason_and_is_no_restart() {
    let (mut tocsin, alert) = backup();
    tocsin.run_until(at(100));
    set(&mut tocsin, &alert, "db", overdue());
    tocsin.run_until(at(200));
    let state = State::Overdue { accepted_at: at(0), deadline: Default::default() };
    let response = explain_with(&tocsin, vec![of("oncall", state)]);
    assert_verdict(&response, "notified", 0, "The page said");
    assert_verdict(&response, "notified", 0, "on an earlier route");
}

#[test]
fn the_next_page_follows_the_end_of_an_acknowledgement() {
    let (mut tocsin, _) = backup();
    tocsin.run_until(at(150));
    tocsin.acknowledge("Disk", Duration::from_mins(1));
    assert_eq!(tocsin.explain("Disk")["next"][0]["at"], at(210).to_rfc3339_millis());
}

#[test]
fn a_message_to_chat_is_not_called_a_page() {
    let (mut tocsin, alert) = backup();
    for second in [10, 100] {
        tocsin.run_until(at(second));
        notify(&mut tocsin, &alert, "oncall", second);
    }
    for (pagers, text) in [("oncall/.*", "Pages during"), ("db/.*", "Notifications during")] {
        let mut evidence = tocsin.evidence("Disk");
        evidence.following.pagers = super::report::named_pagers(pagers);
        let verdict = rendered(&evidence)["verdict"]["text"].to_string();
        assert!(verdict.contains(text), "{verdict}");
    }
}

#[test]
fn no_deadline_is_mentioned_for_an_alert_that_was_paged_in_an_outage() {
    let (mut tocsin, alert) = backup();
    tocsin.run_until(at(200));
    set(&mut tocsin, &alert, "oncall", super::confirmation::waiting());
    tocsin.resolve("Disk", 0);
    let text = tocsin.explain("Disk")["verdict"]["text"].to_string();
    assert!(text.contains("as the backup") && !text.contains("The alert ended"), "{text}");
}
