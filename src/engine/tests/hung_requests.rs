//! How long a request may go without a response.

use std::time::Duration;

use super::sim::{Answer, START, Sent, Sim, plan, root, secs};
use crate::engine::{DeliveryEvent, Event, PlanDefinition, VirtualRun as _};
use crate::model::{DeliveryOutcome, FailureReason};

fn definition() -> PlanDefinition {
    plan(vec![root(&[])])
}

/// Sends the first request at 30s, to a receiver that never responds.
fn hanging(definition: PlanDefinition) -> Sim {
    let mut sim = Sim::new(definition);
    sim.answers.insert("team".to_owned(), Answer::Never);
    sim.fire(&[("name", "a")]);
    sim.advance(secs(30));
    sim
}

fn end_request(sim: &mut Sim, at: u64, outcome: DeliveryOutcome) {
    sim.run_until(START + secs(at) - Duration::from_nanos(1));
    sim.now = START + secs(at);
    let delivery = sim.sent.last().unwrap().notification.delivery;
    sim.handle(Event::Delivery(DeliveryEvent::Finished { delivery, outcome }));
    sim.advance(Duration::from_millis(1));
}

fn no_response() -> DeliveryOutcome {
    let (error, reason) = ("no response".to_owned(), FailureReason::Other);
    DeliveryOutcome::Retry { error, reason, unconfirmed: true, after: None }
}

/// Each request's start and deadline, in seconds.
fn requests(sim: &Sim) -> Vec<[u64; 2]> {
    let times =
        |sent: &Sent| [sent.at, sent.notification.deadline].map(|at| at.since(START).as_secs());
    sim.sent.iter().map(times).collect()
}

#[test]
fn a_hung_request_is_abandoned_after_a_minute_and_the_next_may_take_longer() {
    let mut sim = hanging(definition());
    end_request(&mut sim, 90, no_response());
    end_request(&mut sim, 330, no_response());
    assert_eq!(requests(&sim), [[30, 90], [90, 330], [330, 630]]);
}

#[test]
fn a_configured_timeout_replaces_the_default() {
    let mut definition = definition();
    definition.receivers[0].integrations[0].has_timeout = true;
    assert_eq!(requests(&hanging(definition)), [[30, 330]]);
}

#[test]
fn the_limit_applies_after_a_broken_connection() {
    let mut sim = hanging(definition());
    end_request(&mut sim, 34, no_response());
    assert_eq!(requests(&sim), [[30, 90], [34, 94]]);
}

#[test]
fn the_limit_applies_after_a_reload_has_cancelled_a_request() {
    let mut sim = hanging(definition());
    let mut changed = definition();
    changed.receivers[0].integrations[0].send_resolved = false;
    sim.apply(changed);
    end_request(&mut sim, 34, no_response());
    assert_eq!(requests(&sim), [[30, 90], [34, 94]]);
}

#[test]
fn the_limit_applies_after_a_restart() {
    let mut sim = hanging(definition());
    for at in [34, 100] {
        sim.run_until(START + secs(at));
        sim.kill();
        end_request(&mut sim, at + 60, no_response());
    }
    assert_eq!(requests(&sim)[1..], [[34, 94], [94, 334], [100, 160], [160, 400]]);
}

#[test]
fn the_limit_applies_again_after_a_success() {
    let mut sim = hanging(definition());
    end_request(&mut sim, 90, no_response());
    end_request(&mut sim, 100, DeliveryOutcome::Delivered(None));
    sim.fire(&[("name", "b")]);
    sim.run_until(START + secs(331));
    assert_eq!(requests(&sim)[2..], [[330, 390]]);
}
