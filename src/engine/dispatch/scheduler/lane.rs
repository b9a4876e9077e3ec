//! The queue of one integration, its *lane*: which request starts next, and which is abandoned
//! next.
//!
//! In arrival order, a new page would wait behind a whole storm. Suppose that 500 groups are queued
//! behind Slack's rate limit, and another alert fires. Its first request starts at once. If that is
//! rate-limited too, it goes to the front of the queue for 2m.
//!
//! A *run* is one group's notification to the integration. A queued run waits for one of two
//! things. If its last request was rate-limited, it waits in the *paced* queue, whose requests
//! start one *gap* apart. Otherwise it is *ready*, and waits only for a free connection, of which
//! the open file limit allows only so many.
//!
//! A *page* is a notification with a new firing alert, unlike a repeat or a resolve. A run's
//! *place* is the time by which it is queued. A request that seems to hang is *abandoned*, and sent
//! again.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::hangs::Responses;
use super::pace::Pace;
use crate::engine::dispatch::flush::{IntegrationRun, RunState};
use crate::engine::dispatch::group::GroupSlot;
use crate::model::{DeliveryOutcome, Timestamp};

/// How long a page goes first in the paced queue. In a cluster, it competes with the peers'
/// backlogs once their pauses have ended, and may need many attempts.
const FIRST_FOR: Duration = Duration::from_mins(2);
/// How long a page shortens the gap, gives no turn to other requests, and pauses later peers.
const URGENT_FOR: Duration = Duration::from_secs(15);

/// A run, by its index in its group's flush. Older groups come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RunRef {
    pub(super) serial: u64,
    pub(super) slot: GroupSlot,
    pub(super) index: u8,
}

/// Orders pages newest first: by a time at which they came due, and then by `Ticket::starts_at`.
type Newest = Reverse<(Timestamp, Timestamp)>;

/// The newest comes first, and then the one with the earlier place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PacedPage {
    age: Newest,
    place: Timestamp,
    run: RunRef,
}

/// Orders the runs that need an open file, also across lanes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StartOrder {
    /// A page's first request.
    NewPage(Newest),
    /// Any other request, by its place.
    Other(Timestamp),
}

/// What a lane has learned from responses. Snapshots store this type.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct LaneState {
    /// `None` while the paced queue is idle.
    pace: Option<Pace>,
    /// Whether the first page was just rejected, so that the longest wait goes next. A destination
    /// that rejects everything then cannot block the integration's others.
    skips_first: bool,
    pub(super) responses: Responses,
    /// The newest page that an earlier peer has yet to deliver: its group key, and when it came due.
    pub(super) awaited: Option<(Arc<str>, Timestamp)>,
}

#[derive(Debug, Default)]
pub(super) struct IntegrationLane {
    pub(super) state: LaneState,
    /// The runs that wait only for an open file.
    ready: BTreeSet<(StartOrder, RunRef)>,
    /// The paced queue, by place.
    paced: BTreeSet<(Timestamp, RunRef)>,
    /// The pages in the paced queue.
    paced_pages: BTreeSet<PacedPage>,
    /// The requests that may be abandoned, by their start: ordinary ones, and those of slow groups.
    watched: [BTreeSet<(Timestamp, RunRef)>; 2],
    unfinished: usize,
}

impl IntegrationLane {
    /// Adds a run to the sets that it belongs in, or removes it from them.
    pub(super) fn index(&mut self, run_ref: RunRef, run: &IntegrationRun, is_added: bool) {
        fn set<T: Ord>(set: &mut BTreeSet<T>, item: T, is_added: bool) {
            _ = if is_added { set.insert(item) } else { set.remove(&item) };
        }

        self.unfinished = if is_added { self.unfinished + 1 } else { self.unfinished - 1 };
        let ticket = &run.ticket;
        match run.state {
            RunState::Queued(place) if ticket.is_new => {
                let rank = StartOrder::NewPage(Reverse((place, ticket.starts_at)));
                set(&mut self.ready, (rank, run_ref), is_added);
            }
            RunState::Queued(place) if ticket.is_limited => {
                set(&mut self.paced, (place, run_ref), is_added);
                if let Some(due_at) = ticket.due_at {
                    let page =
                        PacedPage { age: Reverse((due_at, ticket.starts_at)), place, run: run_ref };
                    set(&mut self.paced_pages, page, is_added);
                }
            }
            RunState::Queued(place) => {
                set(&mut self.ready, (StartOrder::Other(place), run_ref), is_added)
            }
            RunState::InFlight if run.is_watched => {
                if let Some(watched) = self.watched.get_mut(usize::from(ticket.abandoned)) {
                    set(watched, (run.started, run_ref), is_added);
                }
            }
            _ => {}
        }
    }

    pub(super) fn is_limited(&self) -> bool {
        self.state.pace.is_some()
    }

    pub(super) fn expire_pace(&mut self, now: Timestamp) {
        self.state.pace.take_if(|pace| pace.has_expired(now));
    }

    pub(super) fn is_idle(&self) -> bool {
        self.unfinished == 0 && !self.is_limited()
    }

    /// Notes the start of a request from the paced queue.
    pub(super) fn paced_started(&mut self, now: Timestamp) {
        self.state.pace.get_or_insert_with(|| Pace::new(now)).started(now);
        self.state.skips_first = false;
    }

    /// Notes the end of a request from the paced queue.
    pub(super) fn paced_ended(
        &mut self,
        run: &IntegrationRun,
        outcome: &DeliveryOutcome,
        now: Timestamp,
    ) {
        if let Some(pace) = &mut self.state.pace {
            pace.ended(run.started, outcome, now);
        }
        if outcome.rate_limit().is_some()
            && let Some(due_at) = run.ticket.due_at
        {
            let page = Reverse((due_at, run.ticket.starts_at));
            self.state.skips_first |= self.paced_pages.first().is_none_or(|next| page <= next.age);
        }
    }

    /// Until when an earlier peer may be retrying an urgent page of this lane.
    pub(super) fn peer_is_urgent_until(&self) -> Option<Timestamp> {
        let (_, due_at) = self.state.awaited.as_ref()?;
        Some(*due_at + URGENT_FOR)
    }

    pub(super) fn next_ready(&self) -> Option<(StartOrder, RunRef)> {
        self.ready.first().copied()
    }

    /// The run of the paced queue that starts next, and the earliest time for that. Unless it is an
    /// urgent page, it leaves the rate limit to an earlier peer until `paused_until`.
    pub(super) fn next_paced(
        &self,
        paused_until: Timestamp,
        now: Timestamp,
    ) -> Option<(Timestamp, (StartOrder, RunRef))> {
        let mut next = *self.paced.first()?;
        let mut is_urgent = false;
        if let Some(&PacedPage { age: Reverse((due_at, _)), place, run }) = self.paced_pages.first()
        {
            is_urgent = now < due_at + URGENT_FOR;
            if is_urgent || (now < due_at + FIRST_FOR && !self.state.skips_first) {
                next = (place, run);
            }
        }
        let at = match &self.state.pace {
            None => now,
            Some(pace) if is_urgent => pace.next_start(true),
            // A peer with one new page after another must not starve this queue.
            Some(pace) => pace.next_start(false).max(paused_until.min(pace.last_at() + URGENT_FOR)),
        };
        let (place, run) = next;
        Some((at, (StartOrder::Other(place), run)))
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
