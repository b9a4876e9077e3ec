//! Applies events to the engine and produces their journal records.

use std::sync::Arc;

use super::engine::Engine;
use super::event::{DeliveryEvent, Event, Handled};
use super::mute::silence::{SilenceChange, SilenceError};
use super::persist::delivery_record::DeliveryRecord;
use super::persist::record;
use super::report::Report;
use super::routing::plan::Plan;
use crate::model::{Alert, AlertId, Silence, Timestamp};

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

    /// Fires the timers that are due, then applies an event that happened at `now`.
    pub fn handle(&mut self, now: Timestamp, event: Event) -> Handled {
        self.delivery.firings.resume(self.polled_at);
        let due = match &event {
            Event::Delivery(event) => Self::due_before(now, event),
            _ => Some(now),
        };
        due.into_iter().for_each(|due| self.poll(due));

        // `apply` consumes the event, so these are read first.
        let may_be_resends = matches!(
            event,
            Event::Alerts { .. } | Event::Outcomes { .. } | Event::Attempted { .. }
        );
        let ends_downtime =
            matches!(event, Event::Delivery(DeliveryEvent::Started { .. } | DeliveryEvent::Gap(_)));
        let mut handled = self.apply(now, event);
        self.review_outcomes(now);

        let has_change = handled.accepted.iter().any(|accepted| accepted.change.is_some());
        self.revision += u64::from(has_change || (handled.record.is_some() && !may_be_resends));

        if let Some(record) = handled.record.take() {
            self.recorded_requests = Some(self.delivery.requests());
            self.unwritten_records.push(record);
            self.record_missed(now);
            handled.record = record::joined(std::mem::take(&mut self.unwritten_records));
        }

        if ends_downtime && !self.awaited.0.is_empty() {
            // Before a flush drops the events that have timed out meanwhile.
            self.fire_timers(now);
            self.review_events(now);
        }

        self.debug_assert_invariants();
        handled
    }

    /// The time up to which timers fire before a delivery event. After a startup or a clock step,
    /// `now` says nothing about what was due.
    pub(super) fn due_before(now: Timestamp, event: &DeliveryEvent) -> Option<Timestamp> {
        match event {
            DeliveryEvent::Started { .. } => None,
            DeliveryEvent::ClockSetBack(by) => Some(now + *by),
            DeliveryEvent::Gap(length) => Some(now - *length),
            _ => Some(now),
        }
    }

    fn apply(&mut self, now: Timestamp, event: Event) -> Handled {
        match event {
            Event::Alerts { alerts, path } => self.handle_alerts(now, alerts, path),
            Event::Destinations(active) => {
                let changed = self.set_destinations(now, &active);
                let record = changed.then(|| record::destinations(now, &active));
                Handled { record, ..Handled::default() }
            }
            Event::Outcomes { destination, outcomes, notifies } => {
                let recorded = self.ledger.record_outcomes(&destination, &outcomes, &self.alerts);
                self.ledger.follow_outcomes(now, &destination, &recorded, &self.alerts);
                self.acceptances.record_firings(
                    now,
                    &destination,
                    &recorded,
                    &self.alerts,
                    &self.ledger,
                );
                let accepted = if notifies { self.accepted_pushes(&outcomes) } else { Vec::new() };
                if !accepted.is_empty() {
                    self.last_accepted_at = Some(now);
                }
                self.track_accepted(now, &destination, &accepted);
                self.note_accepted(now, &recorded);
                self.report_forwarded(now, &destination, &recorded);
                self.revision += u64::from(!recorded.is_empty());
                let record = record::outcomes(now, &destination, &recorded, &accepted);
                Handled { record, ..Handled::default() }
            }
            Event::Attempted { destination, accepted } => {
                if accepted {
                    self.last_accepted_at = Some(now);
                }
                if self.acceptances.record_request(now, &destination, accepted) {
                    self.review_all_outcomes();
                }
                let changed = self.note_attempt(now, &destination, accepted);
                let record = changed.then(|| record::attempted(now, &destination, accepted));
                Handled { record, ..Handled::default() }
            }
            Event::Restarted { destination, started_at } => {
                self.ledger.hold_stale_resolves(now, &destination, started_at, &self.alerts);
                Handled::default()
            }
            Event::Unreachable(destination) => {
                let changed = self.note_unreachable(now, &destination);
                let record = changed.then(|| record::unreachable(now, &destination));
                Handled { record, ..Handled::default() }
            }
            Event::Outage { url, error, at } => {
                self.delivery.outbox.reports.note(now, || Report::Outage { url, error, at });
                Handled::default()
            }
            Event::Rejected { destination, id, reason } => {
                let is_known = self.reject(now, &destination, id, &reason);
                let record = is_known.then(|| record::rejected(now, &destination, id, &reason));
                Handled { record, ..Handled::default() }
            }
            Event::SwitchRequired(names) => {
                self.rule_engines.require_switch(names);
                Handled::default()
            }
            Event::PolledSender { name } => {
                self.rule_engines.set_polled(name);
                Handled::default()
            }
            Event::PlanApplied(plan) => {
                let applied = DeliveryRecord::Plan(plan.encode());
                self.apply_plan(now, plan);
                Handled { record: Some(record::delivery(now, &applied)), ..Handled::default() }
            }
            Event::PlanRemoved => {
                let removed = self.remove_plan(now);
                let record =
                    removed.then(|| record::delivery(now, &DeliveryRecord::Plan(Vec::new())));
                Handled { record, ..Handled::default() }
            }
            Event::SilenceSet { silence, new_id } => {
                let result = self.delivery.set_silence(*silence, new_id, now);
                self.silence_handled(now, result)
            }
            Event::SilenceExpired(id) => {
                let result = self.delivery.expire_silence(&id, now);
                self.silence_handled(now, result)
            }
            Event::Delivery(DeliveryEvent::DirectPath(path)) if *path == self.delivery.direct => {
                Handled::default()
            }
            Event::Delivery(event) => {
                self.apply_to_store(now, &event);
                let entry = self.delivery.handle_recorded(now, event);
                let record = entry.map(|entry| record::delivery(now, &entry));
                Handled { record, ..Handled::default() }
            }
        }
    }

    /// Applies a delivery event to the store, the ledger and the rule engine watchdog.
    pub(super) fn apply_to_store(&mut self, now: Timestamp, event: &DeliveryEvent) {
        let reports = &mut self.delivery.outbox.reports;
        match *event {
            DeliveryEvent::Started { stopped_at, .. } => {
                reports.note(now, || Report::Started);
                if !stopped_at.is_zero() && stopped_at < now {
                    reports.note(now, || Report::Downtime(stopped_at));
                }
            }
            DeliveryEvent::Gap(length) => reports.note(now, || Report::Downtime(now - length)),
            _ => {}
        }

        let stop = match *event {
            DeliveryEvent::Started { stopped_at, .. } => Some(stopped_at),
            DeliveryEvent::Gap(length) => Some(now - length),
            _ => None,
        };
        if let DeliveryEvent::Started { stopped_at, .. } = *event {
            self.reset_outcome_counts();
            if self.old_rules().allow_keeping_repeated_events() {
                self.ledger.adopt_events(&self.alerts, stopped_at);
            }
        }
        if let Some(stop) = stop {
            let alerts = self.alerts.iter().map(|stored| &*stored.alert);
            self.delivery.grace.exclude_timed_out(alerts, stop);
        }

        match event {
            DeliveryEvent::Started { .. } | DeliveryEvent::Gap(_) => {
                self.ledger.forget_resends();
                self.excuse_resends(Timestamp::MAX);
                self.rule_engines.forget();
            }
            DeliveryEvent::DirectPath(path) => self.track_direct_path(now, path),
            DeliveryEvent::HasOutcomes(is_on) => self.set_has_outcomes(now, *is_on),
            DeliveryEvent::Facts(changes) => self.track_facts(now, changes),
            DeliveryEvent::Overdue(changes) => self.track_overdue(now, changes),
            DeliveryEvent::Evidence(changes) => self.track_evidence(now, changes),
            DeliveryEvent::FailingPagers(failing) => {
                if let Some(fallback) = &mut self.delivery.fallback {
                    fallback.evidence.failing.clone_from(failing);
                }
            }
            DeliveryEvent::TimeoutsConfirmed(ids) => {
                if let Some(fallback) = &mut self.delivery.fallback {
                    fallback.timeouts.confirm(now, ids, &self.alerts);
                }
            }
            DeliveryEvent::ClockSetBack(by) => {
                self.rule_engines.forget();
                self.alerts.set_back(now, *by);
                self.ledger.set_clock_back(*by);
                self.awaited.set_clock_back(*by);
                self.missed.set_clock_back(*by);
                // Otherwise the next startup would see a later time in the journal and assume
                // another step back.
                self.swept_at = self.swept_at.min(now);
                self.polled_at = now;
            }
            _ => {}
        }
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
        let mut alerts: Vec<(AlertId, Arc<Alert>)> =
            self.alerts.iter().map(|stored| (stored.id, Arc::clone(&stored.alert))).collect();
        alerts.sort_unstable_by_key(|(id, _)| *id);
        self.delivery.apply_plan(now, Arc::clone(&plan), &alerts);
        for stored in self.alerts.iter().filter(|stored| stored.outlives_timeout()) {
            self.delivery.inhibitor.update(&plan, stored.id, &stored.as_pushed());
        }
        self.configure_fallback(now);
    }

    /// Returns true if there was a plan.
    pub(super) fn remove_plan(&mut self, now: Timestamp) -> bool {
        let removed = self.delivery.remove_plan();
        self.configure_fallback(now);
        removed
    }
}
