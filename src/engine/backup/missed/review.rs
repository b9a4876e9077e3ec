//! Raises each receiver's next `PagesMissed`, and resolves it once a person has had time to see it.
//!
//! No rule engine sends or resolves this alert, so tocsin must do both. If it resolved right after
//! its delivery, the incident would close before anyone woke up. An alert that is delivered at
//! 10:00 therefore fires until about 11:00. One that cannot be delivered is retried for 24h, and
//! later misses wait behind it.
//!
//! In between, it is an ordinary alert for the backup, which the pipeline delivers and retries.
//!
//! `PagesMissed` is tocsin's alert about firings that ended without their page. `queue` collects
//! those for each receiver, in *batches*.

use std::sync::Arc;
use std::time::Duration;

use super::queue::{Queue, State};
use crate::engine::backup::outcome::members::Receipt;
use crate::engine::engine::Engine;
use crate::engine::persist::alerts_record::AlertsRecord;
use crate::engine::persist::delivery_record::DeliveryRecord;
use crate::engine::persist::record;
use crate::engine::store::alerts::Capacity;
use crate::engine::store::ends::Audience;
use crate::model::{Alert, AlertId, LabelSet, Timestamp};

const MAX_RETRY_TIME: Duration = Duration::from_hours(24);
/// Longer than the retries and the hour after a delivery, so that tocsin resolves the alert before
/// it times out.
const VALIDITY: Duration = Duration::from_hours(26);
const RECEIPT_CHECK_INTERVAL: Duration = Duration::from_secs(5);

impl Engine {
    /// When a `PagesMissed` must next be raised, checked for its delivery, or resolved.
    pub(in crate::engine::backup) fn next_missed_review(&self) -> Option<Timestamp> {
        let due = self.backup.missed.queues.values().flat_map(|queue| {
            let latest = match queue.state {
                State::Idle => queue.has_batch_due().then_some(self.polled_at),
                State::Undelivered(_) => Some(self.polled_at + RECEIPT_CHECK_INTERVAL),
                State::Delivered(_) => Some(queue.next_at),
            };
            queue.open.iter().map(|(resolves_at, _)| *resolves_at).chain(latest)
        });
        Some(due.min()?.max(self.delivery.grace.started_at))
    }

    /// Advances each receiver's queue. The timers must have fired up to `now`, as they have in a
    /// replay of its records.
    pub(in crate::engine::backup) fn review_missed(&mut self, now: Timestamp) {
        if self.backup.missed.queues.is_empty() && !self.backup.missed.is_unrecorded {
            return;
        }

        self.forget_told();
        for (receiver, mut queue) in std::mem::take(&mut self.backup.missed.queues) {
            let before = (queue.state, queue.open.len());
            self.follow_alert(&mut queue, now);
            for (_, id) in queue.open.extract_if(.., |(resolves_at, _)| *resolves_at <= now) {
                self.resolve_own(id, now);
            }
            self.backup.missed.is_unrecorded |= (queue.state, queue.open.len()) != before;

            if queue.has_batch_due() {
                self.raise_next(&receiver, &mut queue, now);
                self.backup.missed.is_unrecorded = true;
            }
            if queue.state != State::Idle || !queue.open.is_empty() {
                self.backup.missed.queues.insert(receiver, queue);
            }
        }

        if self.backup.missed.is_unrecorded {
            self.fire_timers(now);
            self.record_missed(now);
        }
    }

    /// Journals the queues and the closed misses, if either has changed.
    pub(in crate::engine::backup) fn record_missed(&mut self, now: Timestamp) {
        if std::mem::take(&mut self.backup.missed.is_unrecorded) {
            let queues = DeliveryRecord::Missed(self.backup.missed.queues.clone());
            let closed = DeliveryRecord::Untold(self.backup.missed.untold.closed.clone());
            self.unwritten_records.extend([queues, closed].map(|it| record::delivery(now, &it)));
        }
    }

    /// Advances the queue's state if its latest alert was delivered, is given up, or may be
    /// followed by the next.
    fn follow_alert(&mut self, queue: &mut Queue, now: Timestamp) {
        match queue.state {
            State::Delivered(id) if queue.next_at <= now => queue.make_way(id),
            State::Undelivered(id) if self.has_reached_backup(id) => queue.set_delivered(id, now),
            State::Undelivered(id) if !self.is_worth_retrying(id, now) => {
                queue.state = State::Idle;
                self.resolve_own(id, now);
            }
            _ => {}
        }
    }

    fn resolve_own(&mut self, id: AlertId, now: Timestamp) {
        if let Some(stored) = self.alerts.get_by_id(id).filter(|it| it.fires(Audience::Routes, now))
        {
            let resolved = Alert { ends_at: now, updated_at: now, ..Alert::clone(&stored.alert) };
            self.store_own(resolved);
        }
    }

    /// A silenced alert is dropped, or it would page for an old miss when the silence ends.
    fn is_worth_retrying(&self, id: AlertId, now: Timestamp) -> bool {
        let Some(stored) = self.alerts.get_by_id(id) else { return false };
        stored.fires(Audience::Routes, now)
            && now < stored.alert.updated_at + MAX_RETRY_TIME
            && self.delivery.silences.known_mute(id, &stored.alert.labels, now).is_none()
            && !matches!(self.backup_receipt(now, id), Receipt::Unwanted)
            && self.is_turned_on(&stored.alert.labels)
    }

    /// Raises an alert for the receiver's next batch. A batch that no route takes any more is
    /// dropped.
    fn raise_next(&mut self, receiver: &str, queue: &mut Queue, now: Timestamp) {
        while let Some(batch) = queue.take_batch(now) {
            let labels = batch.labels(receiver);
            if !self.is_turned_on(&labels) {
                self.note_batch(receiver, queue, None);
                continue;
            }

            let alert = Alert {
                labels,
                annotations: batch.annotations(),
                starts_at: now,
                ends_at: now + VALIDITY,
                updated_at: now,
                generator_url: Arc::default(),
                timeout: false,
            };
            if let Some(id) = self.store_own(alert) {
                self.note_batch(receiver, queue, Some(id));
                queue.state = State::Undelivered(id);
                return;
            }
        }
    }

    /// Returns true if the routes lead this `PagesMissed` to an integration.
    fn is_turned_on(&self, labels: &LabelSet) -> bool {
        let Some(plan) = &self.delivery.plan else { return false };
        let mut routes = plan.routes.matching(labels).into_iter();
        plan.reports_missed_pages()
            && routes.any(|route| plan.integrations_of(route).next().is_some())
    }

    /// Stores and journals an alert as if it had been pushed. The limits for pushed alerts do not
    /// apply, because a storm is when pages are missed.
    fn store_own(&mut self, alert: Alert) -> Option<AlertId> {
        let now = alert.updated_at;
        // A replay fires the timers before each record.
        self.fire_timers(now);
        let hashed = self.alerts.hashed(alert);
        let (accepted, previous) = self.accept(hashed, None, None, Capacity::UNLIMITED)?;
        self.revision += 1;

        let mut record = AlertsRecord::new(now, None);
        record.push(accepted.id, &accepted.alert, previous.as_deref());
        self.unwritten_records.extend(record.finish(&mut self.compressor));
        Some(accepted.id)
    }
}
