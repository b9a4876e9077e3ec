//! What the engine wants done outside, and which requests it waits for.

use std::collections::{HashMap, VecDeque};

use super::group::GroupSlot;
use crate::engine::action::Action;
use crate::engine::report::Reports;
use crate::model::{DeliveryId, IntegrationId, LogEntry, LogKey, Notification, NotifiedBy};

/// Actions that wait to be done, and the requests that are under way.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    actions: VecDeque<Action>,
    /// Which integration of which group waits for which delivery.
    in_flight: HashMap<DeliveryId, (GroupSlot, u8, IntegrationId)>,
    /// How many of these requests each integration has.
    counts: HashMap<IntegrationId, usize>,
    pub(crate) next_delivery: u64,
    /// How many requests have been asked for in the life of the process.
    pub(crate) requests_started: u64,
    pub(crate) reports: Reports,
    /// We are about to stop: what is due from now on waits for the next start.
    pub(crate) is_closed: bool,
}

impl Outbox {
    pub(crate) fn push(&mut self, action: Action) {
        self.actions.push_back(action);
    }

    pub(crate) fn next(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    pub(crate) fn new_delivery(&mut self) -> DeliveryId {
        self.next_delivery += 1;
        DeliveryId(self.next_delivery - 1)
    }

    /// Counts a request that a shadow does not make: the journal has to have that its time had come.
    pub(crate) fn withhold(&mut self) -> DeliveryId {
        self.requests_started += 1;
        self.new_delivery()
    }

    /// Gives the peers what was notified. They would not notify what they take for notified, so a shadow's entries stay
    /// here.
    pub(crate) fn gossip_entry(&mut self, key: LogKey, entry: LogEntry) {
        if entry.by != NotifiedBy::Nobody {
            self.push(Action::GossipEntry(key, entry));
        }
    }

    pub(crate) fn send(&mut self, notification: Notification, slot: GroupSlot, run_index: u8) {
        self.requests_started += 1;
        self.wait_for(notification.delivery, slot, run_index, &notification.integration);
        self.push(Action::Deliver(Box::new(notification)));
    }

    pub(crate) fn wait_for(
        &mut self,
        delivery: DeliveryId,
        slot: GroupSlot,
        run_index: u8,
        integration: &IntegrationId,
    ) {
        self.in_flight.insert(delivery, (slot, run_index, integration.clone()));
        *self.counts.entry(integration.clone()).or_default() += 1;
    }

    /// Whether the integration may have one more request under way, of `most` in all. It may have as many as are left for
    /// the others, and a first one up to twice as many: however many hang, the next integration finds room.
    pub(crate) fn has_capacity(&self, integration: &IntegrationId, limit: usize) -> bool {
        let count = self.counts.get(integration).copied().unwrap_or_default();
        let limit = if count == 0 { limit.saturating_mul(2) } else { limit };
        !self.is_closed && count < limit.saturating_sub(self.in_flight.len())
    }

    /// Tells a request to stop; it still says how it ended.
    pub(crate) fn cancel(&mut self, delivery: DeliveryId) {
        self.push(Action::Cancel(delivery));
    }

    /// Which integration of which group the request was for.
    pub(crate) fn find(&self, delivery: DeliveryId) -> Option<(GroupSlot, u8)> {
        self.in_flight.get(&delivery).map(|(slot, run_index, _)| (*slot, *run_index))
    }

    /// Waits no longer for a request.
    pub(crate) fn forget(&mut self, delivery: DeliveryId) -> Option<(GroupSlot, u8)> {
        let (slot, run_index, integration) = self.in_flight.remove(&delivery)?;
        if let Some(count) = self.counts.get_mut(&integration) {
            *count -= 1;
        }
        Some((slot, run_index))
    }

    /// Waits for nothing any more; what was asked for.
    pub(crate) fn forget_all(&mut self) -> Vec<DeliveryId> {
        let mut all: Vec<_> = self.in_flight.drain().map(|(delivery, _)| delivery).collect();
        all.sort_unstable();
        self.counts.clear();
        all
    }

    pub(crate) fn clear_actions(&mut self) {
        self.actions.clear();
    }
}
