//! Applies inputs to the engine and produces their journal records.
//!
//! After a crash, tocsin replays those records to rebuild its state. So each input first fires the
//! timers that are due, as its replay will, and returns a record only if it has changed something
//! durable. What tocsin reads again after a startup, such as an Alertmanager's status, is not.
//! [`Input`] describes each kind of input.
//!
//! The *ledger* records what each Alertmanager has accepted, and what is pending for it. *Local
//! delivery* is the built-in Alertmanager, and its *plan* is the compiled configuration. The
//! methods `backup_on_*` tell the code that pages the backup what has happened. *Late delivery*
//! sends a firing that has ended during an outage, and writes its own records.

use std::sync::Arc;

use super::engine::Engine;
use super::input::{DeliveryInput, Handled, Input};
use super::mute::silence::{SilenceChange, SilenceError};
use super::persist::delivery_record::DeliveryRecord;
use super::persist::record;
use super::report::Report;
use super::routing::plan::Plan;
use crate::model::{Destination, ForwardOutcome, Silence, Timestamp};

impl Engine {
    /// Returns the record that must be durable before timer-driven requests are sent, so that
    /// recovery knows what was in flight. `None` if earlier records cover it.
    pub fn record_requests(&mut self) -> Option<Vec<u8>> {
        let requests = self.delivery.requests();
        if self.recorded_requests.replace(requests) != Some(requests) {
            self.unwritten_records.push(record::delivery(self.polled_at, &DeliveryRecord::Polled));
        }
        record::joined(std::mem::take(&mut self.unwritten_records))
    }

    /// Fires the timers that are due, then applies an input that happened at `now`.
    pub fn handle(&mut self, now: Timestamp, input: Input) -> Handled {
        let due = if let Input::Delivery(input) = &input {
            Self::due_before(now, input)
        } else {
            Some(now)
        };
        if let Some(due) = due {
            self.poll(due);
        }

        // `apply` consumes the input, so these are read first.
        let may_be_resends = matches!(
            input,
            Input::Alerts { .. }
                | Input::SocketAlerts(_)
                | Input::Outcomes { .. }
                | Input::Attempted { .. }
        );
        let ends_downtime =
            matches!(input, Input::Delivery(DeliveryInput::Started { .. } | DeliveryInput::Gap(_)));
        let mut handled = self.apply(now, input);
        self.backup_on_applied(now);

        // The web UI reloads its views when the revision changes, which a mere resend must not cause.
        let has_change = handled.accepted.iter().any(|accepted| accepted.change.is_some());
        self.revision += u64::from(has_change || (handled.record.is_some() && !may_be_resends));

        if let Some(record) = handled.record.take() {
            self.recorded_requests = Some(self.delivery.requests());
            self.unwritten_records.push(record);
            self.backup_on_recorded(now);
            handled.record = record::joined(std::mem::take(&mut self.unwritten_records));
        }

        if ends_downtime {
            self.switch_late_delivery(now);
            self.backup_on_resumed(now);
        }

        self.debug_assert_invariants();
        handled
    }

    /// The time up to which timers fire before a delivery input. After a startup or a clock step,
    /// `now` says nothing about what was due.
    pub(super) fn due_before(now: Timestamp, input: &DeliveryInput) -> Option<Timestamp> {
        match input {
            DeliveryInput::Started { .. } => None,
            DeliveryInput::ClockSetBack(by) => Some(now + *by),
            DeliveryInput::Gap(length) => Some(now - *length),
            DeliveryInput::Finished { .. }
            | DeliveryInput::PeerSilence { .. }
            | DeliveryInput::PeerEntry { .. }
            | DeliveryInput::ClusterChanged(_)
            | DeliveryInput::ReceiversReloaded
            | DeliveryInput::Stopping
            | DeliveryInput::DirectPath(_)
            | DeliveryInput::SilenceGone(_)
            | DeliveryInput::SilenceNote(_)
            | DeliveryInput::SilenceOwners(_)
            | DeliveryInput::Overdue(_)
            | DeliveryInput::Evidence(_)
            | DeliveryInput::FailingPagers(_)
            | DeliveryInput::TimeoutsConfirmed(_)
            | DeliveryInput::HasOutcomes(_)
            | DeliveryInput::Facts(_) => Some(now),
        }
    }

    fn apply(&mut self, now: Timestamp, input: Input) -> Handled {
        let record = match input {
            Input::Alerts { alerts, path } => return self.handle_alerts(now, alerts, path, false),
            Input::SocketAlerts(alerts) => return self.handle_alerts(now, alerts, None, true),
            Input::GraceEnded(states) => return self.end_grace(now, &states),
            Input::Withdrawn(ids) => self.withdraw(now, ids),
            Input::Claimed(claims) => {
                let record = record::claimed(now, &claims);
                self.alerts.set_claims(claims);
                Some(record)
            }
            Input::Destinations(active) => {
                self.set_destinations(now, &active).then(|| record::destinations(now, &active))
            }
            Input::Outcomes { destination, mut outcomes, notifies } => {
                // Late delivery removes or rewrites its own outcomes before the ledger counts them.
                self.ledger.follow_earlier_resolves(now, &destination, &mut outcomes, &self.alerts);
                let mut steps = self.ledger.follow_ends(now, &destination, &outcomes, &self.alerts);
                steps.extend(self.ledger.follow_firings(
                    now,
                    &destination,
                    &mut outcomes,
                    notifies,
                    &self.alerts,
                ));
                self.record_late(now, steps);
                self.handle_outcomes(now, &destination, &outcomes, notifies)
            }
            Input::Attempted { destination, accepted } => {
                let changed = self.note_attempt(now, &destination, accepted);
                self.delay_firings(now, &destination);
                changed.then(|| record::attempted(now, &destination, accepted))
            }
            Input::Restarted { destination, started_at } => {
                self.ledger.await_other_senders(now, &destination, started_at);
                None
            }
            Input::Configured { destination, routing } => {
                self.ledger.set_routing(&destination, routing);
                None
            }
            Input::Removed { destination, outcome } => {
                let changed = self.ledger.record_removed(now, &destination, &outcome, &self.alerts);
                changed.then(|| record::removed(now, &destination, &outcome))
            }
            Input::Unreachable(destination) => {
                let changed = self.note_unreachable(now, &destination);
                changed.then(|| record::unreachable(now, &destination))
            }
            Input::Outage { url, error, at } => {
                self.delivery.outbox.reports.note(now, || Report::Outage { url, error, at });
                None
            }
            Input::Rejected { destination, id, reason } => {
                let is_known = self.reject(now, &destination, id, &reason);
                is_known.then(|| record::rejected(now, &destination, id, &reason))
            }
            Input::PolledSender { .. } => {
                self.rule_engines.stop_watching();
                None
            }
            Input::ConstantRules(rules) => {
                self.ledger.constant_rules = rules;
                None
            }
            Input::PlanApplied(plan) => {
                let applied = DeliveryRecord::Plan(plan.encode());
                self.apply_plan(now, plan);
                Some(record::delivery(now, &applied))
            }
            Input::PlanRemoved => {
                let removed = self.remove_plan(now);
                removed.then(|| record::delivery(now, &DeliveryRecord::Plan(Vec::new())))
            }
            Input::SilenceSet { silence, new_id } => {
                let result = self.delivery.set_silence(*silence, new_id, now);
                return self.silence_handled(now, result);
            }
            Input::SilenceExpired(id) => {
                let result = self.delivery.expire_silence(&id, now);
                return self.silence_handled(now, result);
            }
            Input::Delivery(input) => self.handle_delivery(now, input),
        };
        Handled { record, ..Handled::default() }
    }

    /// Applies an Alertmanager's response to a batch, and returns its record.
    fn handle_outcomes(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        outcomes: &[ForwardOutcome],
        notifies: bool,
    ) -> Option<Vec<u8>> {
        let recorded = self.ledger.record_outcomes(destination, outcomes, &self.alerts);
        self.ledger.follow_outcomes(now, destination, &recorded, &self.alerts);

        // Another tocsin accepts alerts even while the Alertmanagers behind it are down.
        let accepted = if notifies { self.accepted_pushes(outcomes) } else { Vec::new() };
        self.backup_on_forward(now, destination, &recorded, &accepted);

        self.report_forwarded(now, destination, &recorded);
        self.revision += u64::from(!recorded.is_empty());
        record::outcomes(now, destination, &recorded, &accepted)
    }

    /// Applies a delivery input, and returns its record.
    fn handle_delivery(&mut self, now: Timestamp, input: DeliveryInput) -> Option<Vec<u8>> {
        if matches!(&input, DeliveryInput::DirectPath(path) if **path == self.delivery.direct) {
            return None;
        }

        self.apply_to_store(now, &input);
        if matches!(input, DeliveryInput::DirectPath(_)) {
            self.follow_direct_deliveries(now);
        }
        let entry = self.delivery.handle_recorded(now, input)?;
        Some(record::delivery(now, &entry))
    }

    /// Applies a delivery input to everything but local delivery, which must get it next: the
    /// store, the ledger, the rule engine watchdog and the backup.
    pub(super) fn apply_to_store(&mut self, now: Timestamp, input: &DeliveryInput) {
        match *input {
            DeliveryInput::Started { stopped_at, .. } => {
                let reports = &mut self.delivery.outbox.reports;
                reports.note(now, || Report::Started);
                if !stopped_at.is_zero() && stopped_at < now {
                    reports.note(now, || Report::Downtime(stopped_at));
                }

                // An older release did not track when its pending one-off alerts time out.
                self.ledger.adopt_events(&self.alerts, stopped_at);
                self.end_downtime(now, stopped_at);
                self.backup_on_startup();
            }
            DeliveryInput::Gap(length) => {
                self.delivery.outbox.reports.note(now, || Report::Downtime(now - length));
                self.end_downtime(now, now - length);
                self.backup_on_downtime();
            }
            DeliveryInput::ClockSetBack(by) => {
                self.rule_engines.forget();
                self.alerts.set_back(now, by);
                self.ledger.set_clock_back(by);
                self.backup_on_clock_set_back(by);

                // Otherwise the next startup would see a later time in the journal and assume
                // another step back.
                self.swept_at = self.swept_at.min(now);
                self.polled_at = now;
            }
            DeliveryInput::DirectPath(ref path) => {
                // The poll shows whether Prometheus also sends to the Alertmanagers itself.
                self.ledger.only_paths.on_poll(now, path);
                self.backup_on_read(now, input);
            }
            DeliveryInput::Overdue(_)
            | DeliveryInput::Evidence(_)
            | DeliveryInput::FailingPagers(_)
            | DeliveryInput::TimeoutsConfirmed(_)
            | DeliveryInput::HasOutcomes(_)
            | DeliveryInput::Facts(_) => self.backup_on_read(now, input),
            DeliveryInput::Finished { .. }
            | DeliveryInput::PeerSilence { .. }
            | DeliveryInput::PeerEntry { .. }
            | DeliveryInput::ClusterChanged(_)
            | DeliveryInput::ReceiversReloaded
            | DeliveryInput::Stopping
            | DeliveryInput::SilenceGone(_)
            | DeliveryInput::SilenceNote(_)
            | DeliveryInput::SilenceOwners(_) => {}
        }
    }

    /// Forgets what no longer holds after tocsin has been stopped or suspended since `stopped_at`.
    fn end_downtime(&mut self, now: Timestamp, stopped_at: Timestamp) {
        self.delivery.grace.exclude_timed_out(self.alerts.iter(), stopped_at);
        self.ledger.end_downtime(now);
        self.rule_engines.forget();
    }

    fn silence_handled(
        &self,
        now: Timestamp,
        result: Result<SilenceChange, SilenceError>,
    ) -> Handled {
        let versions: Vec<(Silence, Timestamp)> = result
            .iter()
            .flat_map(|change| &change.changed)
            .map(|silence| (Silence::clone(silence), self.delivery.retention_end(silence)))
            .collect();
        let record = (!versions.is_empty())
            .then(|| record::delivery(now, &DeliveryRecord::Silences(versions)));
        Handled { record, silence: Some(result), ..Handled::default() }
    }

    pub(super) fn apply_plan(&mut self, now: Timestamp, plan: Arc<Plan>) {
        self.delivery.apply_plan(now, plan, &self.alerts);
        self.backup_on_plan(now);
    }

    /// Returns true if there was a plan.
    pub(super) fn remove_plan(&mut self, now: Timestamp) -> bool {
        let removed = self.delivery.remove_plan();
        self.backup_on_plan(now);
        removed
    }
}
