//! The scheduler: decides when the requests of all groups start, and when one is abandoned.
//!
//! In Alertmanager, each group retries alone. If 500 groups hit Slack's rate limit, their retries
//! keep it exhausted, and a new page competes with them all. So tocsin gives each integration one
//! queue, its [`IntegrationLane`], in which a new page goes first. A request that seems to hang is
//! *abandoned*, and sent again.
//!
//! `backoff`, `pace` and `hangs` have the rules, and `docs/dev/paging.md` their effects.
//!
//! A *run* is one flush's notification to one integration, with its retries. Its [`Ticket`] has its
//! place in the lane.

mod backoff;
mod hangs;
mod jitter;
mod lane;
mod pace;
pub(super) mod ticket;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub(super) use self::jitter::shuffle;
use self::lane::{IntegrationLane, LaneState, RunRef};
pub(crate) use self::ticket::Ticket;
use super::flush::{Flush, IntegrationRun};
use super::group::GroupSlot;
use super::outbox::Outbox;
use crate::engine::routing::plan::Plan;
use crate::engine::routing::root::Root;
use crate::model::{DeliveryOutcome, IntegrationId, LogKey, Timestamp};

#[derive(Debug, Default)]
pub(crate) struct Scheduler {
    /// The integrations that have a running request, a waiting one or a recent rate limit.
    lanes: BTreeMap<IntegrationId, IntegrationLane>,
    /// When time alone next lets a request start or abandons one.
    pub(super) wake_at: Option<Timestamp>,
}

#[derive(Serialize, Deserialize)]
pub(in crate::engine) struct StoredScheduler(Option<Timestamp>, Vec<(IntegrationId, LaneState)>);

/// What to do with a run, given by its group and its index in the group's flush.
pub(super) enum Step {
    Start(GroupSlot, u8),
    Abandon(GroupSlot, u8),
}

impl Scheduler {
    pub(super) fn add(&mut self, serial: u64, slot: GroupSlot, flush: &Flush) {
        for (index, run) in (0..).zip(&flush.runs).filter(|(_, run)| !run.is_done()) {
            self.lane(&run.integration).index(RunRef { serial, slot, index }, run, true);
        }
    }

    pub(super) fn remove(&mut self, serial: u64, slot: GroupSlot, flush: &Flush) {
        for (index, run) in (0..).zip(&flush.runs).filter(|(_, run)| !run.is_done()) {
            self.lane(&run.integration).index(RunRef { serial, slot, index }, run, false);
        }
    }

    fn lane(&mut self, integration: &IntegrationId) -> &mut IntegrationLane {
        self.lanes.entry(integration.clone()).or_default()
    }

    pub(super) fn is_limited(&self) -> bool {
        self.lanes.values().any(IntegrationLane::is_limited)
    }

    /// Makes room for a page that an earlier peer sends, until [`Self::peer_notified`].
    pub(super) fn await_peer(&mut self, run: &IntegrationRun, group: &Arc<str>, now: Timestamp) {
        self.lane(&run.integration).state.awaited = Some((Arc::clone(group), now));
    }

    pub(super) fn peer_notified(&mut self, key: &LogKey) {
        if let Some(lane) = self.lanes.get_mut(&key.integration) {
            lane.state.awaited.take_if(|(group, _)| *group == key.group_key);
        }
    }

    pub(super) fn started(&mut self, run: &IntegrationRun) {
        if run.ticket.is_limited {
            self.lane(&run.integration).paced_started(run.started);
        }
    }

    /// Learns from the end of a request.
    pub(super) fn ended(
        &mut self,
        run: &IntegrationRun,
        outcome: &DeliveryOutcome,
        now: Timestamp,
    ) {
        let lane = self.lane(&run.integration);
        lane.state.responses.ended(run.started, outcome, now);
        if run.ticket.is_limited {
            lane.paced_ended(run, outcome, now);
        }
    }

    /// When a request in flight is abandoned, unless the lane gets a response first.
    pub(in crate::engine) fn abandons_at(&self, run: &IntegrationRun) -> Timestamp {
        match self.lanes.get(&run.integration) {
            Some(lane) if run.ticket.abandoned == 0 => lane.state.responses.hung_at(run.started),
            _ => Timestamp::MAX,
        }
    }

    /// The next step that is due at `now`. Otherwise sets `wake_at`.
    pub(super) fn next(
        &mut self,
        outbox: &Outbox,
        plan: Option<&Plan>,
        now: Timestamp,
    ) -> Option<Step> {
        self.lanes.values_mut().for_each(|lane| lane.expire_pace(now));
        self.lanes.retain(|_, lane| !lane.is_idle());

        // Receivers often share a rate limit, so all lanes of a route tree pause for an earlier
        // peer.
        let root_of =
            |id: &IntegrationId| plan.map_or(Root::Main, |it| it.root_of_receiver(&id.receiver));
        let mut paused_until = [Timestamp::ZERO; 2];
        for (id, lane) in &self.lanes {
            if let Some(until) = lane.peer_is_urgent_until() {
                let paused = &mut paused_until[root_of(id) as usize];
                *paused = until.max(*paused);
            }
        }

        let mut first = None;
        self.wake_at = None;
        for (integration, lane) in &self.lanes {
            match lane.next_hang() {
                Some((at, run)) if at <= now => return Some(Step::Abandon(run.slot, run.index)),
                Some((at, _)) => keep_least(&mut self.wake_at, at),
                None => {}
            }

            let mut turn = lane.next_ready();
            match lane.next_paced(paused_until[root_of(integration) as usize], now) {
                Some((at, _)) if at > now => keep_least(&mut self.wake_at, at),
                Some((_, paced)) => keep_least(&mut turn, paced),
                None => {}
            }
            if let Some(turn) = turn
                && plan.is_some_and(|plan| outbox.has_capacity(integration, plan))
            {
                keep_least(&mut first, turn);
            }
        }

        first.map(|(_, run)| Step::Start(run.slot, run.index))
    }

    /// What a snapshot stores. The rest is derived from the flushes.
    pub(in crate::engine) fn stored(&self) -> StoredScheduler {
        let lanes = self.lanes.iter().filter(|(_, lane)| lane.state != LaneState::default());
        let states = lanes.map(|(integration, lane)| (integration.clone(), lane.state.clone()));
        StoredScheduler(self.wake_at, states.collect())
    }

    pub(in crate::engine) fn restore(&mut self, StoredScheduler(wake_at, states): StoredScheduler) {
        self.wake_at = wake_at;
        for (integration, state) in states {
            self.lane(&integration).state = state;
        }
    }

    /// Forgets what the lanes have learned, after downtime or a step of the clock. The requests in
    /// flight get their full time again.
    pub(super) fn reset(&mut self, now: Timestamp) {
        for lane in self.lanes.values_mut() {
            lane.state = LaneState::default();
            lane.state.responses.add(Timestamp::ZERO, now);
        }
    }
}

fn keep_least<T: Ord>(least: &mut Option<T>, value: T) {
    if least.as_ref().is_none_or(|least| value < *least) {
        *least = Some(value);
    }
}
