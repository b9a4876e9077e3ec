//! Drives an engine on a virtual clock, for `tocsin test`, `tocsin replay` and the tests.
//!
//! The engine has no clock, so a day of alerts can be played in milliseconds: the driver jumps from
//! one timer or scheduled input to the next.

use std::collections::VecDeque;

use super::action::Action;
use super::engine::Engine;
use super::input::{DeliveryInput, Handled, Input};
use crate::model::{DeliveryId, DeliveryOutcome, Notification, Timestamp};

/// The inputs that are still to reach the engine, earliest first.
#[derive(Debug, Default)]
pub struct Scheduled(pub VecDeque<(Timestamp, DeliveryInput)>);

impl Scheduled {
    /// Inputs with the same time keep their order.
    pub fn add(&mut self, at: Timestamp, input: DeliveryInput) {
        self.0.insert(self.0.partition_point(|(other, _)| *other <= at), (at, input));
    }

    /// Schedules a receiver's response.
    pub fn respond(&mut self, at: Timestamp, delivery: DeliveryId, outcome: DeliveryOutcome) {
        self.add(at, DeliveryInput::Finished { delivery, outcome });
    }

    fn take_due(&mut self, now: Timestamp) -> Option<DeliveryInput> {
        self.0.pop_front_if(|(at, _)| *at <= now).map(|(_, input)| input)
    }
}

/// An engine in virtual time. The implementor plays its surroundings, and the provided methods call
/// the engine in the order that [`Engine`] requires.
pub trait VirtualRun: Sized {
    /// The engine, the clock and the inputs to come.
    fn parts(&mut self) -> (&mut Engine, &mut Timestamp, &mut Scheduled);

    /// Receives a notification, and schedules the response if there is one.
    fn deliver(&mut self, notification: Notification);

    /// Carries out any other action.
    fn act(&mut self, _action: Action) {}

    fn append_record(&mut self, _record: Vec<u8>) {}

    /// Called when the engine may have new reports.
    fn report(&mut self) {}

    /// Whether silences are compared as soon as they are new, as on an idle server.
    fn is_idle(&self) -> bool {
        true
    }

    /// Handles an input at the current time, and everything that follows at once.
    fn submit(&mut self, input: Input) -> Handled {
        let handled = step(self, Some(input));
        run_scheduled(self);
        handled
    }

    /// The time of the next timer or scheduled input.
    fn next_event_at(&mut self) -> Option<Timestamp> {
        let (engine, _, scheduled) = self.parts();
        scheduled.0.front().map(|(at, _)| *at).into_iter().chain(engine.next_timeout()).min()
    }

    /// Advances the clock to `end`, and runs each timer and input exactly when it is due.
    fn run_until(&mut self, end: Timestamp) {
        loop {
            let next = self.next_event_at().map_or(end, |next| next.min(end));
            let (_, now, scheduled) = self.parts();
            *now = next.max(*now);
            let input = scheduled.take_due(*now).map(Input::Delivery);
            step(self, input);
            run_scheduled(self);
            if next == end && self.next_event_at().is_none_or(|next| next > end) {
                return;
            }
        }
    }
}

fn run_scheduled(run: &mut impl VirtualRun) {
    while let (_, now, scheduled) = run.parts()
        && let Some(input) = scheduled.take_due(*now)
    {
        step(run, Some(Input::Delivery(input)));
    }
}

/// Handles an input if there is one, fires the timers that are due and carries out the actions.
fn step(run: &mut impl VirtualRun, input: Option<Input>) -> Handled {
    let is_idle = run.is_idle();
    let (engine, &mut now, _) = run.parts();
    let handled = input.map(|input| engine.handle(now, input)).unwrap_or_default();
    engine.poll(now);
    while is_idle && engine.is_behind() {
        engine.compare_silences();
    }
    for record in handled.record.clone().into_iter().chain(engine.record_requests()) {
        run.append_record(record);
    }
    run.report();
    while let Some(action) = run.parts().0.next_action() {
        match action {
            Action::Deliver(notification) => run.deliver(*notification),
            Action::Raise(alert) => {
                if let Some(alert) = run.parts().0.raised(now, *alert) {
                    step(run, Some(Input::Alerts { alerts: vec![alert], path: None }));
                }
            }
            other => run.act(other),
        }
    }
    handled
}
