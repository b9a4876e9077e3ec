//! The engine's state and its accessors. `handle` applies inputs to it, and `poll` fires its
//! timers.
//!
//! The *ledger* records what each Alertmanager has accepted, and what is pending for it. The
//! *backup* is the receiver that tocsin pages when Alertmanager does not. *Local delivery* is the
//! built-in Alertmanager: its groups, silences and notification log. A *sweep* is the store's
//! garbage collection, once a minute.

use super::action::Action;
use super::backup::state::Backup;
use super::dispatch::local_delivery::LocalDelivery;
use super::forwarding::ledger::Ledger;
use super::mute::budget::WorkBudget;
use super::report::{Report, ReportLevel};
use super::stopwatch::Stopwatch;
use super::store::alertname_limit::AlertnameLimit;
use super::store::alerts::Alerts;
use super::store::disagreements::Disagreements;
use super::store::limits::StoreLimits;
use super::store::rule_engines::{RuleEngines, SilentRuleEngine};
use crate::model::lz4::Compressor;
use crate::model::{Sequence, Timestamp};

/// The alert store, the forwarding ledger, the backup and local delivery, as a pure function of
/// inputs and their times.
///
/// The caller passes each input to [`Self::handle`] and appends the returned record to the journal.
/// When [`Self::next_timeout`] is reached, it calls [`Self::poll`]. After either, it calls these in
/// order:
///
/// 1. [`Self::record_requests`], whose record must be durable before any request is sent.
/// 2. [`Self::take_reports`], for the history.
/// 3. [`Self::next_action`], until it returns `None`.
///
/// Between inputs it calls [`Self::compare_silences`] while [`Self::is_behind`], and writes a
/// snapshot if [`Self::take_snapshot_request`] asks for one. The daemon's task does this on the wall
/// clock, and [`VirtualRun`](super::VirtualRun) in virtual time.
#[derive(Debug)]
pub struct Engine {
    pub(super) limits: StoreLimits,
    pub(super) alerts: Alerts,
    pub(super) alertname_limit: AlertnameLimit,
    pub(super) ledger: Ledger,
    pub(super) backup: Backup,
    pub(super) is_replaying: bool,
    pub(super) delivery: LocalDelivery,
    pub(super) rule_engines: RuleEngines,
    pub(super) disagreements: Disagreements,
    pub(super) sequence: Sequence,
    /// The value of `sequence` when the last snapshot was requested or begun.
    pub(super) snapshot_sequence: Sequence,
    pub(super) swept_at: Timestamp,
    /// The last sweep for which expired alerts have been removed.
    pub(super) cleaned_at: Timestamp,
    /// Every timer up to this time has fired.
    pub(super) polled_at: Timestamp,
    /// How many notification requests a replay of the journal would reproduce. `None` forces a
    /// record, because timers have caused something else that a replay must reproduce, such as a
    /// report for the history.
    pub(super) recorded_requests: Option<u64>,
    /// Records that must reach the journal before the next one.
    pub(super) unwritten_records: Vec<Vec<u8>>,
    pub(super) compressor: Compressor,
    /// Counts the inputs that changed what the API and the web UI show.
    pub(super) revision: u64,
}

impl Engine {
    #[must_use]
    pub fn new(limits: StoreLimits) -> Self {
        Self {
            limits,
            alerts: Alerts::default(),
            alertname_limit: AlertnameLimit::default(),
            ledger: Ledger::default(),
            backup: Backup::default(),
            is_replaying: false,
            delivery: LocalDelivery::default(),
            rule_engines: RuleEngines::default(),
            disagreements: Disagreements::default(),
            sequence: Sequence(0),
            snapshot_sequence: Sequence(0),
            swept_at: Timestamp::ZERO,
            cleaned_at: Timestamp::ZERO,
            polled_at: Timestamp::ZERO,
            recorded_requests: Some(0),
            unwritten_records: Vec::new(),
            compressor: Compressor::default(),
            revision: 0,
        }
    }

    #[must_use]
    pub fn limits(&self) -> &StoreLimits {
        &self.limits
    }

    /// The time up to which every timer has fired.
    #[must_use]
    pub fn ran_until(&self) -> Timestamp {
        self.polled_at
    }

    #[must_use]
    pub fn alerts(&self) -> &Alerts {
        &self.alerts
    }

    /// What is pending for each Alertmanager, and what it has accepted.
    #[must_use]
    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    #[must_use]
    pub fn delivery(&self) -> &LocalDelivery {
        &self.delivery
    }

    /// The rule engines that have stopped pushing, sorted by name.
    pub fn silent_rule_engines(&self) -> impl Iterator<Item = SilentRuleEngine> {
        self.rule_engines.silent()
    }

    /// Times queries of the notification log and the silences.
    pub fn measure_queries(&mut self, nflog: Stopwatch, silences: Stopwatch) {
        self.delivery.nflog.stopwatch = nflog;
        self.delivery.silences.stopwatch = silences;
    }

    /// Sets how much is reported.
    pub fn set_report_level(&mut self, detail: ReportLevel) {
        self.delivery.outbox.reports.detail = detail;
    }

    /// Enables the reports that only the event recorder needs.
    pub fn report_events(&mut self) {
        self.delivery.outbox.reports.with_events = true;
    }

    /// Discards reports up to `at`. A replay uses this to skip what the history already has.
    pub fn report_after(&mut self, at: Timestamp) {
        self.delivery.outbox.reports.after = at;
    }

    /// Adds a report from the caller, in order with the engine's own.
    pub fn note(&mut self, at: Timestamp, report: Report) {
        self.delivery.outbox.reports.note(at, || report);
    }

    /// Returns the reports since the last call, each with its time.
    pub fn take_reports(&mut self) -> Vec<(Timestamp, Report)> {
        let mut reports = self.delivery.outbox.reports.take();
        self.explain_backup_reports(&mut reports);
        reports
    }

    /// Sets how much silence matching is done at a time.
    pub fn set_budget(&mut self, budget: WorkBudget) {
        self.delivery.silences.budget = budget;
    }

    /// The next side effect. Call this until it returns `None` after every input and every poll.
    pub fn next_action(&mut self) -> Option<Action> {
        let mut action = self.delivery.next_action()?;
        if let Action::Deliver(notification) = &mut action
            && notification.backup
        {
            self.explain_to_backup(notification);
        }
        Some(action)
    }

    /// A counter that grows whenever an input changes which alerts fire or who is notified. Resends
    /// and the mere passing of time do not change it.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision + self.delivery.requests()
    }
}
