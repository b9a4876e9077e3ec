//! When each integration last delivered a notification or a test.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;

use crate::engine::{IntegrationCounts, Plan};
use crate::model::{IntegrationId, Timestamp};

/// In the order of the configuration. `None` means never.
#[derive(Debug, Clone, Default)]
pub(crate) struct LastDelivered(Vec<(IntegrationId, Option<Timestamp>)>);

/// The field names are part of the JSON API.
#[derive(Debug, Serialize)]
pub(super) struct LastDeliveredView {
    /// For example, `webhook[0]`.
    integration: String,
    at: Option<String>,
}

impl LastDelivered {
    pub(super) fn new(
        plan: Option<&Arc<Plan>>,
        counts: &BTreeMap<IntegrationId, IntegrationCounts>,
    ) -> Self {
        let mut all = Vec::new();
        for receiver in plan.iter().flat_map(|plan| &plan.definition().receivers) {
            for integration in &receiver.integrations {
                let id = IntegrationId {
                    receiver: Arc::clone(&receiver.name),
                    kind: Arc::clone(&integration.kind),
                    index: integration.index,
                };
                let at = counts.get(&id).and_then(|counts| counts.succeeded_at);
                all.push((id, at));
            }
        }
        Self(all)
    }

    /// One line for `/-/ready?verbose`; `None` if there are no integrations.
    pub(crate) fn line(&self) -> Option<String> {
        let parts = self.0.iter().map(|(id, at)| match at {
            Some(at) => format!("{} at {}", id.name(), at.to_rfc3339_millis()),
            None => format!("{} never", id.name()),
        });
        (!self.0.is_empty()).then(|| parts.collect::<Vec<_>>().join("; "))
    }

    pub(super) fn of_receiver(&self, name: &str) -> Vec<LastDeliveredView> {
        let own = self.0.iter().filter(|(id, _)| *id.receiver == *name);
        own.map(|(id, at)| LastDeliveredView {
            integration: id.short_name(),
            at: at.map(Timestamp::to_rfc3339_millis),
        })
        .collect()
    }

    /// Unix seconds by receiver and type, or 0 for never. The oldest integration of a type counts.
    pub(super) fn by_type(&self) -> BTreeMap<[&str; 2], i64> {
        let mut oldest = BTreeMap::<[&str; 2], i64>::new();
        for (id, at) in &self.0 {
            let seconds = oldest.entry([&id.receiver, &id.kind]).or_insert(i64::MAX);
            *seconds = at.map_or(0, Timestamp::unix_seconds).min(*seconds);
        }
        oldest
    }
}
