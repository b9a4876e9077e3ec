//! The scheduler: decides when the requests of all groups start, and when one is abandoned.
//!
//! Groups share their integration's rate limit and capacity, so each integration has a [`IntegrationLane`].
//! A lane indexes the runs of the running flushes, and orders them by their [`Ticket`]s.
//! `docs/paging.md` has the rules.

mod backoff;
mod hangs;
mod lane;
mod pace;
pub(super) mod ticket;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub(super) use self::backoff::shuffle;
use self::lane::{IntegrationLane, LaneState, RunRef};
pub(crate) use self::ticket::Ticket;
use super::flush::{Flush, IntegrationRun};
use super::group::GroupSlot;
use super::outbox::Outbox;
use crate::model::{DeliveryOutcome, IntegrationId, LogKey, Timestamp};

#[derive(Debug, Default)]
pub(crate) struct Scheduler {
    /// The integrations that have a running request, a waiting one or a recent rate limit.
    lanes: BTreeMap<IntegrationId, IntegrationLane>,
    /// When time alone next lets a request start or abandons one.
    pub(super) wake_at: Option<Timestamp>,
    /// Set while records are replayed that predate the scheduler; see `persist::legacy::v4`.
    pub(in crate::engine) is_suspended: bool,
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

    /// Returns true if a run's first request passes no one by starting now.
    pub(super) fn admits(&self, run: &IntegrationRun) -> bool {
        run.ticket.is_new || self.lanes.get(&run.integration).is_none_or(IntegrationLane::is_clear)
    }

    pub(super) fn is_limited(&self) -> bool {
        self.lanes.values().any(|lane| lane.state.pace.is_limited())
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
        if !run.ticket.is_new {
            self.lane(&run.integration).state.pace.started(run.started);
        }
    }

    /// Learns from the end of a request.
    pub(super) fn ended(
        &mut self,
        run: &IntegrationRun,
        outcome: &DeliveryOutcome,
        now: Timestamp,
    ) {
        if !self.is_suspended {
            let state = &mut self.lane(&run.integration).state;
            state.pace.ended(run.started, outcome, now);
            state.responses.ended(run.started, outcome, now);
        }
    }

    /// When a request in flight is abandoned, unless the lane gets a response first.
    pub(in crate::engine) fn abandons_at(&self, run: &IntegrationRun) -> Timestamp {
        let lane = self.lanes.get(&run.integration).filter(|_| run.ticket.abandoned == 0);
        lane.map_or(Timestamp::MAX, |lane| lane.state.responses.hung_at(run.started))
    }

    /// The next step that is due at `now`. Otherwise sets `wake_at`.
    pub(super) fn next(&mut self, outbox: &Outbox, limit: usize, now: Timestamp) -> Option<Step> {
        self.lanes.retain(|_, lane| !lane.is_idle(now));
        let urgent: Vec<(usize, Timestamp)> =
            self.lanes.values().filter_map(|lane| lane.urgency(now)).collect();
        let at_peer = self.lanes.values().filter_map(|lane| lane.peer_urgency(now)).max();
        let (mut first, mut wake_at) = (None, Timestamp::MAX);
        for (integration, lane) in &mut self.lanes {
            match lane.next_hang() {
                Some((at, run)) if at <= now => return Some(Step::Abandon(run.slot, run.index)),
                Some((at, _)) => wake_at = wake_at.min(at),
                None => {}
            }
            let paused_until = lane.make_room(&urgent, at_peer, now);
            wake_at = wake_at.min(paused_until.unwrap_or(wake_at));
            match lane.next_turn(now) {
                Some((at, _)) if at > now => wake_at = wake_at.min(at),
                Some((_, turn)) if outbox.has_capacity(integration, limit) => {
                    first = Some(first.map_or(turn, |first| turn.min(first)));
                }
                _ => {}
            }
        }
        self.wake_at = (wake_at < Timestamp::MAX).then_some(wake_at);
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
