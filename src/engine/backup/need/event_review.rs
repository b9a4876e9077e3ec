//! Keeps an event without `endsAt` firing until a pager or the backup has it. An *event* is an
//! alert that is not from a rule engine, so no one resends it.
//!
//! Suppose that a cron job fails at 03:00, and Alertmanager does not deliver the page. The event
//! times out at 03:05, after `resolve_timeout`. Its deadline is 03:07:30, so it would end before
//! the backup is due, and no one would learn of the failure. tocsin therefore keeps it firing until
//! the backup has the page, and then for another 5m.
//!
//! An event that Alertmanager would not have paged for, such as a silenced one, ends at its
//! timeout.
//!
//! The events are reviewed every few seconds, and each review decides what comes due before the
//! next. The journal records those decisions, because they depend on how far the silences have been
//! compared.

use std::time::Duration;

use super::awaited::{EventPage, EventStep};
use super::stored_evidence::LastSeen;
use crate::engine::backup::outcome::backup::Receipt;
use crate::engine::backup::pagers::timers::RouteTimers;
use crate::engine::engine::Engine;
use crate::engine::persist::delivery_record::DeliveryRecord;
use crate::engine::persist::record;
use crate::engine::store::alerts::{AlertSlot, StoredAlert};
use crate::model::{AlertId, PageEvidence, PageRoute, PageStage, PagerFacts, Timestamp};

const REVIEW_INTERVAL: Duration = Duration::from_secs(5);
/// How long an event keeps firing at most, from its last push.
const MAX_WAIT: Duration = Duration::from_hours(24);

impl Engine {
    /// Returns true if the event's page is due, and nothing shows that it has arrived.
    pub(in crate::engine::backup) fn is_awaited(&self, stored: &StoredAlert) -> bool {
        self.backup.awaited.0.get(&stored.id) == Some(&EventPage::Due) && self.needs_page(stored)
    }

    /// The next multiple of [`REVIEW_INTERVAL`], while any event is awaited.
    pub(in crate::engine::backup) fn next_event_review(&self) -> Option<Timestamp> {
        if self.backup.awaited.0.is_empty() {
            return None;
        }
        let second = self.polled_at.max(self.delivery.grace.started_at).unix_seconds();
        let last = second - second.rem_euclid(REVIEW_INTERVAL.as_secs() as i64);
        Some(Timestamp::from_unix(last, 0) + REVIEW_INTERVAL)
    }

    pub(in crate::engine::backup) fn review_events(&mut self, now: Timestamp) {
        let mut steps = Vec::new();
        for (id, page) in self.backup.awaited.0.clone() {
            let Some(stored) = self.alerts.get_by_id(id).cloned() else { continue };
            let step = self.review_event(&stored, page, now);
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

    fn review_event(&mut self, stored: &StoredAlert, page: EventPage, now: Timestamp) -> EventStep {
        let (timeout, next_review) = (stored.valid_until(), now + REVIEW_INTERVAL);
        let release = EventStep::Release(stored.alert.ends_at.min(next_review));
        let Some(needs) = &self.delivery.needs else { return release };
        let is_too_old = now >= stored.alert.updated_at + MAX_WAIT;
        if is_too_old
            || !stored.is_open_ended()
            || !self.delivery.grace.is_firing(&stored.alert, now)
        {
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

        let page = self.page_by(stored, page, next_review.min(timeout));
        if timeout > next_review {
            return EventStep::Advance(page);
        }

        // The event times out before the next review, so it must be held now or never.
        if !self.needs_page(stored) {
            return release;
        }
        match page {
            EventPage::Due if stored.outlives_timeout() => EventStep::Advance(page),
            EventPage::Due if self.is_explained_by_mute(stored) => release,
            EventPage::Due => EventStep::Hold,
            EventPage::Muted { .. } if self.is_muted_at(stored, timeout) => EventStep::Discard,
            EventPage::Muted { .. } | EventPage::GroupWait { .. } => release,
        }
    }

    /// Advances `page` through the flushes that Alertmanager would have had `until` this time, if
    /// the event had a group of its own.
    fn page_by(
        &mut self,
        stored: &StoredAlert,
        mut page: EventPage,
        until: Timestamp,
    ) -> EventPage {
        loop {
            let flush_at = match page {
                EventPage::Due => return page,
                EventPage::GroupWait { since } => since + self.timers_of(stored).group_wait,
                EventPage::Muted { at } => {
                    at + self.timers_of(stored).group_interval.max(REVIEW_INTERVAL)
                }
            };
            if flush_at >= until {
                return page;
            }
            page = if self.is_muted_at(stored, flush_at) {
                EventPage::Muted { at: flush_at }
            } else {
                EventPage::Due
            };
        }
    }

    /// The timers of the event's fastest pager. While that is unknown, the backup's timers stand
    /// in.
    fn timers_of(&self, stored: &StoredAlert) -> RouteTimers {
        let pagers = self.backup.facts(stored.id).into_iter().flat_map(|facts| &facts.pagers);
        if let Some(at) = pagers.min_by_key(|at| at.group_wait) {
            return RouteTimers { group_wait: at.group_wait, group_interval: at.group_interval };
        }
        let plan = self.delivery.plan.as_ref();
        plan.and_then(|plan| RouteTimers::own(plan, &stored.alert.labels)).unwrap_or_default()
    }

    /// Judges by tocsin's copies of the Alertmanagers' silences and configurations.
    fn is_muted_at(&mut self, stored: &StoredAlert, at: Timestamp) -> bool {
        let (labels, silences, grace) =
            (&stored.alert.labels, &self.delivery.silences, self.delivery.grace);
        // At startup, nothing has been compared yet, and a silence may have ended during the downtime.
        let is_silenced = if self.polled_at <= grace.started_at {
            !silences.muting(labels, at).is_empty()
        } else {
            silences.known_mute(stored.id, at).is_some()
        };
        is_silenced
            || self
                .backup
                .copied_rules
                .as_mut()
                .is_some_and(|it| it.mute(labels, &self.alerts, grace, at).is_some())
    }

    /// Returns true if the event is muted at its timeout, and nothing has failed. It has then joined a
    /// group whose next flush came after the mute began, or tocsin cannot see its inhibitor.
    fn is_explained_by_mute(&mut self, stored: &StoredAlert) -> bool {
        let (Some(facts), Some(needs)) = (self.backup.facts(stored.id), &self.delivery.needs)
        else {
            return false;
        };
        let has_failed = facts.pagers.iter().any(|at| at.obstacle.is_some())
            || self.backup.acceptances.are_all_failing(&self.ledger);
        let is_listed_as_muted = needs.evidence.last_seen(stored.id) == Some(LastSeen::Muted);
        !has_failed && (is_listed_as_muted || self.is_muted_at(stored, stored.valid_until()))
    }

    /// Returns true if the event should page, and its outcome is neither Paged nor Probably paged.
    fn needs_page(&self, stored: &StoredAlert) -> bool {
        let Some(facts) = self.backup.facts(stored.id) else { return self.may_be_unsent(stored) };
        match facts.route {
            PageRoute::Pending | PageRoute::Unknown => self.may_be_unsent(stored),
            PageRoute::NoOne(_)
            | PageRoute::NoPager(_)
            | PageRoute::Dropped
            | PageRoute::Exempt => false,
            PageRoute::Pagers | PageRoute::Misrouted(_) => {
                let has_it = |at: &PagerFacts| {
                    matches!(at.evidence, PageEvidence::Logged | PageEvidence::Success)
                };
                let is_excused =
                    |at: &PagerFacts| matches!(at.stage, PageStage::Muted(_) | PageStage::Rerouted);
                !facts.pagers.iter().any(has_it)
                    || facts.pagers.iter().any(|at| !has_it(at) && !is_excused(at))
            }
        }
    }

    /// For an event whose pagers are unknown: returns true unless an Alertmanager has had it for
    /// its whole timeout.
    fn may_be_unsent(&self, stored: &StoredAlert) -> bool {
        let needs_backup =
            self.delivery.needs.as_ref().is_some_and(|it| it.needs_backup(stored.id));
        needs_backup
            || self.alerts.slot_of_id(stored.id).is_some_and(|slot| self.ledger.keeps(slot))
    }

    pub(in crate::engine::backup) fn apply_event_steps(
        &mut self,
        now: Timestamp,
        steps: &[(AlertId, EventStep)],
    ) {
        let mut moved = Vec::new();
        for &(id, step) in steps {
            let Some(slot) = self.alerts.slot_of_id(id) else { continue };
            let Some(stored) = self.alerts.at(slot) else { continue };
            let old_end = stored.alert.ends_at;
            let (page, ends_at) = match step {
                EventStep::Advance(page) => (Some(page), old_end),
                EventStep::Hold => (Some(EventPage::Due), stored.alert.updated_at + MAX_WAIT),
                EventStep::Release(ends_at) => (None, ends_at),
                EventStep::Discard => {
                    self.ledger.stop_keeping(slot);
                    (None, old_end)
                }
            };

            match page {
                Some(page) => self.backup.awaited.0.insert(id, page),
                None => self.backup.awaited.0.remove(&id),
            };
            if stored.is_open_ended() && ends_at.max(stored.valid_until()) != old_end {
                self.move_end(now, slot, ends_at);
                moved.push(slot);
            }
        }
        self.decide(now, moved);
    }

    /// Changes the event's end in the store and in its groups. As an inhibition source, it keeps
    /// the end with which it was pushed.
    fn move_end(&mut self, now: Timestamp, slot: AlertSlot, ends_at: Timestamp) {
        self.revision += 1;
        self.alerts.set_end(slot, ends_at);

        let (Some(stored), Some(plan)) = (self.alerts.at(slot), self.delivery.plan.clone()) else {
            return;
        };
        self.delivery.put(now, slot, stored.id, &stored.alert, None);
        self.delivery.inhibitor.update(&plan, stored.id, &stored.as_pushed());
    }
}
