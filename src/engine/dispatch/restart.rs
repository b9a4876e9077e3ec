//! Reschedules groups after a startup, a clock gap or a clock that was set back.
//!
//! What tocsin remembers is not news. Suppose that it is down from 03:00 to 03:10. Every alert's
//! `endsAt` has passed by then, and every group's tick is overdue. To flush them at once would
//! resolve alerts that still fire. So a group with nothing pending waits for its next push, or for
//! the end of the *grace period*, within which the rule engines resend their alerts
//! (`store::restart_grace`).
//!
//! A *tick* is the time at which a group is due to flush. A *clock gap* is a time in which the
//! process was suspended. An alert is *restored* if it was read from disk at startup, and has not
//! been pushed since. An *event* is an alert that no rule engine resends, such as a cron job's.

use std::sync::Arc;
use std::time::Duration;

use super::flush::RunState;
use super::group::{AggregationGroup, GroupSlot};
use super::local_delivery::LocalDelivery;
use super::nflog::Nflog;
use super::pipeline::driver::FlushInput;
use super::receipts::Receipts;
use crate::engine::cluster::Cluster;
use crate::engine::store::alerts::Alerts;
use crate::engine::store::restart_grace::Extensions;
use crate::model::{Alert, AlertId, Timestamp};

/// How long rule engines take to resend every firing alert.
const RESEND_INTERVAL: Duration = Duration::from_mins(1);

impl LocalDelivery {
    /// Handles a startup. Requests that were in flight become unconfirmed, and their flushes start
    /// over.
    pub(in crate::engine) fn start(
        &mut self,
        now: Timestamp,
        stopped_at: Timestamp,
        cluster: Cluster,
    ) {
        self.cluster = cluster;
        // No timer fires at a startup, so a process that was killed at once seems to have stopped
        // before it started. The downtime before that process would count twice.
        let stopped_at = stopped_at.max(self.grace.started_at);
        self.begin_grace(stopped_at, now);

        let mut members = self.dispatcher.groups.iter().flatten().flat_map(|group| &group.members);
        if !members.any(|member| self.grace.is_firing(member, now)) {
            self.filled_at = now + RESEND_INTERVAL;
        }

        self.outbox.is_closed = false;
        self.outbox.forget_all();
        self.outbox.clear_actions();

        let has_acknowledgements = self.has_acknowledgements();
        for slot in self.dispatcher.slots() {
            self.restart_flush(slot, has_acknowledgements, now);
        }

        // A page keeps its age, but a slow receiver may have recovered.
        for group in self.dispatcher.groups.iter_mut().flatten() {
            group.tickets.iter_mut().for_each(|(_, ticket)| ticket.abandoned = 0);
        }
        self.maintenance_at = self.maintenance_at.map(|at| at.max(now));
    }

    /// Tells the groups and the inhibitor which of the alerts that count as restored are events.
    pub(in crate::engine) fn mark_events(&mut self, alerts: &Alerts) {
        self.extensions = Extensions::new(alerts);
        self.inhibitor.extensions = self.extensions.clone();
        for member in self.dispatcher.groups.iter_mut().flatten().flat_map(|it| &mut it.members) {
            member.extension = self.extensions.of(member.id);
        }
    }

    /// Returns true if this state of a stored alert is firing.
    pub(super) fn is_firing(&self, id: AlertId, alert: &Arc<Alert>, now: Timestamp) -> bool {
        self.grace.is_firing(&(alert, self.extensions.of(id)), now)
    }

    /// Handles a clock gap like a startup, except that requests in flight continue, because their
    /// responses may still arrive.
    pub(super) fn gap(&mut self, now: Timestamp, length: Duration) {
        self.begin_grace(now - length, now);
        let has_acknowledgements = self.has_acknowledgements();
        for slot in self.dispatcher.slots() {
            let flush = self.dispatcher.group(slot).and_then(|group| group.flush.as_ref());
            if flush
                .is_some_and(|flush| flush.runs.iter().any(|run| run.state == RunState::InFlight))
            {
                self.dispatcher.change_flush(slot, |flush| {
                    flush.batch.deadline = flush.batch.deadline + length
                });
                self.on_flush(slot, FlushInput::Outdated, now);
            } else {
                self.restart_flush(slot, has_acknowledgements, now);
            }
        }
    }

    /// Replaces a running flush with a new one, because its alerts may have resolved in the
    /// meantime.
    fn restart_flush(&mut self, slot: GroupSlot, has_acknowledgements: bool, now: Timestamp) {
        let flush = self.dispatcher.take_flush(slot);
        if let (Some(flush), Some(group)) = (flush, self.dispatcher.group_mut(slot)) {
            group.absorb_flush(&flush, &mut self.balance);
            self.dispatcher.schedule(slot, Some(now));
        }
        self.resume(slot, has_acknowledgements, now);
        self.sweep_group(slot, now);
    }

    fn has_acknowledgements(&self) -> bool {
        self.silences.iter().any(|(silence, _)| silence.is_acknowledgement())
    }

    fn begin_grace(&mut self, stopped_at: Timestamp, now: Timestamp) {
        self.firings.stop(self.grace, stopped_at);
        self.dispatcher.scheduler.reset(now);
        self.grace = self.grace.after(stopped_at, now);
        self.needs.iter_mut().for_each(|needs| needs.resume(stopped_at, now));
        self.inhibitor.set_grace(self.grace);
        // A timer fires as of its own time, which must not lie in the downtime.
        for slot in self.dispatcher.slots() {
            if let Some(at) =
                self.dispatcher.group(slot).and_then(AggregationGroup::escalation_check)
            {
                let at = at.max(now + Duration::from_nanos(1));
                self.dispatcher.schedule_escalation(slot, Some(at));
            }
        }
    }

    /// Reschedules a group whose tick passed during downtime.
    ///
    /// If it has anything pending, it flushes just after `now`, so that a plan applied at `now`
    /// takes effect first. Otherwise it waits for a push, the end of an event or the end of the
    /// grace period. An acknowledgement may end before that, so with `has_acknowledgements` it waits
    /// one interval.
    fn resume(&mut self, slot: GroupSlot, has_acknowledgements: bool, now: Timestamp) {
        let Some(group) = self.dispatcher.group_mut(slot) else { return };
        if group.next_flush.is_none_or(|at| at > now) {
            return;
        }
        group.awaits_change = !has_pending(group, &self.nflog, now);
        let at = match (group.awaits_change, has_acknowledgements) {
            (false, _) => now + Duration::from_nanos(1),
            (true, true) => self.grace.ends_at().min(now + group.options.group_interval),
            (true, false) => self.grace.ends_at(),
        };

        let events = group.members.iter().filter(|member| member.is_event());
        let ends = events.map(|member| self.grace.end_of(member));
        let at = ends.fold(at, Timestamp::min).max(now + Duration::from_nanos(1));
        self.dispatcher.schedule(slot, Some(at));
    }

    pub(in crate::engine) fn set_clock_back(&mut self, now: Timestamp, by: Duration) {
        self.dispatcher.set_clock_back(now, by);
        self.needs.iter_mut().for_each(|needs| needs.set_clock_back(by));
        self.timeouts.restart();
        self.silences.matches.start_over();
        self.firings.set_clock_back(now);
        self.filled_at = (self.filled_at - by).max(Timestamp::ZERO);
        self.grace.stopped_at = self.grace.stopped_at - by;
        self.grace.previous_run = (self.grace.previous_run.0 - by, self.grace.previous_run.1 - by);
        self.grace.started_at = self.grace.started_at - by;
        self.inhibitor.change(self.grace, |alert| alert.after_clock_step_back(now, by));
        self.maintenance_at = self.maintenance_at.map(|at| at - by);
    }
}

/// Returns true if a request is unconfirmed or a change has not been sent. The flush decides
/// whether it is still worth sending.
fn has_pending(group: &AggregationGroup, nflog: &Nflog, now: Timestamp) -> bool {
    group.members.iter().any(|member| !member.in_doubt().is_empty())
        || (0..).take(group.receiver.integrations.len()).any(|bit| {
            let receipts = Receipts::of(group, bit, nflog);
            group.members.iter().any(|member| !member.orphaned && receipts.has_unsent(member, now))
        })
}
