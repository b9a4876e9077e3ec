//! What an Alertmanager does with a forwarded alert, as far as its configuration shows.

use std::sync::Arc;

use crate::engine::routing::plan::Plan;
use crate::model::{LabelSet, RelabelRule, Relabelled, hash_labels, relabel};

/// It is read from the status, and is not stored.
#[derive(Debug, Clone, Default)]
pub struct Routing {
    /// `None` if the configuration cannot be read.
    pub plan: Option<Arc<Plan>>,
    /// The entry's `alert_relabel_configs`.
    pub rules: Vec<RelabelRule>,
}

impl Routing {
    pub(super) const UNKNOWN: &Self = &Self { plan: None, rules: Vec::new() };

    /// The labels that the Alertmanager is sent.
    pub(super) fn sent(&self, labels: &LabelSet) -> Option<LabelSet> {
        match relabel(&self.rules, labels) {
            Relabelled::Kept(labels) => Some(labels),
            Relabelled::Dropped { .. } => None,
        }
    }

    /// The alert's groups, each as its route and the hash of its labels. Most routes group by
    /// `alertname`, so that is assumed without a plan.
    pub(super) fn groups(&self, labels: &LabelSet) -> impl Iterator<Item = (usize, u64)> + use<> {
        let groups = self.sent(labels).map(|labels| match &self.plan {
            None => vec![(0, hash_labels(&labels.only(|name| name == "alertname")))],
            Some(plan) => {
                Vec::from_iter(plan.routes.matching(&labels).into_iter().filter_map(|it| {
                    Some((it, hash_labels(&plan.routes.get(it)?.options.group_labels(&labels))))
                }))
            }
        });
        groups.into_iter().flatten()
    }
}
