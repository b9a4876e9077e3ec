//! When an integration counts as failing.

use super::sim::{Answer, Sim, plan, root, secs};
use super::stages::silence;
use crate::engine::{FailureStreak, Input, IntegrationCounts, LastFailure, RouteDefinition};
use crate::model::{DeliveryOutcome, FailureReason, IntegrationId};

fn webhook() -> IntegrationId {
    IntegrationId { receiver: "team".into(), kind: "webhook".into(), index: 0 }
}

fn not_found() -> DeliveryOutcome {
    let reason = FailureReason::ClientError;
    DeliveryOutcome::Failed { error: "404".to_owned(), reason, unconfirmed: false }
}

fn counts(sim: &Sim) -> &IntegrationCounts {
    &sim.engine.delivery().counts().integrations[&webhook()]
}

/// For how many whole minutes a tested `team` stays failing. `None` if that is `limit` or more.
fn failing_minutes(sim: &mut Sim, limit: u64) -> Option<u64> {
    (0..limit).find(|_| {
        sim.advance(secs(60));
        sim.engine.expire_failures(sim.now, |_| true);
        counts(sim).failure_streak.is_none()
    })
}

/// The receiver has just rejected the first notification of `a`.
fn rejected(group_interval: u64) -> Sim {
    let route = RouteDefinition { group_interval: Some(secs(group_interval)), ..root(&[]) };
    let mut sim = Sim::new(plan(vec![route]));
    sim.answers.insert("team".to_owned(), Answer::Refuse);
    sim.fire(&[("name", "a")]);
    sim.advance(secs(30));
    sim
}

#[test]
fn a_failure_ends_an_hour_after_the_last_pending_notification() {
    let mut sim = rejected(300);
    sim.resolve(&[("name", "a")]);
    // The group ends at its next flush, after 5m.
    assert_eq!(failing_minutes(&mut sim, 120), Some(63));
}

#[test]
fn the_last_failure_outlasts_the_streak_until_a_later_success() {
    let mut sim = rejected(300);
    let failure = counts(&sim).last_failure.clone().unwrap();
    assert_eq!((failure.reason, failure.is_permanent), (FailureReason::ClientError, true));
    sim.resolve(&[("name", "a")]);
    assert!(failing_minutes(&mut sim, 120).is_some());
    assert_eq!(counts(&sim).last_failure.as_ref(), Some(&failure));

    sim.engine.count_test(sim.now, webhook(), &DeliveryOutcome::Delivered(None), false);
    sim.engine.restore_failure(webhook(), failure.clone());
    assert_eq!(counts(&sim).last_failure, None);
    let later = LastFailure { at: sim.now + secs(1), ..failure };
    sim.engine.restore_failure(webhook(), later.clone());
    assert_eq!(counts(&sim).last_failure, Some(later));
}

#[test]
fn a_failure_lasts_while_a_retry_is_pending() {
    let mut sim = rejected(3 * 3600);
    assert_eq!(failing_minutes(&mut sim, 500), None);
    sim.answers.clear();
    assert_eq!(failing_minutes(&mut sim, 120), Some(39), "the flush after 9h succeeds");
}

#[test]
fn a_silenced_notification_is_not_pending() {
    let mut sim = rejected(300);
    let silence = Box::new(silence(&["name=a"], 10 * 3600));
    sim.handle(Input::SilenceSet { silence, new_id: "id".into() });
    assert!(failing_minutes(&mut sim, 120).is_some_and(|minutes| (60..65).contains(&minutes)));
}

#[test]
fn a_rejected_resolve_is_harmless_unless_a_page_or_the_login_has_failed() {
    let is_harmless = |sim: &Sim| counts(sim).last_failure.as_ref().unwrap().is_rejected_resolve();
    let mut sim = rejected(300);
    sim.engine.count_test(sim.now, webhook(), &not_found(), true);
    assert!(!is_harmless(&sim));
    sim.engine.count_test(sim.now, webhook(), &DeliveryOutcome::Delivered(None), false);
    sim.engine.count_test(sim.now, webhook(), &not_found(), true);
    assert!(is_harmless(&sim));
    let (error, reason) = ("401".to_owned(), FailureReason::AuthError);
    let denied = DeliveryOutcome::Failed { error, reason, unconfirmed: false };
    sim.engine.count_test(sim.now, webhook(), &denied, true);
    assert!(!is_harmless(&sim));
}

#[test]
fn a_successful_test_ends_a_failure_and_is_no_notification() {
    let mut sim = rejected(300);
    sim.engine.count_test(sim.now, webhook(), &DeliveryOutcome::Delivered(None), false);
    let counts = counts(&sim);
    assert_eq!((&counts.failure_streak, counts.succeeded_at), (&None, Some(sim.now)));
    assert_eq!((counts.requests, counts.requests_failed), (1, 1));
}

#[test]
fn a_failed_test_lasts_until_a_success_or_until_its_entry_is_removed() {
    let mut sim = Sim::new(plan(vec![root(&[])]));
    sim.engine.count_test(sim.now, webhook(), &not_found(), false);
    assert_eq!(failing_minutes(&mut sim, 600), None);
    sim.fire(&[("name", "a")]);
    assert_eq!(failing_minutes(&mut sim, 600), Some(0));

    sim.engine.count_test(sim.now, webhook(), &not_found(), false);
    sim.engine.expire_failures(sim.now + secs(3600), |_| false);
    assert_eq!(counts(&sim).failure_streak, None);
}

#[test]
fn the_latest_result_wins_after_a_restart() {
    for (failed_ago, is_failing) in [(10, true), (30, false)] {
        let mut sim = Sim::new(plan(vec![root(&[])]));
        sim.engine.count_test(
            sim.now - secs(20),
            webhook(),
            &DeliveryOutcome::Delivered(None),
            false,
        );
        let streak = FailureStreak::new(sim.now - secs(failed_ago));
        sim.engine.restore_results(webhook(), Some(sim.now - secs(40)), Some(streak));
        assert_eq!(counts(&sim).failure_streak.is_some(), is_failing);
        assert_eq!(counts(&sim).succeeded_at, Some(sim.now - secs(20)));
    }
}
