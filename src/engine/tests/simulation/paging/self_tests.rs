//! For each rule, a recording that the checker accepts, and a change to it that it rejects.

use super::checker::{Violation, check};
use super::observation::{Message, Mute, Observation, Recording};
use super::setup::integrations_of;
use crate::engine::tests::sim::{START, secs};

/// Routed to `oncall`, and escalated to `lead` after 240s.
const ESCALATED: usize = 1;
/// Routed to `chat` only, with no escalation rule.
const PLAIN: usize = 5;
/// In the same group.
const OTHER: usize = 4;

/// A recording of one tocsin, in seconds.
#[derive(Clone)]
struct Run(Recording);

impl Run {
    fn new() -> Self {
        Self(vec![(START, Observation::Started { peer: 0, is_empty: true })])
    }

    fn with(mut self, at: u64, observation: Observation) -> Self {
        self.0.push((START + secs(at), observation));
        self
    }

    fn pushes(self, at: u64, alert: usize, from: u64, until: u64) -> Self {
        let (starts_at, ends_at) = (START + secs(from), START + secs(until));
        self.with(at, Observation::Pushed { peer: 0, alert, starts_at, ends_at })
    }

    fn fires(self, alert: usize, from: u64, until: u64) -> Self {
        self.pushes(from, alert, from, until)
    }

    fn mutes(self, alert: usize, from: u64, until: u64, is_acknowledgement: bool) -> Self {
        let (starts_at, ends_at) = (START + secs(from), START + secs(until));
        let mute = Mute { id: 0, alerts: vec![alert], starts_at, ends_at, is_acknowledgement };
        self.with(from, Observation::Muted { peer: 0, mute })
    }

    fn messages(at: u64, receiver: &str, firing: &[usize], resolved: &[usize]) -> Vec<Message> {
        let (at, firing, resolved) = (START + secs(at), firing.to_vec(), resolved.to_vec());
        let message = Message { at, integration: 0, firing, resolved };
        integrations_of(receiver)
            .map(|integration| Message { integration, ..message.clone() })
            .collect()
    }

    fn notifies(self, at: u64, receiver: &str, firing: &[usize], resolved: &[usize]) -> Self {
        Self::messages(at, receiver, firing, resolved).into_iter().fold(self, |run, message| {
            run.with(at, Observation::Notified { peer: 0, message, is_confirmed: true })
        })
    }

    fn pages(self, at: u64, receiver: &str, alert: usize) -> Self {
        self.notifies(at, receiver, &[alert], &[])
    }

    /// Another peer notifies, and its entry arrives.
    fn learns(self, at: u64, receiver: &str, firing: &[usize]) -> Self {
        Self::messages(at, receiver, firing, &[]).into_iter().fold(self, |run, message| {
            let entry = message.clone();
            run.with(at, Observation::Notified { peer: 1, message, is_confirmed: true })
                .with(at, Observation::Logged { peer: 0, entry })
        })
    }

    fn violations(mut self) -> Vec<Violation> {
        self.0.sort_by_key(|(at, _)| *at);
        check(&self.0, START + secs(1190)).violations.into_keys().collect()
    }
}

#[track_caller]
fn assert_only_second_violates(right: Run, wrong: Run, violation: Violation) {
    assert_eq!((right.violations(), wrong.violations()), (vec![], vec![violation]));
}

#[test]
fn a_late_page_is_rejected() {
    let run = Run::new().fires(PLAIN, 10, 600);
    let (right, wrong) = (run.clone().pages(40, "chat", PLAIN), run.pages(130, "chat", PLAIN));
    assert_only_second_violates(right, wrong, Violation::MissedPage);
}

#[test]
fn a_new_firing_without_a_page_is_rejected() {
    let run = Run::new().fires(PLAIN, 10, 200).pages(40, "chat", PLAIN);
    let run = run.mutes(PLAIN, 100, 400, false).fires(PLAIN, 600, 9000);
    assert_only_second_violates(
        run.clone().pages(630, "chat", PLAIN),
        run,
        Violation::MissedNewFiring,
    );
}

#[test]
fn a_repeat_of_a_peers_notification_is_rejected() {
    let run = Run::new().fires(PLAIN, 10, 600).learns(40, "chat", &[PLAIN]);
    assert_only_second_violates(run.clone(), run.pages(55, "chat", PLAIN), Violation::RepeatedPeer);
}

#[test]
fn an_escalation_of_an_acknowledged_alert_is_rejected() {
    let run = Run::new().fires(ESCALATED, 10, 9000).pages(40, "oncall", ESCALATED);
    let run = run.mutes(ESCALATED, 100, 9000, true);
    let wrong = run.clone().pages(280, "lead", ESCALATED);
    assert_only_second_violates(run, wrong, Violation::EscalatedWhileAcknowledged);
}

#[test]
fn silence_after_an_acknowledgement_has_ended_is_rejected() {
    let run =
        Run::new().fires(PLAIN, 10, 9000).pages(40, "chat", PLAIN).mutes(PLAIN, 100, 300, true);
    assert_only_second_violates(
        run.clone().pages(310, "chat", PLAIN),
        run,
        Violation::MissedHandBack,
    );
}

#[test]
fn a_missing_or_early_escalation_is_rejected() {
    let run = Run::new().fires(ESCALATED, 10, 9000).pages(40, "oncall", ESCALATED);
    let right = run.clone().pages(280, "lead", ESCALATED);
    assert_only_second_violates(right.clone(), run.clone(), Violation::MissedEscalation);
    assert_only_second_violates(
        right,
        run.pages(200, "lead", ESCALATED),
        Violation::EarlyEscalation,
    );
}

#[test]
fn a_resolve_on_partial_knowledge_is_rejected() {
    let run = Run::new().learns(0, "chat", &[OTHER, PLAIN]).pushes(10, PLAIN, 0, 10);
    let wrong = run.clone().notifies(40, "chat", &[], &[PLAIN]);
    assert_only_second_violates(run, wrong, Violation::PartialResolve);
}

#[test]
fn a_page_before_inhibitors_can_arrive_is_rejected() {
    let run = Run::new().pushes(40, PLAIN, 0, 600);
    let (right, wrong) = (run.clone().pages(70, "chat", PLAIN), run.pages(40, "chat", PLAIN));
    assert_only_second_violates(right, wrong, Violation::SkippedGroupWait);
}
