//! Keeps an event without `endsAt` firing until a pager or the backup has it. An *event* is an
//! alert that is not from a rule engine, so no one resends it.
//!
//! Suppose that a cron job fails at 03:00, and Alertmanager does not deliver the page. The event
//! times out at 03:05, after `resolve_timeout`. Its deadline is 03:07:30, so it would end before
//! the backup is due, and no one would learn of the failure. tocsin therefore keeps it firing until
//! the backup has the page, and then for another 5m.
//!
//! An event that Alertmanager would not have paged for, such as a silenced one, ends at its
//! timeout. `event_page` tells the two apart.
//!
//! The events are reviewed every few seconds, and each review decides what comes due before the
//! next. The journal records those decisions, because they depend on how far the silences have been
//! compared.

use std::time::Duration;

use super::awaited::{EventPage, EventStep, REVIEW_INTERVAL};
use crate::engine::backup::outcome::members::Receipt;
use crate::engine::engine::Engine;
use crate::engine::persist::delivery_record::DeliveryRecord;
use crate::engine::persist::record;
use crate::engine::store::alerts::StoredAlert;
use crate::engine::store::ends::Audience;
use crate::model::{AlertId, Timestamp};

/// How long an event keeps firing at most, from its last push.
const MAX_WAIT: Duration = Duration::from_hours(24);

impl Engine {
    /// The next multiple of [`REVIEW_INTERVAL`], while any event is awaited.
    pub(in crate::engine::backup) fn next_event_review(&self) -> Option<Timestamp> {
        if self.backup.awaited.0.is_empty() {
            return None;
        }
        let second = self.polled_at.max(self.delivery.grace.started_at).unix_seconds();
        let last = second - second.rem_euclid(REVIEW_INTERVAL.as_secs() as i64);
        Some(Timestamp::from_unix(last, 0) + REVIEW_INTERVAL)
    }

    /// Decides about every awaited event, and applies and journals what has changed.
    pub(in crate::engine::backup) fn review_events(&mut self, now: Timestamp) {
        let mut steps = Vec::new();
        for (&id, &page) in &self.backup.awaited.0 {
            let Some(stored) = self.alerts.get_by_id(id) else { continue };
            let step = self.review_event(stored, page, now);
            if step != EventStep::Advance(page) {
                steps.push((id, step));
            }
        }

        if !steps.is_empty() {
            self.apply_event_steps(now, &steps);
            self.review_outcomes(now);
            self.unwritten_records.push(record::delivery(now, &DeliveryRecord::Awaited(steps)));
        }
    }

    /// Decides what happens to one event until the next review.
    fn review_event(&self, stored: &StoredAlert, page: EventPage, now: Timestamp) -> EventStep {
        let next_review = now + REVIEW_INTERVAL;
        let release = EventStep::Release(stored.end(Audience::Routes).min(next_review));

        // There is no backup to wait for, or the event has ended.
        let Some(needs) = &self.delivery.needs else { return release };
        let is_too_old = now >= stored.alert.updated_at + MAX_WAIT;
        if is_too_old || !stored.is_open_ended() || !self.delivery.grace.is_firing(stored, now) {
            return release;
        }

        if needs.needs_backup(stored.id) {
            match self.backup_receipt(now, stored.id) {
                // A resolve right after the page would close the incident before anyone sees it.
                Receipt::Delivered => return EventStep::Release(now + stored.validity()),
                Receipt::Unwanted => return release,
                Receipt::Pending => {}
            }
        }

        let timeout = stored.end(Audience::Sender);
        let page = self.page_by(stored, page, next_review.min(timeout));
        if timeout > next_review {
            return EventStep::Advance(page);
        }
        self.step_at_timeout(stored, page).unwrap_or(release)
    }

    /// For an event that times out before the next review, and so must be held now or never. `None`
    /// lets it end.
    fn step_at_timeout(&self, stored: &StoredAlert, page: EventPage) -> Option<EventStep> {
        if !self.needs_page(stored) {
            return None;
        }

        match page {
            // An earlier review has held it.
            EventPage::Due if stored.outlives_timeout() => Some(EventStep::Advance(page)),
            EventPage::Due if self.is_explained_by_mute(stored) => None,
            EventPage::Due => Some(EventStep::Hold),
            EventPage::Muted { .. } | EventPage::GroupWait { .. } => None,
        }
    }

    /// Applies the decisions of a review, live or from the journal.
    pub(in crate::engine::backup) fn apply_event_steps(
        &mut self,
        now: Timestamp,
        steps: &[(AlertId, EventStep)],
    ) {
        let mut moved = Vec::new();
        for &(id, step) in steps {
            let Some(slot) = self.alerts.slot_of_id(id) else { continue };
            let Some(stored) = self.alerts.at(slot) else { continue };
            let old_end = stored.end(Audience::Routes);
            let (page, ends_at) = match step {
                EventStep::Advance(page) => (Some(page), old_end),
                EventStep::Hold => (Some(EventPage::Due), stored.alert.updated_at + MAX_WAIT),
                EventStep::Release(ends_at) => (None, ends_at),
                EventStep::Discard => {
                    self.ledger.stop_tracking_timeout(slot);
                    (None, old_end)
                }
            };

            match page {
                Some(page) => self.backup.awaited.0.insert(id, page),
                None => self.backup.awaited.0.remove(&id),
            };

            // An event never ends before its own timeout.
            if stored.is_open_ended() && ends_at.max(stored.end(Audience::Sender)) != old_end {
                self.set_event_end(now, slot, ends_at);
                moved.push(slot);
            }
        }
        self.decide(now, moved);
    }
}
