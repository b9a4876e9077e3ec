//! The calls that `src/forward/` makes to the engine: which alerts are due for an Alertmanager, which states a
//! request carries, and how that request has ended.
//!
//! The forwarder queues only alert IDs. It gets them from pushes and from [`Engine::backlog`], and asks
//! [`Engine::batch`] for their latest states just before each request. So an old state never follows a newer one.
//!
//! A *destination* is one Alertmanager. A *refill* resends the firing alerts to one that has
//! restarted. An *event* is an alert that no rule engine resends, such as a cron job's. The
//! *backup* is the receiver that tocsin pages when Alertmanager does not.

use std::sync::Arc;

use super::ledger::RecordedOutcome;
use super::ledger::lost_events::Loss;
use super::ledger::recipient::Recipient;
use super::ledger::unnoticed::Unnoticed;
use crate::engine::engine::Engine;
use crate::engine::persist::record;
use crate::engine::report::Report;
use crate::engine::store::ends::Audience;
use crate::model::{
    Accepted, AlertId, Contact, Destination, DueStates, Fetch, LabelSet, PendingAlerts, Refill,
    RejectedAlert, Timestamp,
};

impl Engine {
    /// The most urgent alerts that are due for an Alertmanager.
    pub fn backlog(&mut self, now: Timestamp, to: &Contact, mut fetch: Fetch) -> PendingAlerts {
        self.ledger.repeat(&to.destination, &fetch.settled, &self.alerts);
        if self.ledger.take_relisted(&to.destination) && !fetch.refill.resends() {
            fetch.refill = Refill::Interrupted;
        }

        match fetch.refill {
            Refill::Nothing => {}
            Refill::Missed => self.ledger.await_missed(now, to, &self.alerts),
            refill => self.refill(now, to, refill),
        }

        self.review_late(now, to);

        let to = Recipient::new(to, &self.delivery.direct);
        self.ledger.backlog(
            now,
            to,
            &fetch,
            (self.delivery.grace, &self.delivery.timeouts),
            &self.alerts,
        )
    }

    /// Decides what a restarted Alertmanager gets from tocsin. The pushes that tocsin skips are
    /// excused, or the backup would page for them.
    fn refill(&mut self, now: Timestamp, to: &Contact, refill: Refill) {
        let destination = &to.destination;
        // A replay fires the timers before it applies a record.
        self.poll(now);
        if refill.is_restart() && self.ledger.lose_changes(now, destination) {
            self.revision += 1;
            self.unwritten_records.push(record::restarted(now, destination));
        }
        let to = Recipient::new(to, &self.delivery.direct);
        let (excused, recorded) = self.ledger.skip_direct_resends(to, &self.alerts);
        self.ledger.refill(now, to, refill, self.delivery.grace, &self.alerts);
        self.backup_on_skipped_resends(now, destination, &excused);
        self.report_forwarded(now, destination, &recorded);
        self.revision += u64::from(!recorded.is_empty());
        self.unwritten_records.extend(record::outcomes(now, destination, &recorded, &excused));
    }

    /// Returns the firings since the previous call that ended before any Alertmanager accepted
    /// them.
    pub(crate) fn take_unnoticed(&mut self) -> Option<Unnoticed> {
        self.ledger.unnoticed.take()
    }

    /// Makes rejected alerts due again, if they are still worth sending, and returns their ids.
    pub fn retry_rejected(&mut self, now: Timestamp, wanted: &[LabelSet]) -> Vec<AlertId> {
        self.ledger.retry(now, wanted, &self.alerts)
    }

    /// The latest states of those of `ids` that an Alertmanager is to be sent now.
    #[must_use]
    pub fn batch(&self, now: Timestamp, to: &Contact, ids: &[AlertId]) -> DueStates {
        self.ledger.batch(now, to, ids, &self.alerts)
    }

    /// The removed Alertmanagers that still have events, each with the states that are due.
    #[must_use]
    pub fn last_states(&self, now: Timestamp) -> Vec<(Destination, Vec<Accepted>)> {
        self.ledger.last_states(now, &self.alerts)
    }

    /// A request to an Alertmanager has ended. Returns true if that changed any durable state.
    pub(in crate::engine) fn note_attempt(
        &mut self,
        now: Timestamp,
        to: &Destination,
        accepted: bool,
    ) -> bool {
        self.ledger.note_attempt(now, to, accepted);
        let has_finished = accepted && self.ledger.finish_timed_out(now, to);
        self.backup_on_attempt(now, to, accepted) || has_finished
    }

    /// Returns true if [`Input::Unreachable`](crate::engine::Input::Unreachable) would change anything.
    #[must_use]
    pub fn is_losing_events(&self, now: Timestamp, failing: &Destination) -> bool {
        !self.ledger.timing_out(now, failing, &self.alerts).is_empty()
    }

    /// A failing Alertmanager may have been stalled since it accepted the events that time out there.
    /// Returns true if there are any.
    pub(in crate::engine) fn note_unreachable(
        &mut self,
        now: Timestamp,
        failing: &Destination,
    ) -> bool {
        let slots = self.ledger.timing_out(now, failing, &self.alerts);
        self.ledger.mark_events_unsent(failing, &slots);
        !slots.is_empty()
    }

    /// Returns true if the set of Alertmanagers changed.
    pub(in crate::engine) fn set_destinations(
        &mut self,
        now: Timestamp,
        active: &[Destination],
    ) -> bool {
        let changed = self.ledger.set_destinations(now, active, &self.alerts);
        if changed {
            self.backup_on_discovery(now, active);
        }
        changed
    }

    /// Records why an Alertmanager rejected an alert. Returns false if the alert is unknown.
    pub(in crate::engine) fn reject(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        id: AlertId,
        reason: &str,
    ) -> bool {
        let Some(slot) = self.alerts.slot_of_id(id) else { return false };
        let Some(stored) = self.alerts.at(slot) else { return false };

        self.delivery.outbox.reports.note(now, || Report::Rejected {
            url: Arc::clone(&destination.url),
            alert: Arc::clone(&stored.alert),
            reason: Arc::from(reason),
        });

        let rejected = RejectedAlert {
            destination: destination.clone(),
            labels: stored.alert.labels.clone(),
            reason: Arc::from(reason),
            at: now,
            times: 1,
        };
        self.ledger.reject(rejected, slot);

        // A repeated push gets no outcome, so only its rejection shows the loss.
        if stored.fires(Audience::Routes, now) {
            self.ledger.note_if_lost(now, destination.set, slot, stored, Loss::Rejected);
        }
        true
    }

    pub(in crate::engine) fn report_forwarded(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        recorded: &[RecordedOutcome],
    ) {
        if recorded.is_empty() {
            return;
        }
        let alerts = &self.alerts;
        self.delivery.outbox.reports.note(now, || Report::Forwarded {
            to: destination.clone(),
            outcomes: recorded
                .iter()
                .filter_map(|recorded| {
                    let stored = alerts.get_by_id(recorded.id)?;
                    Some((Arc::clone(&stored.alert), recorded.change, recorded.outcome))
                })
                .collect(),
        });
    }
}
