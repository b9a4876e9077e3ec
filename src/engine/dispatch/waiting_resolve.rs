//! Keeps a group's undelivered resolve from delaying its next page.
//!
//! A delivered resolve removes the group, so the next alert is notified after `group_wait`. A
//! resolve that still waits keeps the group alive. Suppose that the resolve from 03:00 is stuck
//! behind a rate limit, and another alert fires at 03:01. That alert would wait for
//! `group_interval`, until 03:05, and might end unpaged.

use super::flush::{IntegrationRun, RunState};
use super::group::{AggregationGroup, GroupSlot};
use super::local_delivery::LocalDelivery;
use super::pipeline::driver::FlushInput;
use crate::model::{NotificationReason, Timestamp};

impl LocalDelivery {
    /// Handles an alert that has started to fire in a group, or that tocsin must page in
    /// Alertmanager's place from now on. If the group's resolve is undelivered, the resolve is
    /// queued like a new page, and the group flushes after `group_wait`.
    pub(super) fn hurry_resolve(&mut self, slot: GroupSlot, now: Timestamp) {
        let Some(group) = self.dispatcher.group(slot) else { return };
        let due = now + group.options.group_wait;
        if !group.has_waiting_resolve() || group.next_flush.is_some_and(|at| at <= due) {
            return;
        }
        self.dispatcher.schedule(slot, Some(due));
        self.dispatcher.change_flush(slot, |flush| {
            for run in flush.runs.iter_mut().filter(|run| run.is_waiting_resolve()) {
                run.ticket.begin_page(Timestamp::ZERO, now);
                if run.state != RunState::InFlight {
                    run.state = RunState::BackOff(now);
                }
            }
        });
    }

    /// Handles a flush that comes due while another is running. A resolve gives way to the alerts
    /// that have fired since, and the next flush lists its alerts. That flush still waits for a
    /// request in flight, so that the resolve never follows the page.
    pub(super) fn drop_waiting_resolve(&mut self, slot: GroupSlot, now: Timestamp) {
        let Some(group) = self.dispatcher.group(slot) else { return };
        let mut members = group.members.iter().filter(|member| !member.orphaned);
        if group.has_waiting_resolve() && members.any(|member| !member.alert.is_resolved_at(now)) {
            self.on_flush(slot, FlushInput::Outdated, now);
        }
    }
}

impl AggregationGroup {
    /// Returns true if the last flush found no firing alert, and has not delivered that everywhere.
    fn has_waiting_resolve(&self) -> bool {
        match &self.flush {
            Some(flush) => flush.runs.iter().any(IntegrationRun::is_waiting_resolve),
            None => self.tickets.iter().any(|(_, ticket)| ticket.known.is_empty()),
        }
    }
}

impl IntegrationRun {
    fn is_waiting_resolve(&self) -> bool {
        self.reason == NotificationReason::AllAlertsResolved && !self.is_done()
    }
}
