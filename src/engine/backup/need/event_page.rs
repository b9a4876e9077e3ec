//! Whether an event's page is due, and whether it has arrived. An *event* is an alert that is not
//! from a rule engine, such as a cron job's.
//!
//! `event_review` keeps an event firing until its page has arrived. That would be wrong for one
//! that a working Alertmanager would never have sent. Suppose that an event arrives at 03:00 under
//! a silence, and times out at 03:05. Keeping it would page when the silence ends.
//!
//! Alertmanager may be down, so tocsin plays its flushes through, with copies of its timers and
//! mutes. The page is *due* once a flush would have found the event unmuted.
//!
//! A *pager* is an integration that wakes a person, and the *backup* is the receiver that tocsin
//! pages when Alertmanager does not. A firing's *facts* are what is recorded of its routes and
//! deliveries.

use super::awaited::{EventPage, REVIEW_INTERVAL};
use super::stored_evidence::LastSeen;
use crate::engine::backup::pagers::timers::RouteTimers;
use crate::engine::engine::Engine;
use crate::engine::store::alerts::StoredAlert;
use crate::engine::store::ends::Audience;
use crate::model::{PageEvidence, PageRoute, PageStage, PagerFacts, Timestamp};

impl Engine {
    /// Returns true if the event's page is due, and nothing shows that it has arrived.
    pub(in crate::engine::backup) fn is_awaited(&self, stored: &StoredAlert) -> bool {
        self.backup.awaited.0.get(&stored.id) == Some(&EventPage::Due) && self.needs_page(stored)
    }

    /// Returns true if the event should page, and its outcome is neither Paged nor Probably paged.
    pub(super) fn needs_page(&self, stored: &StoredAlert) -> bool {
        let Some(facts) = self.backup.facts(stored.id) else { return self.may_be_unsent(stored) };
        match facts.route {
            PageRoute::Pending | PageRoute::Unknown => self.may_be_unsent(stored),
            PageRoute::NoOne(_)
            | PageRoute::NoPager(_)
            | PageRoute::Dropped
            | PageRoute::Exempt => false,
            PageRoute::Pagers | PageRoute::Misrouted(_) => !is_paged(&facts.pagers),
        }
    }

    /// For an event whose pagers are unknown: returns true unless an Alertmanager has had it for
    /// its whole timeout.
    fn may_be_unsent(&self, stored: &StoredAlert) -> bool {
        let needs_backup =
            self.delivery.needs.as_ref().is_some_and(|it| it.needs_backup(stored.id));

        // Forwarding's ledger tracks an event until an Alertmanager has had it for its whole
        // timeout.
        needs_backup
            || self
                .alerts
                .slot_of_id(stored.id)
                .is_some_and(|slot| self.ledger.tracks_timeout(slot))
    }

    /// Advances `page` through the flushes that Alertmanager would have had `until` this time, if
    /// the event had a group of its own.
    pub(super) fn page_by(
        &self,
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
        if let Some(&PagerFacts { group_wait, group_interval, .. }) =
            pagers.min_by_key(|page| page.group_wait)
        {
            return RouteTimers { group_wait, group_interval };
        }
        let plan = self.delivery.plan.as_ref();
        plan.and_then(|plan| RouteTimers::own(plan, &stored.alert.labels)).unwrap_or_default()
    }

    /// Returns true if tocsin's copies of the Alertmanagers' silences and configurations mute it.
    pub(super) fn is_muted_at(&self, stored: &StoredAlert, at: Timestamp) -> bool {
        let labels = &stored.alert.labels;
        let (silences, grace) = (&self.delivery.silences, self.delivery.grace);

        // The cached matches are empty at startup, and lack a silence that ended during the downtime.
        let is_silenced = if self.polled_at <= grace.started_at {
            !silences.muting(labels, at).is_empty()
        } else {
            silences.known_mute(stored.id, labels, at).is_some()
        };

        let copied_rules = self.backup.copied_rules.as_ref();
        is_silenced
            || copied_rules
                .is_some_and(|rules| rules.mute(labels, &self.alerts, grace, at).is_some())
    }

    /// Returns true if the event is muted at its timeout, and nothing has failed. It has then joined a
    /// group whose next flush came after the mute began, or tocsin cannot see its inhibitor.
    pub(super) fn is_explained_by_mute(&self, stored: &StoredAlert) -> bool {
        let (Some(facts), Some(needs)) = (self.backup.facts(stored.id), &self.delivery.needs)
        else {
            return false;
        };
        let has_failed = facts.pagers.iter().any(|page| page.obstacle.is_some())
            || self.backup.acceptances.are_all_failing(&self.ledger);
        let is_listed_as_muted = needs.evidence.last_seen(stored.id) == Some(LastSeen::Muted);
        !has_failed
            && (is_listed_as_muted || self.is_muted_at(stored, stored.end(Audience::Sender)))
    }
}

/// Returns true if some pager has the page, and each other one has it too or should not get it.
fn is_paged(pages: &[PagerFacts]) -> bool {
    let has_arrived =
        |page: &PagerFacts| matches!(page.evidence, PageEvidence::Logged | PageEvidence::Success);
    let is_unwanted =
        |page: &PagerFacts| matches!(page.stage, PageStage::Muted(_) | PageStage::Rerouted);
    pages.iter().any(has_arrived) && pages.iter().all(|page| has_arrived(page) || is_unwanted(page))
}
