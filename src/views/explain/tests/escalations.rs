//! Why an alert has or has not escalated.

use std::time::Duration;

use serde_json::Value;

use super::instance::{Instance, Reply, assert_verdict, at, question, timeline};
use crate::model::EscalateWhen::{self, Unacknowledged, Undelivered};
use crate::views::explain::Question;

/// Fires an alert under a rule from `from` to `quiet`, and runs past its first flush.
fn fired(from: &str, when: EscalateWhen) -> Instance {
    let mut tocsin = Instance::with(None, None);
    tocsin.escalate(from, when);
    tocsin.fire("Disk");
    tocsin.run_until(at(60));
    tocsin
}

fn to_backup(tocsin: &Instance) -> Value {
    tocsin.ask(&Question { receiver: Some("quiet"), ..question("Disk") })
}

#[test]
fn the_backup_receiver_is_pending_until_the_rule_is_due() {
    let mut tocsin = fired("pager", Unacknowledged);
    let text = "from pager to quiet (when unacknowledged for 2m).";
    assert_verdict(&to_backup(&tocsin), "pending", 1, text);
    assert_eq!(to_backup(&tocsin)["next"][0]["at"], at(150).to_rfc3339_millis());
    tocsin.run_until(at(200));
    let response = to_backup(&tocsin);
    assert_verdict(&response, "notified", 0, "quiet was notified by escalation after 2m30s.");
    assert_eq!(response["verdict"]["decidedBy"], "escalation from pager");
    assert_eq!(response["verdict"]["file"], "tocsin.yml");
}

#[test]
fn an_acknowledgement_that_stops_an_escalation_is_named() {
    let mut tocsin = fired("pager", Unacknowledged);
    tocsin.acknowledge("Disk", Duration::from_mins(10));
    tocsin.run_until(at(400));
    let text = "to quiet (when unacknowledged for 2m): ana acknowledged it.";
    assert_verdict(&to_backup(&tocsin), "nobody", 1, text);
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, "until 2026-01-06 12:11:00 UTC.");
    tocsin.run_until(at(1200));
    let expected = [
        "12:01:00 Acknowledged by ana",
        "12:11:00 Acknowledgement by ana ended",
        "12:15:30 Notified pager",
        "12:17:30 Escalated to quiet",
    ];
    assert_eq!(timeline(&tocsin.explain("Disk"))[3..], expected);
}

#[test]
fn an_undelivered_rule_says_why_it_does_not_apply() {
    for from in ["pager", "void"] {
        let text = format!("no message to {from} is undelivered.");
        assert_verdict(&to_backup(&fired(from, Undelivered)), "nobody", 1, &text);
    }

    let mut tocsin = Instance::with(None, None);
    tocsin.escalate("both", Undelivered);
    tocsin.replies.insert(("both", 1), Reply::BadRequest);
    tocsin.fire("Disk");
    tocsin.run_until(at(60));
    assert_verdict(&to_backup(&tocsin), "pending", 1, "(when undelivered for 2m).");
    tocsin.resolve("Disk", 0);
    assert_verdict(&to_backup(&tocsin), "nobody", 1, "has not escalated");
}

#[test]
fn a_failed_escalation_is_decided_by_its_rule() {
    let mut tocsin = fired("pager", Unacknowledged);
    tocsin.replies.insert(("quiet", 0), Reply::BadRequest);
    tocsin.run_until(at(200));
    let response = to_backup(&tocsin);
    assert_verdict(&response, "failed", 1, "quiet/webhook[0] failed: 400.");
    assert_eq!(response["verdict"]["decidedBy"], "escalation from pager");
}

#[test]
fn a_rule_that_excludes_the_alert_or_lacks_its_receiver_is_named() {
    let mut tocsin = Instance::with(None, None);
    let matchers = question("Down").matchers.iter().map(Into::into).collect();
    tocsin.escalate_with("pager", Unacknowledged, |rule| rule.matchers = matchers);
    tocsin.fire("Disk");
    assert_verdict(&to_backup(&tocsin), "nobody", 1, r#"matcher alertname="Down" excludes it."#);

    tocsin.escalate_with("pager", Unacknowledged, |rule| rule.to = "typo".into());
    let response = tocsin.ask(&Question { receiver: Some("typo"), ..question("Disk") });
    let note =
        "The escalation rule at tocsin.yml:3 is disabled, because there is no receiver typo.";
    assert_eq!(response["notes"][0], note);
}

#[test]
fn a_rule_for_acknowledgements_waits_for_one() {
    let mut tocsin = fired("pager", EscalateWhen::Acknowledged);
    let text = "to quiet (when acknowledged): it is not acknowledged.";
    assert_verdict(&to_backup(&tocsin), "nobody", 1, text);
    tocsin.acknowledge("Disk", Duration::from_mins(10));
    tocsin.run_until(at(70));
    assert_verdict(&to_backup(&tocsin), "notified", 0, "quiet was notified of the acknowledgement");
}

#[test]
fn an_escalation_is_not_due_when_its_acknowledgement_has_just_ended() {
    let mut tocsin = Instance::new("route: {receiver: pager}");
    tocsin.escalate("pager", Unacknowledged);
    tocsin.fire("Disk");
    tocsin.run_until(at(60));
    tocsin.acknowledge("Disk", Duration::from_mins(2));
    tocsin.run_until(at(200));
    let response = tocsin.ask(&Question { receiver: Some("quiet"), ..question("Disk") });
    assert_verdict(&response, "pending", 1, "has not escalated");
    // The next flush pages again and restarts the clock.
    tocsin.run_until(at(1000));
    let pages = tocsin.pages.iter().map(|page| (&*page.receiver, page.at));
    assert_eq!(Vec::from_iter(pages), [("pager", at(30)), ("pager", at(330)), ("quiet", at(450))]);
}

#[test]
fn a_truncated_message_does_not_escalate() {
    let mut tocsin = Instance::new("route: {receiver: pager}");
    tocsin.escalate("pager", Undelivered);
    tocsin.replies.insert(("pager", 0), Reply::FirstAlertOnly);
    tocsin.fire("A");
    tocsin.fire("B");
    tocsin.run_until(at(400));
    let response = tocsin.ask(&Question { receiver: Some("quiet"), ..question("B") });
    assert_verdict(&response, "nobody", 1, "no message to pager is undelivered");
}
