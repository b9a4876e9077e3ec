//! One integration's runs, in the orders in which they may start or be abandoned.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::hangs::Responses;
use super::pace::{Pace, Pause};
use crate::engine::dispatch::flush::{IntegrationRun, RunState};
use crate::engine::dispatch::group::GroupSlot;
use crate::model::Timestamp;

/// How long a page goes before the lane's other retries. In a cluster, it competes with the peers'
/// backlogs once their pauses have ended, and may need many attempts.
const FRESH_FOR: Duration = Duration::from_mins(2);
/// How long a rate-limited page makes lanes with a backlog pause.
const URGENT_FOR: Duration = Duration::from_secs(15);
/// More waiting retries than this are a backlog.
const MAX_WITHOUT_BACKLOG: usize = 10;

/// A run, by its index in its group's flush. Older groups come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RunRef {
    pub(super) serial: u64,
    pub(super) slot: GroupSlot,
    pub(super) index: u8,
}

/// Orders the runs that may start, also across lanes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    New(Reverse<Timestamp>),
    Fresh(Reverse<Timestamp>),
    Turn(Timestamp),
}

/// What a lane has learned from responses. Snapshots store this type.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct LaneState {
    pub(super) pace: Pace,
    pause: Pause,
    pub(super) responses: Responses,
    /// The newest page that an earlier peer has yet to deliver: its group key, and when it came due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) awaited: Option<(Arc<str>, Timestamp)>,
}

#[derive(Debug, Default)]
pub(super) struct IntegrationLane {
    pub(super) state: LaneState,
    /// The first requests of pages that wait for an open file, newest first.
    new: BTreeSet<(Reverse<Timestamp>, RunRef)>,
    /// The other queued runs, by their place.
    turns: BTreeSet<(Timestamp, RunRef)>,
    /// The pages among those, newest first and then by their place.
    pages: BTreeSet<(Reverse<Timestamp>, Timestamp, RunRef)>,
    /// The unfinished pages that were last rejected by a rate limit, by when they came due.
    limited: BTreeSet<(Timestamp, RunRef)>,
    /// Those among them that are waiting out a `Retry-After`.
    deferred: BTreeSet<(Timestamp, RunRef)>,
    /// The requests that may be abandoned, by their start: ordinary ones, and those of slow groups.
    watched: [BTreeSet<(Timestamp, RunRef)>; 2],
    backing_off: usize,
    unfinished: usize,
}

impl IntegrationLane {
    /// Adds a run to the sets that it belongs in, or removes it from them.
    pub(super) fn index(&mut self, at: RunRef, run: &IntegrationRun, is_added: bool) {
        fn set<T: Ord>(set: &mut BTreeSet<T>, item: T, is_added: bool) {
            _ = if is_added { set.insert(item) } else { set.remove(&item) };
        }
        let count = |count: &mut usize| *count = if is_added { *count + 1 } else { *count - 1 };
        count(&mut self.unfinished);
        let ticket = &run.ticket;
        if let Some(due_at) = ticket.due_at.filter(|_| ticket.is_limited) {
            set(&mut self.limited, (due_at, at), is_added);
            if matches!(run.state, RunState::BackOff(_)) {
                set(&mut self.deferred, (due_at, at), is_added);
            }
        }
        match run.state {
            RunState::Queued(place) if ticket.is_new => {
                set(&mut self.new, (Reverse(place), at), is_added);
            }
            RunState::Queued(place) => {
                set(&mut self.turns, (place, at), is_added);
                if let Some(due_at) = ticket.due_at {
                    set(&mut self.pages, (Reverse(due_at), place, at), is_added);
                }
            }
            RunState::InFlight if run.is_watched => {
                if let Some(watched) = self.watched.get_mut(usize::from(ticket.abandoned)) {
                    set(watched, (run.started, at), is_added);
                }
            }
            RunState::BackOff(_) => count(&mut self.backing_off),
            _ => {}
        }
    }

    /// Returns true if no run is waiting for its turn, and none would have to.
    pub(super) fn is_clear(&self) -> bool {
        self.turns.is_empty() && !self.state.pace.is_limited()
    }

    pub(super) fn is_idle(&self, now: Timestamp) -> bool {
        self.unfinished == 0 && self.state.pace.has_expired(now)
    }

    fn waiting(&self) -> usize {
        self.turns.len() + self.backing_off
    }

    /// If it is retrying an urgent page: how many retries it has, and until when the page is urgent.
    pub(super) fn urgency(&self, now: Timestamp) -> Option<(usize, Timestamp)> {
        let until = self.limited.last()?.0 + URGENT_FOR;
        (until > now).then_some((self.waiting(), until))
    }

    /// Until when an earlier peer may be retrying an urgent page of this lane.
    pub(super) fn peer_urgency(&self, now: Timestamp) -> Option<Timestamp> {
        Some(self.state.awaited.as_ref()?.1 + URGENT_FOR).filter(|until| *until > now)
    }

    /// Pauses a backlog while a smaller lane or a peer has an urgent page, because they often share a
    /// rate limit. Returns when the pause ends at the latest.
    pub(super) fn make_room(
        &mut self,
        urgent: &[(usize, Timestamp)],
        at_peer: Option<Timestamp>,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let waiting = self.waiting();
        // The end of a rate-limited backlog still takes every token.
        let takes_tokens = self.state.pace.is_limited() && self.urgency(now).is_none();
        let has_backlog = waiting > MAX_WITHOUT_BACKLOG || takes_tokens;
        let smaller = urgent.iter().filter(|(other, _)| has_backlog && *other < waiting);
        let until = smaller.map(|(_, until)| *until).chain(at_peer.filter(|_| takes_tokens)).max();
        self.state.pause.update(until, now)
    }

    /// The run that starts next, and the earliest time for that.
    pub(super) fn next_turn(&self, now: Timestamp) -> Option<(Timestamp, (Rank, RunRef))> {
        if let Some((place, run)) = self.new.first() {
            return Some((now, (Rank::New(*place), *run)));
        }
        if self.state.pause.is_active() {
            return None;
        }
        let fresh = self.pages.first().filter(|(due_at, ..)| due_at.0 + FRESH_FOR > now);
        // An older notification would take the token that a page was told to wait for.
        let deferred = self.deferred.last().map(|(at, _)| *at).filter(|at| *at + FRESH_FOR > now);
        if deferred > fresh.map(|(due_at, ..)| due_at.0) {
            return None;
        }
        let turn = match fresh {
            Some((due_at, _, run)) => (Rank::Fresh(*due_at), *run),
            None => self.turns.first().map(|(place, run)| (Rank::Turn(*place), *run))?,
        };
        Some((self.state.pace.next_start(fresh.is_some()), turn))
    }

    /// The request that is abandoned next unless a response arrives, and when.
    pub(super) fn next_hang(&self) -> Option<(Timestamp, RunRef)> {
        let ([ordinary, slow], responses) = (&self.watched, &self.state.responses);
        let hung = ordinary.first().map(|(started, run)| (responses.hung_at(*started), *run));
        let passed =
            slow.first().and_then(|(started, run)| Some((responses.passed_at(*started)?, *run)));
        hung.into_iter().chain(passed).min()
    }
}
