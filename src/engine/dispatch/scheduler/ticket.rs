//! What a group's notification to one integration has been through.
//!
//! A flush gives up when its group's next flush is due. If the new flush started from nothing, a
//! page that has waited 5m behind a rate limit would go to the end of the queue, again and again.
//! The *ticket* carries its place over.
//!
//! A *page* is a notification with a new firing alert. The *lane* is the integration's queue, and
//! its *paced* part has the rate-limited requests. A request that seems to hang is *abandoned*, and
//! sent again.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::Timestamp;

/// A ticket passes from flush to flush until one succeeds, so that a page keeps its age and its
/// place. Snapshots store this type.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ticket {
    /// When its newest page came due. `None` if it ranks as a resolve or a repeat.
    pub(in crate::engine) due_at: Option<Timestamp>,
    /// Its place in the lane: the start of its last request, or when it was first queued.
    pub(in crate::engine) place: Option<Timestamp>,
    /// The hashes of the alerts that were due in an earlier flush, sorted.
    pub(in crate::engine) known: Box<[u64]>,
    /// Whether the first request of its newest page is still to start.
    pub(in crate::engine) is_new: bool,
    /// Whether a rate limit rejected its last request, so that it waits in the paced queue.
    pub(in crate::engine) is_limited: bool,
    /// How many of its requests were abandoned. After one, the group counts as slow, and its
    /// requests get more time.
    pub(in crate::engine) abandoned: u8,
    /// How many of its requests got a 2xx that was not recognized.
    pub(in crate::engine) unrecognized: u8,
    /// In a backup, the latest `startsAt` of its page. Pages that come due together go by this.
    #[serde(default)]
    pub(in crate::engine) starts_at: Timestamp,
}

impl Ticket {
    /// Returns true if no earlier flush has tried to send the alert.
    pub(in crate::engine) fn lacks(&self, hash: u64) -> bool {
        self.known.binary_search(&hash).is_err()
    }

    /// Gives the ticket the rank of a page that came due at `due_at`.
    pub(in crate::engine) fn begin_page(&mut self, starts_at: Timestamp, due_at: Timestamp) {
        self.due_at = Some(due_at);
        self.starts_at = starts_at;
        self.place = None;
        self.is_new = true;
        self.is_limited = false;
        self.abandoned = self.abandoned.min(1);
    }

    /// After an unrecognized response, each later flush makes only one request.
    pub(in crate::engine) fn begin_flush(&mut self) {
        if self.unrecognized > 0 {
            self.unrecognized = u8::MAX;
        }
    }

    pub(in crate::engine) fn set_clock_back(&mut self, by: Duration) {
        for time in [&mut self.due_at, &mut self.place].into_iter().flatten() {
            *time = *time - by;
        }
    }
}
