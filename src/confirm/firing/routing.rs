//! Creates a firing's expected deliveries from Alertmanager's routes, and keeps their progress
//! across a reload of Alertmanager or a restart of tocsin.
//!
//! Suppose that an alert is overdue at 10:08, and the backup is paged. If a restart or a reload at
//! 10:10 began with fresh deliveries, the alert would cease to be overdue although nothing was
//! delivered. So new deliveries start from what the engine has stored, or from those that they
//! replace.

use std::sync::Arc;

use super::ForwardedFiring;
use crate::confirm::delivery::ExpectedDelivery;
use crate::confirm::expectation::{Expectation, Expectations, expected};
use crate::confirm::log_evidence::{LogMention, MentionKind};
use crate::confirm::pagers::{PagerRouting, Role};
use crate::confirm::round::Round;
use crate::engine::Plan;
use crate::engine::backup::acceptances::Acceptance;
use crate::engine::backup::counted_results::CountedResults;
use crate::engine::backup::need::stored_evidence::{AtPager, LastSeen};

impl ForwardedFiring {
    /// Routes the alert. If its integrations or timers have changed, every deadline starts over.
    pub(in crate::confirm) fn route(
        &mut self,
        plans: &[Arc<Plan>],
        pagers: PagerRouting<'_>,
        shared: &mut Expectations,
        round: &Round<'_>,
    ) {
        let is_misrouted = pagers.is_misrouted(plans, &self.labels, &self.forwarded.alert.labels);
        let expected = expected(plans, &self.labels, is_misrouted, shared, round.began_at);
        self.is_routed = true;
        if self.deliveries.iter().map(|delivery| &delivery.expected).eq(&expected) {
            return;
        }

        if self.deliveries.is_empty() {
            self.track_first_routes(expected, round);
            self.recall_page(pagers, round);
        } else {
            self.track_changed_routes(expected, round);
        }
    }

    /// Creates the deliveries, and restores what the engine has stored about each.
    fn track_first_routes(&mut self, expected: Vec<Arc<Expectation>>, round: &Round<'_>) {
        let forwarded = &self.forwarded;
        let since = forwarded.waiting_since(round.own_startup);
        let stored_for = |expected: &Expectation| {
            forwarded.at_pagers.iter().find(|stored| expected.integration() == Some(&stored.pager))
        };

        // If the engine has not stored at which pager the alert is overdue, it is so at every
        // subject. Otherwise a restart would withdraw the backup's page.
        let is_overdue_at =
            |expected: &Expectation| stored_for(expected).is_some_and(|stored| stored.is_overdue);
        let is_pager_known = expected.iter().any(|expected| is_overdue_at(expected));

        let mut deliveries = Vec::with_capacity(expected.len());
        for expected in expected {
            let stored = stored_for(&expected);
            let is_overdue = forwarded.is_overdue && (!is_pager_known || is_overdue_at(&expected));
            let mut delivery =
                ExpectedDelivery::new(expected, self.accepted_at(), since, is_overdue);
            if let Some(stored) = stored {
                delivery.counted = stored.counted;
            } else {
                delivery.counted.has_success =
                    matches!(forwarded.last_seen, Some(LastSeen::NoFailureSeen(_)));
            }
            deliveries.push(delivery);
        }
        self.deliveries = deliveries.into();
    }

    /// Replaces the deliveries after a reload. Those that remain keep their evidence, and every
    /// deadline restarts.
    fn track_changed_routes(&mut self, expected: Vec<Arc<Expectation>>, round: &Round<'_>) {
        // A reload delivers nothing, so an overdue alert is overdue at its new subjects too.
        let is_overdue = self.is_overdue() == Some(true);
        let accepted_at = self.accepted_at();
        let mut old = std::mem::take(&mut self.deliveries).into_vec();

        let mut deliveries = Vec::with_capacity(expected.len());
        for expected in expected {
            let known = old.iter().position(|old| old.expected.subject == expected.subject);
            let mut delivery = match known {
                Some(position) => old.swap_remove(position),
                None => ExpectedDelivery::new(
                    Arc::clone(&expected),
                    accepted_at,
                    round.began_at,
                    is_overdue,
                ),
            };
            delivery.reroute(expected, round);
            deliveries.push(delivery);
        }
        self.deliveries = deliveries.into();
    }

    /// Confirms a firing that was paged before tocsin's startup. The log may no longer show that
    /// page.
    fn recall_page(&mut self, pagers: PagerRouting<'_>, round: &Round<'_>) {
        let Some(LastSeen::Paged(at)) = self.forwarded.last_seen else { return };
        let accepted_at = self.accepted_at();
        let is_restored = self.forwarded.acceptance == Acceptance::BeforeStartup;
        // An earlier firing's page must not stand in for this one's.
        if !is_restored || at < self.fired_at {
            return;
        }

        // The stored page takes the place of the log entry that showed it.
        let url = round.sources.first().map_or_else(Arc::default, |(url, _)| Arc::clone(url));
        for delivery in &mut self.deliveries {
            let labels = &self.forwarded.alert.labels;
            if pagers.role(&delivery.expected.subject, labels) == Role::Pager {
                let mention = LogMention {
                    url: Arc::clone(&url),
                    at,
                    kind: MentionKind::Notified,
                    is_before_start: false,
                };
                delivery.observe(mention, true, accepted_at, round);
            }
        }
    }

    /// What the engine should store about the firing at each pager. `None` while the pagers are
    /// unknown.
    pub(in crate::confirm) fn to_store(&self, pagers: PagerRouting<'_>) -> Option<Box<[AtPager]>> {
        if self.deliveries.is_empty() {
            return None;
        }

        let mut all = Vec::new();
        for delivery in &self.deliveries {
            let Some(pager) = delivery.expected.integration() else { continue };
            let (is_overdue, counted) = (delivery.is_overdue(), delivery.counted);
            let has_state = is_overdue || counted != CountedResults::default();
            if has_state && pagers.is_pager(pager, &self.forwarded.alert.labels) {
                all.push(AtPager { pager: pager.clone(), is_overdue, counted });
            }
        }
        Some(all.into())
    }
}
