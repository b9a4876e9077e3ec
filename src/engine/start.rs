//! A start, a gap, and a clock that was set back: when groups are due after it.

use std::time::Duration;

use super::action::Cluster;
use super::dispatch::GroupSlot;
use super::flush::FlushEvent;
use super::group::AggregationGroup;
use super::local_delivery::LocalDelivery;
use super::memory::LastNotified;
use super::nflog::Nflog;
use super::run::RunState;
use crate::model::Timestamp;

impl LocalDelivery {
    /// We start: what was in flight had no answer, and the rest of its flush is decided anew.
    pub(super) fn start(&mut self, now: Timestamp, stopped_at: Timestamp, cluster: Cluster) {
        self.cluster = cluster;
        self.remember(stopped_at, now);
        self.outbox.is_closed = false;
        self.outbox.forget_all();
        self.outbox.clear_actions();
        for slot in self.dispatcher.slots() {
            self.decide_anew(slot, now);
        }
        self.maintenance_at = self.maintenance_at.map(|at| at.max(now));
    }

    /// Time passed of which we know nothing. Requests in flight go on: their answers may still come.
    pub(super) fn gap(&mut self, now: Timestamp, length: Duration) {
        self.remember(now - length, now);
        for slot in self.dispatcher.slots() {
            let flush = self.dispatcher.group(slot).and_then(|group| group.flush.as_ref());
            if flush
                .is_some_and(|flush| flush.runs.iter().any(|run| run.state == RunState::InFlight))
            {
                self.dispatcher.change_flush(slot, |flush| {
                    flush.content.deadline = flush.content.deadline + length
                });
                self.on_flush(slot, FlushEvent::Outdated, now);
            } else {
                self.decide_anew(slot, now);
            }
        }
    }

    /// What a flush had to say may be over by now: another one looks.
    fn decide_anew(&mut self, slot: GroupSlot, now: Timestamp) {
        let flush = self.dispatcher.take_flush(slot);
        if let (Some(flush), Some(group)) = (flush, self.dispatcher.group_mut(slot)) {
            group.take_back(&flush, &mut self.balance);
            self.dispatcher.schedule(slot, Some(now));
        }
        self.resume(slot, now);
        self.sweep_group(slot, now);
    }

    fn remember(&mut self, stopped_at: Timestamp, now: Timestamp) {
        self.memory = self.memory.after(stopped_at, now);
        self.coverage.iter_mut().for_each(|coverage| coverage.resume(stopped_at, now));
        self.inhibitor.remember(self.memory);
    }

    /// A group whose time came while we were away flushes just after now if it owes anything, or has to forget it: a plan
    /// that is applied at the same moment decides about it. Else it waits until something is heard of it.
    fn resume(&mut self, slot: GroupSlot, now: Timestamp) {
        let Some(group) = self.dispatcher.group_mut(slot) else { return };
        if group.next_flush.is_none_or(|at| at > now) {
            return;
        }
        group.awaits_change = !owes(group, &self.nflog, now);
        let at =
            if group.awaits_change { self.memory.ends_at() } else { now + Duration::from_nanos(1) };
        self.dispatcher.schedule(slot, Some(at));
    }
}

/// Whether an integration has not answered its last notification, or is owed a first page. That may be too late.
fn owes(group: &AggregationGroup, nflog: &Nflog, now: Timestamp) -> bool {
    let members = || group.members.iter().filter(|member| !member.orphaned);
    group.members.iter().any(|member| member.unconfirmed != 0)
        || (0..).zip(&group.receiver.integrations).any(|(bit, (integration, _))| {
            let last = LastNotified::of(nflog.get(&group.key, integration));
            members().any(|member| {
                let is_pending = member.pending & (1 << bit) != 0 && !last.has_firing(member.hash);
                is_pending || last.owes_first_page(&member.alert, member.hash, now)
            })
        })
}
