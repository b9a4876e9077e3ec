//! A receiver and its integrations.

use std::sync::Arc;

use super::definition::Receiver;
use super::integration_set::IntegrationSet;
use crate::model::IntegrationId;

/// A receiver of the plan.
#[derive(Debug, PartialEq, Eq)]
pub struct PlannedReceiver {
    pub name: Arc<str>,
    /// Each integration with its `send_resolved`.
    pub integrations: Vec<(IntegrationId, bool)>,
    /// The integrations that have a `timeout` of their own.
    pub(crate) with_timeout: IntegrationSet,
}

impl PlannedReceiver {
    pub(super) fn new(definition: &Receiver) -> Self {
        let integrations = definition.integrations.iter().map(|integration| {
            let id = IntegrationId {
                receiver: Arc::clone(&definition.name),
                kind: Arc::clone(&integration.kind),
                index: integration.index,
            };
            (id, integration.send_resolved)
        });
        let mut with_timeout = IntegrationSet::EMPTY;
        for (bit, integration) in (0..).zip(&definition.integrations) {
            with_timeout.set(bit, integration.has_timeout);
        }
        Self {
            name: Arc::clone(&definition.name),
            integrations: integrations.collect(),
            with_timeout,
        }
    }

    /// Stands in for a receiver that a reload has removed.
    pub(crate) fn without_integrations(name: Arc<str>) -> Arc<Self> {
        Arc::new(Self { name, integrations: Vec::new(), with_timeout: IntegrationSet::EMPTY })
    }

    pub(crate) fn all(&self) -> IntegrationSet {
        IntegrationSet::first(self.integrations.len())
    }

    /// The integration's bit in an `IntegrationSet` of this receiver.
    pub(crate) fn bit_of(&self, integration: &IntegrationId) -> Option<u8> {
        let index = self.integrations.iter().position(|(id, _)| id == integration)?;
        u8::try_from(index).ok()
    }

    /// Renumbers `set` for the receiver `new`. Returns how many of its integrations `new` lacks.
    pub(crate) fn remap(&self, set: &mut IntegrationSet, new: &Self) -> u64 {
        let old = std::mem::take(set);
        let mut removed = 0;
        for (_, (id, _)) in (0..).zip(&self.integrations).filter(|(bit, _)| old.contains(*bit)) {
            match new.bit_of(id) {
                Some(bit) => set.insert(bit),
                None => removed += 1,
            }
        }
        removed
    }
}
