//! The verdicts of a backup that confirms.

use std::sync::Arc;
use std::time::Duration;

use super::confirmation::{explain_with, forward, notify, of, overdue, set};
use super::instance::{Instance, Reply, assert_verdict, at, destination};
use crate::engine::{Input, Options};
use crate::history::Search;
use crate::model::{Alert, ConfirmationState as State, UpstreamMute};
use crate::views::explain::table::Verdict;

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
    assert_verdict(&response, "unknown", 3, "anyone: clustering is off.");
}

#[test]
fn a_local_notification_counts_while_the_page_is_open() {
    let ((mut tocsin, _), mut standalone) = (backup(), Instance::new("route: {receiver: pager}"));
    standalone.fire("Disk");
    standalone.run_until(at(60));
    tocsin.run_until(at(60));

    let mut record = tocsin.evidence("Disk").record();
    assert!(!Verdict::of(&record).0.is_notified());
    record.local = standalone.evidence("Disk").record().local;
    assert!(Verdict::of(&record).0.is_notified());
}

#[test]
fn a_failed_backup_has_its_own_line() {
    let (mut tocsin, alert) = backup();
    tocsin.replies.insert(("pager", 0), Reply::BadRequest);
    set(&mut tocsin, &alert, "", State::Unknown("connection refused".into()));
    tocsin.run_until(at(200));
    assert_verdict(&tocsin.explain("Disk"), "unknown", 3, "Backup: pager/webhook[0] failed: 400.");
}

#[test]
fn a_backup_page_is_the_answer_and_the_pagers_line_says_what_is_broken() {
    let (mut tocsin, alert) = backup();
    tocsin.run_until(at(100));
    set(&mut tocsin, &alert, "oncall", overdue());
    tocsin.run_until(at(200));
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "notified", 0, "It is overdue. Backup: pager was notified after");
    assert_eq!(response["verdict"]["answer"]["name"], "Backup paged");
    assert_eq!(response["verdict"]["label"], "FALLBACK");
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
fn an_acknowledgement_holds_back_the_first_page_until_it_ends() {
    let (mut tocsin, _) = backup();
    tocsin.run_until(at(1));
    tocsin.acknowledge("Disk", Duration::from_hours(1));
    tocsin.run_until(at(3500));
    assert_eq!(tocsin.pages.len(), 0);
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "unknown", 3, "pager is on standby. ");
    assert_verdict(&response, "unknown", 3, "ana acknowledged the alert until");
    assert_eq!(response["next"].as_array().unwrap().len(), 0);
    assert_eq!(tocsin.engine.delivery().stranded_counts(tocsin.now).unwrap().unreached, 0);
    tocsin.run_until(at(3901));
    assert_eq!(tocsin.pages.len(), 1);
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, "tocsin paged pager.");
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
fn the_backups_line_has_the_pages_reason() {
    let (mut tocsin, alert) = backup();
    tocsin.handle(Input::Attempted { destination: destination("am"), accepted: true });
    notify(&mut tocsin, &alert, "chat", 0);
    tocsin.run_until(at(200));
    forward(&mut tocsin, "Disk");
    assert_eq!(tocsin.engine.fallback_status(), None);
    set(&mut tocsin, &alert, "oncall", State::Muted(UpstreamMute::Silence("id".into())));
    let reason = "Alertmanager has been down or unreachable since Jan 6 12:00 UTC";
    assert_eq!(tocsin.pages[0].alert.annotations.get("fallback_reason"), Some(reason));
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, &format!("reason: {reason}."));
}
