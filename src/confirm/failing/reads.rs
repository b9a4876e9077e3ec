//! The counters of all replicas in one round of reads, and what they show together.
//!
//! Only one replica delivers each notification, and another can keep retrying after that. One
//! replica's failures therefore show nothing. Suppose that replica `a` cannot reach PagerDuty,
//! while `b` can. `a` counts failures all day, and yet every page arrives. So a failure counts only
//! once every replica has one.

use std::collections::BTreeSet;
use std::time::Duration;

use super::history::CounterHistory;
use super::series::SeriesFailure;
use crate::confirm::basis::Basis;
use crate::confirm::margins::Margins;
use crate::model::{IntegrationId, Timestamp};

/// An integration that a route leads to.
#[derive(Debug)]
pub(in crate::confirm) struct RoutedIntegration {
    pub(in crate::confirm) is_pager: bool,
    pub(in crate::confirm) sends_resolved: bool,
    /// The longest normal deadline of the routes to the integration. An older failure is ignored.
    pub(in crate::confirm) deadline: Duration,
    /// The integration's last delivery in the notification logs.
    pub(in crate::confirm) logged_at: Timestamp,
    /// The Alertmanagers that may have such a route, as indexes of [`Reads::replicas`].
    pub(in crate::confirm) replicas: BTreeSet<usize>,
}

/// One Alertmanager that could send to an integration.
#[derive(Debug)]
pub(in crate::confirm) struct Replica<'a> {
    pub(in crate::confirm) counters: &'a CounterHistory,
    /// Whether the Alertmanager has started so recently that it may not have sent anything yet.
    pub(in crate::confirm) is_starting: bool,
}

/// What the Alertmanagers that are not down have reported by this round.
#[derive(Debug)]
pub(in crate::confirm) struct Reads<'a> {
    pub(in crate::confirm) now: Timestamp,
    pub(in crate::confirm) margins: Margins,
    pub(in crate::confirm) replicas: Vec<Replica<'a>>,
    pub(in crate::confirm) basis: Basis,
    pub(in crate::confirm) has_any_log: bool,
    /// False if one of the Alertmanagers could not be read. That one may have delivered.
    pub(in crate::confirm) are_complete: bool,
}

impl Reads<'_> {
    /// The replicas that may send to the integration.
    pub(super) fn replicas(
        &self,
        routed: &RoutedIntegration,
    ) -> impl Iterator<Item = &Replica<'_>> {
        routed.replicas.iter().filter_map(|index| self.replicas.get(*index))
    }

    /// The failure of an integration that last delivered at `delivered_at`. `None` unless each
    /// replica has had one within a deadline, and otherwise the oldest of their latest ones.
    pub(super) fn failure(
        &self,
        id: &IntegrationId,
        routed: &RoutedIntegration,
        delivered_at: Timestamp,
    ) -> Option<SeriesFailure> {
        let (mut required, mut optional) = (Vec::new(), Vec::new());
        for replica in self.replicas(routed) {
            let failure =
                replica.counters.of(id).and_then(|(_, series)| series.failure(delivered_at));
            let failure =
                failure.filter(|failure| self.now.since(failure.when.seen_at) <= routed.deadline);

            if replica.is_starting && !self.basis.waits_for_starting_replica() {
                optional.extend(failure);
            } else {
                required.push(failure?);
            }
        }

        // If all replicas have just started, any of their failures counts.
        let failures = if required.is_empty() { optional } else { required };
        failures.into_iter().min_by_key(|failure| failure.when.seen_at)
    }

    /// Returns true if every replica has had an unfinished notification since this time.
    pub(super) fn is_stalled(
        &self,
        id: &IntegrationId,
        routed: &RoutedIntegration,
        since: Timestamp,
    ) -> bool {
        !routed.replicas.is_empty()
            && self.replicas(routed).all(|Replica { counters, .. }| {
                counters.was_read_at(self.now)
                    && counters.unfinished_since(id).is_some_and(|at| at <= since)
            })
    }
}
