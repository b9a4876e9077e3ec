//! Predicts which receivers an alert of tocsin's own would reach, before it is raised.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::backup::alertmanagers::Upstream;
use super::reload::delivery::PreparedDelivery;
use crate::engine::Plan;
use crate::model::{LabelSet, RelabelRule, relabel_for_entry};

/// The routes on one path to a person: each entry of `alertmanagers` with its relabeling, or the
/// local routes without any.
#[derive(Debug, Clone)]
pub(crate) struct Routing(pub(crate) Vec<(Vec<RelabelRule>, Arc<Plan>)>);

impl Routing {
    /// Asks the Alertmanagers. Returns `None` if an entry's routes are unknown.
    pub(crate) async fn of_all_paths(
        prepared: Arc<PreparedDelivery>,
        upstream: Arc<Upstream>,
    ) -> Option<Vec<Self>> {
        let file = prepared.config.prometheus.as_deref();
        let entries = file.map_or(&[][..], |file| file.alerting.alertmanagers.as_slice());
        let plans = upstream.plans().await;

        let mut forwarded = Vec::new();
        for entry in entries {
            let plan = plans.get(entry.hash().as_bytes())?;
            forwarded.push((entry.alert_relabel_configs.rules().to_vec(), Arc::clone(plan)));
        }
        let local = prepared.plan.iter().map(|plan| (Vec::new(), Arc::clone(plan)));
        Some(vec![Self(forwarded), Self(local.collect())])
    }

    /// Returns true if an alert with `all` labels fares worse than with `few`: it reaches a receiver
    /// of the `watchdog`, or no other one.
    pub(crate) fn diverts(&self, few: &LabelSet, all: &LabelSet, watchdog: &LabelSet) -> bool {
        let [few, all, watchdog] = [few, all, watchdog].map(|labels| self.receivers(labels));
        !(&all & &watchdog).is_subset(&few)
            || (all.is_subset(&watchdog) && !few.is_subset(&watchdog))
    }

    /// The receivers that have an integration, each with the index of its entry.
    fn receivers(&self, labels: &LabelSet) -> BTreeSet<(usize, Arc<str>)> {
        let mut receivers = BTreeSet::new();
        for (index, (rules, plan)) in self.0.iter().enumerate() {
            let all = self.0.iter().map(|(rules, _)| rules.as_slice());
            let Some(received) = relabel_for_entry(rules, all, labels) else { continue };
            for route in plan.roots().iter().flat_map(|it| plan.routes.matching_in(*it, &received))
            {
                let integrations = plan.integrations_of(route);
                receivers.extend(integrations.map(|id| (index, Arc::clone(&id.receiver))));
            }
        }
        receivers
    }
}
