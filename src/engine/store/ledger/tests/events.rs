//! What becomes of the alerts that no sender will resend.

use std::time::Duration;

use super::*;

fn event(name: &str, starts: i64, ends: i64) -> Alert {
    Alert { generator_url: "".into(), ..alert(name, starts, ends) }
}

impl Fixture {
    /// Gives all that is due this outcome.
    fn send(&mut self, now: i64, to: &Destination, outcome: ChangeOutcome) {
        let due = self.due(now, to);
        self.report(now, to, &due, outcome);
    }
}

#[test]
fn a_corrected_clock_moves_the_timeout_of_a_kept_event() {
    for (restarts_at, resent) in [(290, 1), (310, 0)] {
        let am = to(1, "am");
        let mut fixture = Fixture::with(std::slice::from_ref(&am));
        fixture.push(7200, Alert { timeout: true, ..event("a", 7200, 7500) });
        fixture.send(7200, &am, ChangeOutcome::Delivered);

        let step = DeliveryEvent::ClockSetBack(Duration::from_hours(2));
        fixture.0.handle(at(10), Event::Delivery(step));
        let probe = Event::Attempted { destination: am.clone(), accepted: true };
        fixture.0.handle(at(restarts_at - 1), probe);

        let backlog = fixture.0.backlog(at(restarts_at), &am, at(0), Refill::All, 10);
        assert_eq!(backlog.ids.len(), resent, "restarted after {restarts_at}s");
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

    let backlog = fixture.0.backlog(at(600), &up, at(0), Refill::All, 10);
    assert_eq!(backlog.ids.len(), 1, "it is still stored, and is repeated after a restart");
}
