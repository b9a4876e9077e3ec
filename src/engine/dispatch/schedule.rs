//! Keeps the dispatcher's timers in step with its groups and flushes.
//!
//! All timers are in one sorted queue, so that the next one is found without visiting every group.
//! A time that changed only in its group would fire at its old value, or never. So every change of
//! a tick or a flush goes through these methods.
//!
//! A *tick* is the time at which a group is due to flush. A *run* is one flush's notification to
//! one integration, with its retries.

use std::time::Duration;

use super::dispatcher::Dispatcher;
use super::flush::{Flush, Phase, RunState};
use super::group::{AggregationGroup, GroupSlot};
use super::pipeline::settle;
use super::timer::{Timer, TimerKind, flush_timers};
use crate::model::Timestamp;

impl Dispatcher {
    /// Sets or clears a group's next tick.
    pub(crate) fn schedule(&mut self, slot: GroupSlot, at: Option<Timestamp>) {
        let Some(group) = self.groups.get_mut(slot as usize).and_then(Option::as_deref_mut) else {
            return;
        };
        let serial = group.serial;
        let timer = |at| Timer { at, serial, kind: TimerKind::Tick, slot };
        if let Some(old) = group.next_flush {
            self.timers.remove(&timer(old));
        }
        group.next_flush = at;
        if let Some(at) = at {
            self.timers.insert(timer(at));
        }
    }

    /// Sets or clears a source group's next escalation check. Frees its clocks if none is running.
    pub(crate) fn schedule_escalation(&mut self, slot: GroupSlot, at: Option<Timestamp>) {
        let Some(group) = self.groups.get_mut(slot as usize).and_then(Option::as_deref_mut) else {
            return;
        };
        let serial = group.serial;
        let timer = |at| Timer { at, serial, kind: TimerKind::Escalation, slot };
        let Some(clocks) = &mut group.clocks else { return };
        if let Some(old) = std::mem::replace(&mut clocks.check_at, at) {
            self.timers.remove(&timer(old));
        }
        if clocks.started.is_empty() {
            group.clocks = None;
        } else {
            self.timers.extend(at.map(timer));
        }
    }

    /// Stores a running flush in its group, and registers its timers and runs.
    pub(crate) fn put_flush(&mut self, slot: GroupSlot, flush: Box<Flush>) {
        let Some(group) = self.groups.get_mut(slot as usize).and_then(Option::as_deref_mut) else {
            return;
        };
        self.timers.extend(flush_timers(group.serial, slot, &flush));
        self.scheduler.add(group.serial, slot, &flush);
        group.flush = Some(flush);
    }

    /// Takes the running flush out of its group, and unregisters its timers and runs.
    pub(crate) fn take_flush(&mut self, slot: GroupSlot) -> Option<Box<Flush>> {
        let group = self.groups.get_mut(slot as usize).and_then(Option::as_deref_mut)?;
        let flush = group.flush.take()?;
        for timer in flush_timers(group.serial, slot, &flush) {
            self.timers.remove(&timer);
        }
        self.scheduler.remove(group.serial, slot, &flush);
        Some(flush)
    }

    /// Changes a running flush and updates its timers.
    pub(crate) fn change_flush(&mut self, slot: GroupSlot, change: impl FnOnce(&mut Flush)) {
        if let Some(mut flush) = self.take_flush(slot) {
            change(&mut flush);
            self.put_flush(slot, flush);
        }
    }

    /// Lets the flushes continue that were waiting for the cluster to settle.
    pub(crate) fn settled(&mut self, now: Timestamp) {
        for slot in self.slots() {
            self.change_flush(slot, |flush| settle::release(flush, now));
        }
    }

    pub(crate) fn first_timer(&self) -> Option<Timer> {
        self.timers.first().copied()
    }

    /// Moves all times back with the clock.
    pub(crate) fn set_clock_back(&mut self, now: Timestamp, by: Duration) {
        self.scheduler.reset(now);
        for group in self.groups.iter_mut().flatten() {
            for member in &mut group.members {
                member.alert = member.alert.after_clock_step_back(now, by);
                member.firing.set_clock_back(now);
            }
            group.unconfirmed_at = (group.unconfirmed_at - by).max(Timestamp::ZERO);
            group.flushed_at = group.flushed_at.min(now);
            group.tickets.iter_mut().for_each(|(_, ticket)| ticket.set_clock_back(by));
            group.clocks.iter_mut().for_each(|clocks| clocks.set_back(by));
        }

        for slot in self.slots() {
            let next = self.group(slot).and_then(|group| group.next_flush);
            self.schedule(slot, next.map(|at| at - by));
            let check = self.group(slot).and_then(AggregationGroup::escalation_check);
            self.schedule_escalation(slot, check.map(|at| at - by));

            self.change_flush(slot, |flush| {
                let content = &mut flush.batch;
                content.at = content.at - by;
                content.deadline = content.deadline - by;
                content
                    .alerts
                    .iter_mut()
                    .for_each(|alert| alert.alert = alert.alert.after_clock_step_back(now, by));
                if let Phase::Waiting(until) | Phase::Settled(until) = &mut flush.phase {
                    *until = *until - by;
                }
                for run in &mut flush.runs {
                    run.started = run.started - by;
                    run.ticket.set_clock_back(by);
                    run.unconfirmed_at = run.unconfirmed_at.map(|at| at - by);
                    if let RunState::BackOff(at) | RunState::Queued(at) = &mut run.state {
                        *at = *at - by;
                    }
                }
            });
        }
    }
}
