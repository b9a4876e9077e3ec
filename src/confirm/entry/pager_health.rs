//! Connects an entry of `alerting.alertmanagers` to `failing`, which decides whether its pagers
//! work.
//!
//! Alertmanager's counters name only an integration's type, so `failing` cannot tell from them
//! alone which receiver is broken. This module adds which integrations have a route at all, and at
//! which of them an alert is overdue.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Entry;
use crate::confirm::clock::RoundClock;
use crate::confirm::decision::PagerHealth;
use crate::confirm::expectation::normal_deadline;
use crate::confirm::failing::reads::RoutedIntegration;
use crate::confirm::logs::Logs;
use crate::confirm::pagers::PagerRouting;
use crate::confirm::round::Round;
use crate::engine::Plan;
use crate::model::IntegrationId;

impl Entry {
    /// Tells `health` at which pagers an alert is overdue. That turns a suspect pager into a
    /// failing one.
    pub(super) fn note_overdue(&mut self) {
        let firing = self.alerts.values().filter(|firing| firing.is_firing());
        for delivery in firing.flat_map(|firing| &firing.deliveries) {
            if let Some(pager) = delivery.expected.integration()
                && delivery.suggests_failure()
            {
                self.health.note_overdue(pager);
            }
        }
    }

    /// Adds this entry's part to what `tocsin check` and the views show.
    pub(in crate::confirm) fn report_health(&self, clock: RoundClock, all: &mut PagerHealth) {
        all.failing.extend(self.health.failing());
        all.failing_series.extend(self.health.failing_series());
        for (pager, at) in self.health.deliveries() {
            let last = all.delivered_at.entry(pager.clone()).or_default();
            *last = at.max(*last);
        }
        all.unlisted.extend(self.unlisted.iter().cloned());
        for (url, source) in &self.sources {
            if let (Some(no_log), None) = (&source.no_log, &source.error) {
                all.by_counters.insert(Arc::clone(url), no_log.clone());
            }
        }

        let round = Round::new(&self.sources, clock);
        for (index, (url, source)) in round.sources.iter().enumerate() {
            for series in self.health.failing_only_at(index, &source.counters) {
                all.failing_replicas.insert((Arc::clone(url), series));
            }
        }
        if let Some(sharing) = round.basis.counted(self.health.sharing()) {
            all.sharing.extend(sharing.cloned());
        }
    }
}

/// The integrations that a route of `plans` leads to.
pub(super) fn routed<'a>(
    plans: &'a [Arc<Plan>],
    logs: &Logs,
    pagers: PagerRouting<'_>,
    round: &Round<'_>,
) -> BTreeMap<&'a IntegrationId, RoutedIntegration> {
    let mut all = BTreeMap::new();
    for plan in plans {
        // During a rollout, only some replicas have this configuration. One that was never read may.
        let statuses = round.sources.iter().map(|(_, source)| source.status.as_ref()).enumerate();
        let with_plan =
            statuses.filter(|(_, status)| status.is_none_or(|status| status.plan == *plan));
        let replicas: Vec<usize> = with_plan.map(|(index, _)| index).collect();

        for route in plan.routes.iter() {
            let Some(receiver) = plan.receiver(&route.options.receiver) else { continue };
            let deadline = normal_deadline(&route.options, round.margins.retries);
            for (id, sends_resolved) in &receiver.integrations {
                let known = all.entry(id).or_insert_with(|| RoutedIntegration {
                    is_pager: pagers.paging.is_pager(id),
                    sends_resolved: true,
                    deadline,
                    logged_at: logs.last_deliveries.get(id).copied().unwrap_or_default(),
                    replicas: BTreeSet::new(),
                });
                known.sends_resolved &= *sends_resolved;
                known.replicas.extend(&replicas);
                known.deadline = known.deadline.max(deadline);
            }
        }
    }
    all
}
