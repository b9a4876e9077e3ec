//! Fires the timers of local delivery in the order in which they are due.
//!
//! A poll can come late, and a replay of the journal fires hours of timers at once. Both must
//! decide as a punctual run did. So each timer fires as of its own time: a tick that is due at
//! 03:00:30 sees that time, even if the poll is at 03:00:32.
//!
//! *Local delivery* is the built-in Alertmanager. A *tick* is the time at which one of its groups
//! is due to flush.
//!
//! A group's *serial* is the number of its creation, by which the journal identifies it. The
//! *scheduler* decides when each notification request may start.

use super::flush::Phase;
use super::group::AggregationGroup;
use super::local_delivery::LocalDelivery;
use super::pipeline::driver::FlushInput;
use super::scheduler::Step;
use super::timer::{Timer, TimerKind};
use crate::engine::mute::budget::WorkSlice;
use crate::model::Timestamp;

enum Due {
    Maintenance(Timestamp),
    Timer(Timer),
    Scheduler(Timestamp),
}

impl LocalDelivery {
    /// When [`Self::fire`] next has work.
    #[must_use]
    pub fn next_timeout(&self) -> Option<Timestamp> {
        let timer = self.dispatcher.first_timer().map(|timer| timer.at);
        timer.into_iter().chain(self.maintenance_at).chain(self.dispatcher.scheduler.wake_at).min()
    }

    fn first_due(&self, now: Timestamp) -> Option<Due> {
        let at = self.next_timeout().filter(|at| *at <= now)?;
        Some(match self.dispatcher.first_timer().filter(|timer| timer.at == at) {
            Some(timer) => Due::Timer(timer),
            None if self.maintenance_at == Some(at) => Due::Maintenance(at),
            None => Due::Scheduler(at),
        })
    }

    /// Fires the earliest timer that is due at `now`, as of that timer's own time. Returns false if
    /// none is due.
    pub fn fire(&mut self, now: Timestamp) -> bool {
        let Some(due) = self.first_due(now) else { return false };
        if let Due::Timer(timer) = &due {
            // Remove it first: a timer that its handler left in place would fire forever.
            self.dispatcher.timers.remove(timer);
        }

        let (Due::Maintenance(at) | Due::Scheduler(at) | Due::Timer(Timer { at, .. })) = due;
        match due {
            Due::Maintenance(_) => self.maintain(at),
            Due::Scheduler(_) => {}
            Due::Timer(Timer { kind, slot, .. }) => match kind {
                TimerKind::Tick => self.tick(slot, at),
                TimerKind::Deadline => self.on_flush(slot, FlushInput::TimedOut, at),
                TimerKind::Settled => self.on_flush(slot, FlushInput::Start, at),
                TimerKind::Waited => {
                    self.adopt_for(slot, at);
                    self.on_flush(slot, FlushInput::WaitEnded, at);
                }
                TimerKind::Escalation => self.escalate_due(slot, at),
                TimerKind::Retry(run_index) => {
                    self.on_flush(slot, FlushInput::Retry(run_index), at)
                }
            },
        }

        self.run_scheduler(at);
        true
    }

    /// The group whose tick is the next timer that is due.
    pub(in crate::engine) fn next_to_flush(&self, now: Timestamp) -> Option<&AggregationGroup> {
        match self.first_due(now)? {
            Due::Timer(Timer { kind: TimerKind::Tick, slot, .. }) => self.dispatcher.group(slot),
            _ => None,
        }
    }

    /// Starts and abandons the requests that are due. Follows every change to the flushes.
    pub(super) fn run_scheduler(&mut self, now: Timestamp) {
        while let Some(step) =
            self.dispatcher.scheduler.next(&self.outbox, self.plan.as_deref(), now)
        {
            match step {
                Step::Start(slot, index) => self.on_flush(slot, FlushInput::Turn(index), now),
                Step::Abandon(slot, index) => self.on_flush(slot, FlushInput::Hung(index), now),
            }
        }
    }

    /// The serial of the group whose timer is due next, if firing it will run the silence stage.
    pub(in crate::engine) fn next_silence_check(&self, now: Timestamp) -> Option<u64> {
        let Due::Timer(timer) = self.first_due(now)? else { return None };
        let is_idle =
            || self.dispatcher.group(timer.slot).is_some_and(|group| group.flush.is_none());
        let runs_silences = match timer.kind {
            TimerKind::Tick => is_idle(),
            TimerKind::Settled => true,
            TimerKind::Deadline
            | TimerKind::Waited
            | TimerKind::Retry(_)
            | TimerKind::Escalation => false,
        };
        (runs_silences && self.cluster.settled).then_some(timer.serial)
    }

    /// Compares the alerts of the next due group with new silences, within `slice`. Returns true if
    /// no comparison is left.
    pub(in crate::engine) fn compare_due_group(
        &mut self,
        now: Timestamp,
        slice: &mut WorkSlice,
    ) -> bool {
        let Some(timer) = self.dispatcher.first_timer() else { return true };
        let Some(group) = self.dispatcher.group(timer.slot) else { return true };
        self.silences.compare(
            group.members.iter().map(|member| (member.id, &member.alert.labels)),
            now,
            slice,
        )
    }

    /// Postpones the next due group until `until`. Returns false if its serial is not `serial`.
    pub(in crate::engine) fn wait(&mut self, serial: u64, until: Timestamp) -> bool {
        let Some(timer) = self.dispatcher.first_timer().filter(|timer| timer.serial == serial)
        else {
            return false;
        };
        match timer.kind {
            TimerKind::Tick => self.dispatcher.schedule(timer.slot, Some(until)),
            _ => self
                .dispatcher
                .change_flush(timer.slot, |flush| flush.phase = Phase::Settled(until)),
        }
        true
    }
}
