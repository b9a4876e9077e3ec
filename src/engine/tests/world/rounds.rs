//! The rounds of confirmation, in which the sidecar reads the Alertmanagers.

use super::{ENTRY, Link, MINUTE, STEP, World, clock, labels_of};
use crate::confirm::{ConfirmSettings, Confirmer, Question, ReadConfig};
use crate::engine::Input;
use crate::engine::tests::sim::{START, secs};
use crate::flags;
use crate::model::{ConfirmationState, Destination, Timestamp};

/// These reads happen at the next step.
const URGENT_INTERVAL: u64 = 12;

pub(super) fn confirmer(flags: &flags::Options, now: Timestamp) -> Confirmer {
    let (fallback_after, flags) = (flags.backup.fallback_after, flags.paging_flags());
    Confirmer::new(ConfirmSettings { fallback_after, flags }, now)
}

impl World {
    /// When the logs are first read at or after `at`.
    pub(crate) fn next_read(&self, at: Timestamp) -> Timestamp {
        let mut reads = (0..).map(|minute| START + secs(minute * MINUTE + self.read_phase));
        reads.find(|read| *read >= at).unwrap()
    }

    pub(super) fn confirm_if_due(&mut self) {
        let since_read = (self.elapsed() + MINUTE).checked_sub(self.read_phase);
        let Some(since_read) =
            since_read.filter(|_| self.flags.backup.confirm).map(|it| it % MINUTE)
        else {
            return;
        };
        let is_urgent = || {
            self.confirmer.urgent_from().is_some_and(|at| at <= self.sidecar_time())
                || self.sidecar.engine.needs_read(self.read_at, &self.confirmer.paging())
        };
        if since_read == 0 || (since_read % URGENT_INTERVAL < STEP && is_urgent()) {
            self.confirm();
        }
    }

    pub(crate) fn confirm(&mut self) {
        self.confirm_during(|_| ());
    }

    /// A round that has already begun when `change` happens.
    pub(crate) fn confirm_during(&mut self, change: impl FnOnce(&mut Self)) {
        let now = self.sidecar_time();
        self.read_at = now;
        self.confirmer.begin(now, self.sidecar.engine.forwarded(now));
        change(self);
        for destination in self.confirmer.destinations() {
            let found = self.alertmanagers.iter().find(|it| it.destination == destination);
            let Some(alertmanager) = found else {
                self.confirmer.read(&destination, Err("the address is gone".into()));
                continue;
            };
            if alertmanager.has(Link::Status) {
                let plan = alertmanager.shown_plan();
                self.confirmer.configured(&destination, ReadConfig::Understood(plan));
            }
            self.confirmer.read(&destination, alertmanager.read());
        }
        let questions = self.confirmer.apply_logs_and_ask();
        self.ask(questions);
        let decision = self.confirmer.decide();
        self.reports.extend(decision.reports);
        for input in decision.inputs {
            self.sidecar.handle(Input::Delivery(input));
        }
        let questions = self.confirmer.view_questions();
        self.ask(questions);
        self.reports.extend(self.confirmer.decide_views().reports);
    }

    pub(crate) fn ask(&mut self, all: Vec<(Destination, Vec<Question>)>) {
        for (to, questions) in all {
            let alertmanager = self.alertmanagers.iter().find(|it| it.destination == to).unwrap();
            for question in questions {
                self.confirmer.listed(&to, &question, alertmanager.list(&question));
                self.questions.push(question);
            }
        }
    }

    /// Returns true if the backup treats the alert as overdue.
    pub(crate) fn is_overdue(&self, name: &str) -> bool {
        let engine = &self.sidecar.engine;
        let known = engine.alerts().get(&labels_of(name)).zip(engine.delivery().needs.as_ref());
        known.is_some_and(|(stored, backup)| backup.overdue.is_at(stored.id, ENTRY))
    }

    /// The alert's state at each integration.
    pub(crate) fn states(&self, name: &str) -> Vec<String> {
        let states = self.confirmer.states();
        let describe = |state: &ConfirmationState| match state {
            ConfirmationState::Waiting { deadline, .. } => {
                format!("waiting until {}", clock(*deadline))
            }
            ConfirmationState::Confirmed { at } => format!("confirmed at {}", clock(*at)),
            ConfirmationState::Overdue { .. } => "overdue".to_owned(),
            ConfirmationState::Excluded { .. } => "excluded".to_owned(),
            ConfirmationState::Misrouted { .. } => "misrouted".to_owned(),
            ConfirmationState::NoFailureSeen { .. } => "no failure seen".to_owned(),
            ConfirmationState::Muted(mute) => format!("{mute:?}"),
            ConfirmationState::NoIntegrations => "no integrations".to_owned(),
            ConfirmationState::Unknown(reason) => format!("unknown: {reason}"),
        };
        states.of(&labels_of(name)).iter().map(|known| describe(&known.state)).collect()
    }
}
