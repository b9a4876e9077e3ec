//! Records in a group which integrations have been told of each alert.
//!
//! The notification log has only the last notification, which leaves out muted alerts, and its
//! entries expire. Without a record of its own, the group would forget an open incident and never
//! send its resolve. The record is updated from the log, which peers write too, and from each
//! flush's result.
//!
//! An *orphan* is an alert that a reload has routed elsewhere, and that stays in the group until
//! its resolve is sent.

use super::Receipts;
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::engine::dispatch::group::AggregationGroup;
use crate::engine::dispatch::member::GroupMember;
use crate::engine::dispatch::nflog::Nflog;
use crate::engine::dispatch::pipeline::context::FlushContext;

impl Receipts {
    /// Records the pages that the entry proves, so that they outlast the entry.
    pub(in crate::engine::dispatch) fn record_proven(
        &self,
        batch: &FlushBatch,
        context: &mut FlushContext<'_>,
    ) {
        for alert in batch.firing(self.bit) {
            if self.is_proven(alert, context)
                && let Some(member) = context.group.member_mut(alert.id)
            {
                member.firing.delivered.insert(self.bit);
            }
        }
    }
}

impl AggregationGroup {
    /// Marks the alerts that the notification log lists as firing: a peer may have notified them.
    pub(crate) fn mark_logged(&mut self, nflog: &Nflog) {
        for bit in (0..).take(self.receiver.integrations.len()) {
            let receipts = Receipts::of(self, bit, nflog);
            for member in self.members.iter_mut().filter(|member| receipts.lists(member.hash)) {
                member.notified.insert(bit);
                if receipts.covers(member) {
                    member.firing.delivered.insert(bit);
                }
            }
        }
    }
}

impl GroupMember {
    /// Records that an integration is up to date with a flush's `alert`, with or without a request.
    pub(in crate::engine::dispatch) fn record_told(
        &mut self,
        bit: u8,
        alert: &FlushAlert,
        was_sent: bool,
    ) {
        let (is_firing, is_resolved) =
            (alert.firing_for.contains(bit), alert.resolved_for.contains(bit));
        if is_firing || is_resolved {
            self.notified.set(bit, is_firing);
            if was_sent || is_resolved {
                self.firing.delivered.set(bit, is_firing);
            }
        }
        // An orphan that fires again was not in the notification, so its resolve is still to come.
        if !self.orphaned || is_resolved {
            self.unconfirmed.remove(bit);
        }
    }
}
