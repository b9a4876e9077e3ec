//! More notifications than may be under way: who finds no room is queued, and follows as soon as a request ends.
//!
//! Nobody is queued for longer than a flush has. Then the group flushes anew and keeps its place: its other integrations hear
//! what has happened since, and what is sent in the end is no older than a retry would be.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::dispatch::GroupSlot;
use super::flush::{Context, Flush, FlushEvent};
use super::local_delivery::LocalDelivery;
use super::pipeline::retry::scatter;
use super::run::RunState;
use crate::model::{IntegrationId, Timestamp};

/// By how much the members of a cluster shuffle their queues, and so for how long later ones may come first.
const SHUFFLE_MILLIS: u64 = 60_000;

/// Since when a group counts as queued that comes now. All members of a cluster have the same groups: in the same order each
/// would send just what the first is sending.
pub(super) fn queued_since(context: &Context<'_>) -> Timestamp {
    match u64::from(context.cluster.position) {
        0 => context.now,
        position => {
            context.now
                + Duration::from_millis(
                    scatter(context.group.serial ^ (position << 48)) % SHUFFLE_MILLIS,
                )
        }
    }
}

/// The runs that are queued, for each integration. Like the timers, it follows from the flushes.
#[derive(Debug, Default)]
pub(super) struct Turns(BTreeMap<IntegrationId, BTreeSet<Turn>>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    since: Timestamp,
    serial: u64,
    slot: GroupSlot,
    /// Of the run in its flush.
    place: u8,
}

impl Turns {
    pub(super) fn add(&mut self, serial: u64, slot: GroupSlot, flush: &Flush) {
        for (integration, turn) in turns_of(serial, slot, flush) {
            self.0.entry(integration.clone()).or_default().insert(turn);
        }
    }

    pub(super) fn remove(&mut self, serial: u64, slot: GroupSlot, flush: &Flush) {
        for (integration, turn) in turns_of(serial, slot, flush) {
            if self
                .0
                .get_mut(integration)
                .is_some_and(|queue| queue.remove(&turn) && queue.is_empty())
            {
                self.0.remove(integration);
            }
        }
    }
}

impl LocalDelivery {
    /// Gives the room that there is to those who are queued.
    pub(super) fn take_turns(&mut self, now: Timestamp) {
        while let Some(turn) = self.next_turn() {
            self.on_flush(turn.slot, FlushEvent::Retry(turn.place), now);
        }
    }

    /// Who has been queued for longest, of the integrations that have room.
    fn next_turn(&self) -> Option<Turn> {
        let most = self.plan.as_ref()?.options().max_requests;
        let queues = self
            .dispatcher
            .turns
            .0
            .iter()
            .filter(|(integration, _)| self.outbox.has_room(integration, most));
        queues.filter_map(|(_, queue)| queue.first()).min().copied()
    }
}

fn turns_of(
    serial: u64,
    slot: GroupSlot,
    flush: &Flush,
) -> impl Iterator<Item = (&IntegrationId, Turn)> {
    (0_u8..).zip(&flush.runs).filter_map(move |(place, run)| match run.state {
        RunState::Queued(since) => Some((&run.integration, Turn { since, serial, slot, place })),
        _ => None,
    })
}
