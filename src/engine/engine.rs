//! The state machine that holds the parts together.

use super::action::Action;
use super::dispatch::local_delivery::LocalDelivery;
use super::mute::budget::Shares;
use super::report::{Detail, Report};
use super::stopwatch::Stopwatch;
use super::store::alertname_limit::AlertnameLimit;
use super::store::alerts::Alerts;
use super::store::ledger::Ledger;
use super::store::limits::StoreLimits;
use super::store::rule_engines::{RuleEngines, SilentRuleEngine};
use crate::model::{Sequence, Timestamp};

/// Alertmanager's state as a pure function of events and their times.
#[derive(Debug)]
pub struct Engine {
    pub(super) limits: StoreLimits,
    pub(super) alerts: Alerts,
    pub(super) alertname_limit: AlertnameLimit,
    pub(super) ledger: Ledger,
    pub(super) delivery: LocalDelivery,
    pub(super) rule_engines: RuleEngines,
    pub(super) sequence: Sequence,
    /// The last state before a snapshot was due, or begun.
    pub(super) snapshot_sequence: Sequence,
    pub(super) swept_at: Timestamp,
    /// The last sweep after which alerts left.
    pub(super) cleaned_at: Timestamp,
    /// The last time up to which everything due was done.
    pub(super) polled_at: Timestamp,
    /// How many of the requests that were asked for follow from what the journal has; `None` if time alone has brought
    /// something else that is reported: a history that is made anew must come to that too.
    pub(super) recorded_requests: Option<u64>,
    /// Records that the journal has to have before the next one.
    pub(super) unwritten_records: Vec<Vec<u8>>,
    /// How many events have changed something that people are shown.
    pub(super) revision: u64,
}

impl Engine {
    /// An engine that knows nothing.
    #[must_use]
    pub fn new(limits: StoreLimits) -> Self {
        Self {
            limits,
            alerts: Alerts::default(),
            alertname_limit: AlertnameLimit::default(),
            ledger: Ledger::default(),
            delivery: LocalDelivery::default(),
            rule_engines: RuleEngines::default(),
            sequence: Sequence(0),
            snapshot_sequence: Sequence(0),
            swept_at: Timestamp::ZERO,
            cleaned_at: Timestamp::ZERO,
            polled_at: Timestamp::ZERO,
            recorded_requests: Some(0),
            unwritten_records: Vec::new(),
            revision: 0,
        }
    }

    /// What the store holds, and for how long.
    #[must_use]
    pub fn limits(&self) -> &StoreLimits {
        &self.limits
    }

    /// The time up to which everything that was due has certainly been done.
    #[must_use]
    pub fn ran_until(&self) -> Timestamp {
        self.polled_at
    }

    /// The store.
    #[must_use]
    pub fn alerts(&self) -> &Alerts {
        &self.alerts
    }

    /// What Alertmanagers are owed, and what they have acknowledged.
    #[must_use]
    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// Groups, silences and notification log.
    #[must_use]
    pub fn delivery(&self) -> &LocalDelivery {
        &self.delivery
    }

    /// The rule engines that have fallen silent, by name.
    pub fn silent_rule_engines(&self) -> impl Iterator<Item = SilentRuleEngine> {
        self.rule_engines.silent()
    }

    /// From now on questions to the notification log and to the silences are measured.
    pub fn measure_queries(&mut self, nflog: Stopwatch, silences: Stopwatch) {
        self.delivery.nflog.stopwatch = nflog;
        self.delivery.silences.stopwatch = silences;
    }

    /// From now on what is decided is reported in this detail.
    pub fn report(&mut self, detail: Detail) {
        self.delivery.outbox.reports.detail = detail;
    }

    /// Also reports what only the event recorder wants to know.
    pub fn report_events(&mut self) {
        self.delivery.outbox.reports.with_events = true;
    }

    /// From now on only what was decided after `at` is reported: while a journal is replayed, whose beginning is known.
    pub fn report_after(&mut self, at: Timestamp) {
        self.delivery.outbox.reports.after = at;
    }

    /// Reports something from outside, in its place among what is decided.
    pub fn note(&mut self, at: Timestamp, report: Report) {
        self.delivery.outbox.reports.note(at, || report);
    }

    /// What was decided since the last call, each with its time.
    pub fn take_reports(&mut self) -> Vec<(Timestamp, Report)> {
        self.delivery.outbox.reports.take()
    }

    /// How much is done at a time of what may take long.
    pub fn work_in(&mut self, budget: Shares) {
        self.delivery.silences.budget = budget;
    }

    /// What is to be done outside next: after every event, and after every [`Self::poll`], until there is nothing.
    pub fn next_action(&mut self) -> Option<Action> {
        self.delivery.next_action()
    }

    /// Grows with whatever changes who fires and who is notified, but for what time alone changes. Repeats of alerts
    /// change nothing.
    #[must_use]
    pub fn changes(&self) -> u64 {
        self.revision + self.delivery.requests()
    }
}
