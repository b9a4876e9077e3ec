//! The health of all integrations of one entry of `alerting.alertmanagers`.
//!
//! Alertmanager counts several integrations together in one *series*, such as all that use Slack. A
//! failure proves that a pager is broken only if no other integration shares its series. So an
//! update has two passes: the first finds each integration's series, and the second judges each
//! integration, given who shares it.

use std::collections::BTreeMap;

use super::counters::{FailingSeries, Series};
use super::health::{IntegrationHealth, SeriesMembers};
use super::history::CounterHistory;
use super::reads::{Reads, RoutedIntegration};
use crate::engine::backup::failing_pagers::FailingPager;
use crate::model::{IntegrationId, Timestamp};

#[derive(Debug, Default)]
pub(in crate::confirm) struct EntryHealth(BTreeMap<IntegrationId, IntegrationHealth>);

impl EntryHealth {
    /// Restores a pager that was failing before tocsin's startup.
    pub(in crate::confirm) fn recall(&mut self, failing: &FailingPager) {
        let health = self.0.entry(failing.pager.clone()).or_default();
        health.delivered_at = health.delivered_at.max(failing.delivered_at);
        health.failing.get_or_insert_with(|| failing.clone());
    }

    pub(in crate::confirm) fn update(
        &mut self,
        routed: &BTreeMap<&IntegrationId, RoutedIntegration>,
        reads: &Reads<'_>,
    ) {
        self.0.retain(|id, _| routed.contains_key(id));
        let mut by_series: BTreeMap<Series, SeriesMembers> = BTreeMap::new();
        for (&id, routed) in routed {
            let health = self.0.entry(id.clone()).or_default();
            health.update_series(id, routed, reads);
            if let Some(series) = &health.series {
                let members = by_series.entry(series.clone()).or_default();
                members.count += 1;
                members.has_non_pager |= !routed.is_pager;
                members.skips_resolves |= !routed.sends_resolved;
            }
        }

        // Both maps have the same keys by now.
        for ((id, health), routed) in self.0.iter_mut().zip(routed.values()) {
            let members = health.series.as_ref().and_then(|series| by_series.get(series));
            health.set_members(members.copied().unwrap_or_default());
            health.is_pager = routed.is_pager;
            health.replicas.clone_from(&routed.replicas);
            health.update_pager(id, routed, reads);
        }
    }

    /// The log shows that an alert is overdue at this pager.
    pub(in crate::confirm) fn note_overdue(&mut self, pager: &IntegrationId) {
        if let Some(health) = self.0.get_mut(pager) {
            health.set_failing(pager, false);
        }
    }

    pub(in crate::confirm) fn of(&self, id: Option<&IntegrationId>) -> Option<&IntegrationHealth> {
        self.0.get(id?)
    }

    pub(in crate::confirm) fn failing(&self) -> Vec<FailingPager> {
        self.0.values().filter_map(|health| health.failing.clone()).collect()
    }

    /// The pagers that have delivered, each with its last delivery.
    pub(in crate::confirm) fn deliveries(
        &self,
    ) -> impl Iterator<Item = (&IntegrationId, Timestamp)> {
        let pagers = self.0.iter().filter(|(_, it)| it.is_pager && !it.delivered_at.is_zero());
        pagers.map(|(id, health)| (id, health.delivered_at))
    }

    /// The series with a failure that no failing pager accounts for.
    pub(in crate::confirm) fn failing_series(&self) -> Vec<FailingSeries> {
        let mut found = BTreeMap::new();
        for health in self.0.values() {
            // A success outweighs a failure in the same read, as it does for a pager's failing
            // state.
            if health.is_pager && !health.is_sharing && health.succeeded_at >= health.failed_at {
                continue;
            }
            if let (Some(series), Some(failure)) = (&health.series, &health.open_failure) {
                let (since, reason) = (failure.when.seen_at, failure.reason.clone());
                found.insert(series, FailingSeries { series: series.clone(), since, reason });
            }
        }

        for series in self.0.values().filter(|it| it.is_failing()).flat_map(|it| &it.series) {
            found.remove(series);
        }
        found.into_values().collect()
    }

    /// The pagers' series that fail at the Alertmanager with this index, but not at all of them.
    pub(in crate::confirm) fn failing_only_at(
        &self,
        replica: usize,
        counters: &CounterHistory,
    ) -> Vec<Series> {
        let mut found = Vec::new();
        for (id, health) in
            self.0.iter().filter(|(_, it)| it.is_pager && it.replicas.contains(&replica))
        {
            let Some(fails_after) = counters.failing_after(id) else { continue };
            // After a failure at all replicas, only the first one gets to deliver. The others must
            // not seem to be failing still.
            if health.failed_at.is_zero() || health.recovered_at.is_some_and(|at| at <= fails_after)
            {
                found.extend(health.series.clone());
            }
        }
        found
    }

    /// The pagers that share a series with another routed integration.
    pub(in crate::confirm) fn sharing(&self) -> impl Iterator<Item = &IntegrationId> {
        self.0.iter().filter(|(_, health)| health.is_pager && health.is_sharing).map(|(id, _)| id)
    }
}
