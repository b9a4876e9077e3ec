//! The engine's queued side effects, and the notification requests in flight.
//!
//! The engine does no I/O. It queues each request, gossip message and report here, and the caller
//! performs them once the journal has the input that caused them. A response names only its
//! `DeliveryId`, and this module finds the group for it.
//!
//! A *run* is one flush's notification to one integration. In *shadow mode*, tocsin *withholds*
//! each request and only records it. A *root* is a route tree: that of the local routes, or that of
//! the *backup*, which tocsin pages when Alertmanager does not.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::group::GroupSlot;
use crate::engine::action::Action;
use crate::engine::report::Reports;
use crate::engine::routing::plan::Plan;
use crate::model::{
    AlertId, DeliveryId, HashedMap, IntegrationId, LogEntry, LogKey, Notification, NotifiedBy,
    Silence, Timestamp,
};

#[derive(Debug, Default)]
pub(crate) struct Outbox {
    actions: VecDeque<Action>,
    /// By [`DeliveryId`].
    in_flight: HashedMap<InFlight>,
    /// The number of requests in flight per integration.
    counts: BTreeMap<IntegrationId, usize>,
    pub(crate) next_delivery: u64,
    /// How many requests this process has started or withheld.
    pub(crate) requests_started: u64,
    /// How many flushes have ended a firing, or started or cleared an escalation clock.
    pub(crate) flush_effects: u64,
    pub(crate) reports: Reports,
    /// The alerts whose state at the backup may have changed since their outcomes were reviewed.
    pub(crate) touched: BTreeSet<AlertId>,
    pub(super) acknowledged: AcknowledgedFirings,
    /// Set during shutdown. New requests then wait for the next startup.
    pub(crate) is_closed: bool,
}

#[derive(Debug)]
struct InFlight {
    slot: GroupSlot,
    /// The index of the run in its group's flush.
    run_index: u8,
    integration: IntegrationId,
}

/// The acknowledgements that have been reported. It affects no decision, and is not in snapshots.
#[derive(Debug, Default)]
pub(super) struct AcknowledgedFirings {
    /// When the last acknowledgement arrived, unless it has been reported.
    pub(super) arrived_at: Option<Timestamp>,
    /// By the combined hash of acknowledgement and alert.
    pub(super) reported: HashedMap<()>,
}

impl AcknowledgedFirings {
    pub(super) fn note_arrival(&mut self, silence: &Silence, now: Timestamp) {
        if silence.is_acknowledgement() {
            self.arrived_at = Some(now);
        }
    }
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

    /// Counts a request that shadow mode withholds, so that the journal records it like a real one.
    pub(crate) fn withhold(&mut self) -> DeliveryId {
        self.requests_started += 1;
        self.new_delivery()
    }

    /// Broadcasts a log entry. Entries from shadow mode stay local, because peers would treat them
    /// as sent.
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
        self.in_flight
            .insert(delivery.0, InFlight { slot, run_index, integration: integration.clone() });
        *self.counts.entry(integration.clone()).or_default() += 1;
    }

    /// Returns true if the integration may start another request. Each root has an equal share of the
    /// limit, so that a local storm cannot delay the backup.
    ///
    /// An integration may have as many requests in flight as remain for the others. Its first
    /// request is allowed up to twice the limit, so that hanging integrations do not block a
    /// working one.
    pub(crate) fn has_capacity(&self, integration: &IntegrationId, plan: &Plan) -> bool {
        let (mut limit, mut in_flight) = (plan.options().max_requests, self.in_flight.len());
        if plan.roots().len() > 1 {
            let root_of = |id: &IntegrationId| plan.root_of_receiver(&id.receiver);
            let own = self.counts.iter().filter(|(id, _)| root_of(id) == root_of(integration));
            (limit, in_flight) = (limit.div_ceil(2), own.map(|(_, count)| count).sum());
        }

        let count = self.counts.get(integration).copied().unwrap_or_default();
        let limit = if count == 0 { limit.saturating_mul(2) } else { limit };
        !self.is_closed && count < limit.saturating_sub(in_flight)
    }

    /// Aborts a request. Its outcome is still reported.
    pub(crate) fn cancel(&mut self, delivery: DeliveryId) {
        self.push(Action::Cancel(delivery));
    }

    /// The group and run index of a request in flight.
    pub(crate) fn find(&self, delivery: DeliveryId) -> Option<(GroupSlot, u8)> {
        self.in_flight.get(&delivery.0).map(|request| (request.slot, request.run_index))
    }

    /// The requests in flight, in no particular order.
    pub(crate) fn in_flight(&self) -> impl Iterator<Item = DeliveryId> {
        self.in_flight.keys().map(|delivery| DeliveryId(*delivery))
    }

    /// Stops tracking a request.
    pub(crate) fn forget(&mut self, delivery: DeliveryId) -> Option<(GroupSlot, u8)> {
        let InFlight { slot, run_index, integration } = self.in_flight.remove(&delivery.0)?;
        if let Some(count) = self.counts.get_mut(&integration) {
            *count -= 1;
        }
        Some((slot, run_index))
    }

    /// Stops tracking all requests and returns their ids.
    pub(crate) fn forget_all(&mut self) -> Vec<DeliveryId> {
        let mut all: Vec<_> =
            self.in_flight.drain().map(|(delivery, _)| DeliveryId(delivery)).collect();
        all.sort_unstable();
        self.counts.clear();
        all
    }

    pub(crate) fn clear_actions(&mut self) {
        self.actions.clear();
    }
}
