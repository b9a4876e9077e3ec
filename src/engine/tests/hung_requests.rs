//! How long a request may go without a response.

use std::time::Duration;

use super::sim::{Answer, START, Sim, plan, root, secs};
use crate::engine::{DeliveryInput, Input, PlanDefinition, VirtualRun as _};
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
    sim.handle(Input::Delivery(DeliveryInput::Finished { delivery, outcome }));
    sim.advance(Duration::from_millis(1));
}

fn no_response() -> DeliveryOutcome {
    let (error, reason) = ("no response".to_owned(), FailureReason::Other);
    DeliveryOutcome::Retry { error, reason, unconfirmed: true, after: None }
}

/// When each request started, in seconds. The scheduler's cancellations end them.
fn requests_until(sim: &mut Sim, end: u64) -> Vec<u64> {
    while sim.now < START + secs(end) {
        sim.advance(secs(1));
        for delivery in std::mem::take(&mut sim.cancelled) {
            sim.handle(Input::Delivery(DeliveryInput::Finished {
                delivery,
                outcome: no_response(),
            }));
        }
    }
    sim.sent.iter().map(|sent| sent.at.since(START).as_secs()).collect()
}

#[test]
fn a_hung_request_is_abandoned_after_a_minute_and_the_next_may_take_longer() {
    let mut sim = hanging(definition());
    assert_eq!(requests_until(&mut sim, 600), [30, 90, 330]);
}

#[test]
fn a_configured_timeout_replaces_the_default() {
    let mut definition = definition();
    definition.receivers[0].integrations[0].has_timeout = true;
    assert_eq!(requests_until(&mut hanging(definition), 400), [30, 330]);
}

#[test]
fn the_limit_applies_after_a_broken_connection() {
    let mut sim = hanging(definition());
    end_request(&mut sim, 34, no_response());
    assert_eq!(requests_until(&mut sim, 200), [30, 34, 94]);
}

#[test]
fn the_limit_applies_after_a_reload_has_cancelled_a_request() {
    let mut sim = hanging(definition());
    let mut changed = definition();
    changed.receivers[0].integrations[0].send_resolved = false;
    sim.apply(changed);
    end_request(&mut sim, 34, no_response());
    assert_eq!(requests_until(&mut sim, 200), [30, 34, 94]);
}

#[test]
fn the_limit_applies_after_a_restart() {
    let mut sim = hanging(definition());
    for at in [34, 100] {
        requests_until(&mut sim, at);
        sim.kill();
    }
    // A flush starts just after the startup, so its minute ends within the next second.
    assert_eq!(requests_until(&mut sim, 300), [30, 34, 95, 100, 161]);
}

#[test]
fn the_limit_applies_again_after_a_success() {
    let mut sim = hanging(definition());
    requests_until(&mut sim, 95);
    end_request(&mut sim, 100, DeliveryOutcome::Delivered(None));
    sim.fire(&[("name", "b")]);
    assert_eq!(requests_until(&mut sim, 400), [30, 90, 330, 390]);
}
