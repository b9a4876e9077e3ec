//! Both sides of `--delivery.confirm`: what this tocsin has read, and what it tells one that reads it.

use std::sync::Arc;

use super::Handle;
use crate::daemon::backup::alertmanagers::logs::Summary;
use crate::engine::{Mode, Paging, Plan};
use crate::model::Unreceived;
use crate::remote::alertmanager::DeliveryStatus;

impl Handle {
    /// The Alertmanagers' notifications of alerts that this tocsin has not received.
    pub(crate) fn unreceived(&self) -> Vec<Unreceived> {
        self.confirmation().map(|summary| summary.unreceived.clone()).unwrap_or_default()
    }

    /// The Alertmanagers' distinct configurations, as last read.
    pub(crate) fn alertmanager_plans(&self) -> Vec<Arc<Plan>> {
        let Some(paging) = self.paging() else { return Vec::new() };
        let mut plans = Vec::new();
        for plan in paging.plans() {
            if !plans.contains(plan) {
                plans.push(Arc::clone(plan));
            }
        }
        plans
    }

    /// What pages. `None` without `--delivery.confirm`.
    #[must_use]
    pub fn paging(&self) -> Option<Arc<Paging>> {
        self.confirmation().map(|summary| Arc::clone(&summary.paging))
    }

    pub(crate) fn confirmation(&self) -> Option<Arc<Summary>> {
        self.confirmation.as_ref().map(|summary| Arc::clone(&summary.borrow()))
    }

    /// The field `tocsin` of `GET /api/v2/status`.
    #[must_use]
    pub fn delivery_status(&self) -> DeliveryStatus {
        let plan = self.prepared.borrow().plan.clone();
        let receivers = plan.iter().flat_map(|plan| &plan.definition().receivers);
        let integrations = receivers.map(|receiver| {
            let kinds =
                receiver.integrations.iter().map(|integration| integration.kind.to_string());
            (receiver.name.to_string(), kinds.collect())
        });
        DeliveryStatus {
            notifies: Mode::of(plan.as_deref()).when().to_owned(),
            relabels: self.rules.borrow().changes_labels(),
            integrations: integrations.collect(),
        }
    }
}
