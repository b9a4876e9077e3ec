//! What becomes of the alerts that no sender will resend.

use std::time::Duration;

use super::*;
use crate::engine::Loss;
use crate::model::Urgency;

fn event(name: &str, starts: i64, ends: i64) -> Alert {
    Alert { generator_url: "".into(), ..alert(name, starts, ends) }
}

/// The event `a` without `endsAt`, as pushed at `now`.
fn open_ended(now: i64) -> Alert {
    Alert { timeout: true, ..event("a", -5, now + 300) }
}

impl Fixture {
    fn lost(&self) -> Vec<(&str, Loss)> {
        self.0.ledger().lost_events().iter().map(|(name, it)| (name.as_str(), it.loss)).collect()
    }

    /// Gives all that is due this outcome.
    fn send(&mut self, now: i64, to: &Destination, outcome: ChangeOutcome) {
        let due = self.due(now, to);
        self.report(now, to, &due, outcome);
    }
}

#[test]
fn a_corrected_clock_moves_the_timeout_of_an_open_ended_event() {
    for (restarts_at, resent) in [(290, 1), (310, 0)] {
        let am = to(1, "am");
        let mut fixture = Fixture::with(std::slice::from_ref(&am));
        fixture.push(7200, Alert { timeout: true, ..event("a", 7200, 7500) });
        fixture.send(7200, &am, ChangeOutcome::Delivered);

        let step = DeliveryInput::ClockSetBack(Duration::from_hours(2));
        fixture.0.handle(at(10), Input::Delivery(step));
        let probe = Input::Attempted { destination: am.clone(), accepted: true };
        fixture.0.handle(at(restarts_at - 1), probe);

        let backlog = fixture.0.backlog(
            at(restarts_at),
            &Contact::steady(&am, at(0)),
            Fetch::new(Refill::All, 10),
        );
        let firings = backlog.alerts.iter().filter(|(_, urgency)| *urgency == Urgency::Firing);
        assert_eq!(firings.count(), resent, "restarted after {restarts_at}s");
    }
}

#[test]
fn a_resolve_with_a_fixed_date_ages_from_its_arrival() {
    let (up, down) = (to(1, "up"), to(1, "down"));
    let mut fixture = Fixture::with(&[up.clone(), down.clone()]);
    fixture.push(0, event("a", 0, 86_400));
    fixture.send(0, &up, ChangeOutcome::Delivered);
    fixture.push(60, event("a", -1_000_000, -1_000_000));
    fixture.send(60, &up, ChangeOutcome::Delivered);

    fixture.0.poll(at(300));
    assert_eq!(fixture.names(300, &down), ["a"]);
    fixture.send(300, &down, ChangeOutcome::Delivered);

    let backlog =
        fixture.0.backlog(at(600), &Contact::steady(&up, at(0)), Fetch::new(Refill::All, 10));
    assert_eq!(backlog.ids().len(), 1, "it is still stored, and is repeated after a restart");
}

#[test]
fn an_event_is_lost_from_its_last_rejection_until_it_is_accepted() {
    let (one, two) = (to(1, "one"), to(1, "two"));
    let mut fixture = Fixture::with(&[one.clone(), two.clone()]);
    fixture.push(0, event("a", 0, 600));
    fixture.push(0, alert("rule", 0, 600));
    fixture.send(0, &one, ChangeOutcome::Rejected);
    assert_eq!(fixture.lost(), []);
    fixture.send(0, &two, ChangeOutcome::Rejected);

    let snapshot = fixture.0.snapshot().into_bytes();
    fixture.0 = Engine::restore(StoreLimits::default(), &snapshot[..]).unwrap();
    let labels = LabelSet::from_iter([("alertname", "a"), ("instance", "other")]);
    fixture.push(1, Alert { labels, ..event("a", 0, 600) });
    fixture.send(1, &one, ChangeOutcome::Delivered);
    assert_eq!(fixture.lost(), [("a", Loss::Rejected)]);

    fixture.push(2, event("a", 0, 600));
    fixture.send(2, &one, ChangeOutcome::Delivered);
    fixture.send(2, &two, ChangeOutcome::Rejected);
    assert_eq!(fixture.lost(), []);
}

#[test]
fn an_event_is_lost_if_it_ends_or_its_entry_is_removed_while_it_waits() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(std::slice::from_ref(&am));
    for (name, ends) in [("expired", 70), ("resolved", 600), ("waited", 600)] {
        fixture.push(0, event(name, 0, ends));
    }
    fixture.push(200, event("resolved", 0, 200));
    assert_eq!(fixture.lost(), [("expired", Loss::Undelivered)]);

    fixture.send(201, &am, ChangeOutcome::Delivered);
    fixture.push(202, event("removed", 202, 600));
    fixture.destinations(203, &[]);
    assert_eq!(
        fixture.lost(),
        ["expired", "removed", "resolved"].map(|it| (it, Loss::Undelivered))
    );
}

#[test]
fn an_event_that_arrives_ended_is_lost_only_if_it_has_an_earlier_start() {
    let dropped = ChangeOutcome::Suppressed(Suppression::Relabel);
    let both = ["first", "later"].map(|name| (name, Loss::ArrivedEnded));
    for (outcome, expected) in [(ChangeOutcome::Delivered, &both[..]), (dropped, &[])] {
        let am = to(1, "am");
        let mut fixture = Fixture::with(std::slice::from_ref(&am));
        for pushed in [
            event("first", -900, -600),
            event("success", -60, -60),
            event("later", -60, -60),
            event("later", -900, -600),
            event("fired", -60, 600),
            event("fired", -60, 0),
        ] {
            fixture.push(0, pushed);
            fixture.send(0, &am, outcome);
        }
        assert_eq!(fixture.lost(), expected);
    }
}

#[test]
fn only_the_latest_names_of_lost_events_are_remembered() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(std::slice::from_ref(&am));
    for now in 0..=100 {
        fixture.push(now, event(&(999 - now).to_string(), 0, 600));
        fixture.send(now, &am, ChangeOutcome::Rejected);
    }
    assert_eq!((fixture.lost().len(), fixture.lost()[99].0), (100, "998"));
}

#[test]
fn only_a_resolve_that_ends_a_firing_after_the_alertmanagers_start_does_not_wait() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(std::slice::from_ref(&am));
    fixture.push(0, event("before", 0, 0));
    fixture.push(15, event("after", 15, 999));
    fixture.push(20, event("after", 15, 20));
    fixture.push(20, event("healthy", 20, 20));

    fixture.0.handle(at(21), Input::Restarted { destination: am.clone(), started_at: at(10) });
    assert_eq!(fixture.names(159, &am), ["after"]);
    assert_eq!(fixture.names(160, &am), ["before", "after", "healthy"]);
}

#[test]
fn an_accepted_event_is_tracked_once_a_repeat_omits_its_end() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(std::slice::from_ref(&am));
    fixture.push(0, event("a", -5, 60));
    fixture.send(0, &am, ChangeOutcome::Delivered);
    let id = fixture.push(10, open_ended(10));
    assert_eq!(
        fixture
            .0
            .backlog(at(320), &Contact::steady(&am, at(320)), Fetch::new(Refill::All, 10))
            .ids(),
        [id]
    );
}

/// Alertmanager would read it as a resolve.
#[test]
fn an_open_ended_event_that_gets_an_end_is_not_sent_after_it() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(std::slice::from_ref(&am));
    fixture.push(0, open_ended(0));
    fixture.push(10, event("a", -5, 400));
    assert_eq!(fixture.names(399, &am), ["a"]);
    assert_eq!(fixture.names(401, &am), [""; 0]);
}

#[test]
fn an_event_that_one_replica_rejects_stays_pending_for_the_other() {
    let (up, down) = (to(1, "up"), to(1, "down"));
    let mut fixture = Fixture::with(&[up.clone(), down.clone()]);
    fixture.push(0, open_ended(0));
    fixture.send(0, &up, ChangeOutcome::Rejected);
    fixture.0.handle(at(310), Input::Attempted { destination: up, accepted: true });
    assert_eq!(fixture.names(320, &down), ["a"]);
}

#[test]
fn a_failed_request_does_not_show_that_an_event_has_had_its_timeout() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(std::slice::from_ref(&am));
    let id = fixture.push(0, open_ended(0));
    fixture.send(0, &am, ChangeOutcome::Delivered);
    fixture.0.handle(at(310), Input::Attempted { destination: am.clone(), accepted: false });
    assert_eq!(
        fixture
            .0
            .backlog(at(320), &Contact::steady(&am, at(320)), Fetch::new(Refill::All, 10))
            .ids(),
        [id]
    );
}

/// With an old start, it would flush its group before the other events arrive.
#[test]
fn an_event_that_has_waited_in_the_queue_is_sent_without_its_start() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(std::slice::from_ref(&am));
    fixture.push(0, open_ended(0));
    assert_eq!(fixture.due(9, &am)[0].alert.starts_at, at(-5));
    assert_eq!(fixture.due(11, &am)[0].alert.starts_at, Timestamp::ZERO);
}

#[test]
fn after_a_restart_resolves_wait_for_an_open_ended_event_that_has_timed_out() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(std::slice::from_ref(&am));
    fixture.push(0, open_ended(0));
    fixture.push(400, alert("ended", 0, 400));
    fixture.0.backlog(at(400), &Contact::steady(&am, at(400)), Fetch::new(Refill::All, 10));
    assert_eq!(fixture.names(410, &am), ["a"]);

    fixture.send(410, &am, ChangeOutcome::Delivered);
    assert_eq!(fixture.names(411, &am), [""; 0]);
    assert_eq!(fixture.names(412, &am), ["ended"]);
}

#[test]
fn a_resolve_that_is_the_first_push_after_a_restart_waits_for_a_lost_event() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(std::slice::from_ref(&am));
    fixture.push(0, event("a", 0, 600));
    fixture.send(0, &am, ChangeOutcome::Delivered);
    fixture.0.backlog(at(10), &Contact::steady(&am, at(10)), Fetch::new(Refill::Events, 10));
    fixture.push(11, alert("ended", 0, 11));
    fixture.0.backlog(at(11), &Contact::steady(&am, at(10)), Fetch::new(Refill::RuleEngines, 10));
    assert_eq!(fixture.names(20, &am), ["a"]);

    fixture.send(20, &am, ChangeOutcome::Delivered);
    assert_eq!(fixture.names(21, &am), [""; 0]);
    assert_eq!(fixture.names(22, &am), ["ended"]);
}
