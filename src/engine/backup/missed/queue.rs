//! The missed pages that each receiver of the backup has yet to be told of, and when its next
//! `PagesMissed` is due.
//!
//! With a broken pager, a flapping alert would wake someone at every firing. So a receiver gets the
//! first miss at once, and later ones in batches, at least 15m apart. Suppose that misses become
//! final at 10:00, 10:03 and 10:09. The first is sent as soon as tocsin notices it. The other two
//! share a second alert at 10:17: 15m later, plus 2m in which all peers notice and deliver the
//! first. The first alert resolves at 11:02.
//!
//! Cluster peers read the Alertmanagers at different moments. To form the same batches, they sort
//! each miss by when its outcome became final, and not by when they noticed that.
//!
//! `PagesMissed` is tocsin's alert about firings that ended without their page. Such a miss is
//! *final* once Alertmanager can no longer retry the page.
//!
//! Records and snapshots store these types, so the order of their fields and the names of their
//! variants are part of the journal format.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::batch::Batch;
use super::closed::Untold;
use crate::engine::backup::outcome::open::FiringKey;
use crate::model::{AlertId, Timestamp};

/// How long a delivered alert keeps firing. PagerDuty escalates only an open incident, after 30m.
const OPEN_TIME: Duration = Duration::from_hours(1);
/// The shortest time between two alerts.
const INTERVAL: Duration = Duration::from_mins(15);
/// Every peer has noticed a miss after this time.
const READ_TIME: Duration = Duration::from_secs(75);
/// Every peer has seen a delivery after this time, unless the backup fails.
const DELIVERY_TIME: Duration = Duration::from_secs(45);

/// The queue of each receiver of the backup.
pub(crate) type Queues = BTreeMap<Arc<str>, Queue>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MissedPages {
    /// The firings that have ended without a confirmed page, and were neither muted nor
    /// acknowledged. Each is queued if its final outcome shows a lost page.
    pub(in crate::engine) candidates: BTreeSet<FiringKey>,
    pub(in crate::engine) queues: Queues,
    /// Whether the journal lacks a change of `queues` or of the closed misses in `untold`.
    #[serde(skip)]
    pub(super) is_unrecorded: bool,
    #[serde(default, skip_serializing_if = "Untold::is_empty")]
    pub(in crate::engine) untold: Untold,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Queue {
    /// The misses that no alert reports yet, by the second in which their outcomes became final.
    waiting: BTreeMap<Timestamp, Batch>,
    /// When the next alert may follow a delivered one.
    pub(super) next_at: Timestamp,
    pub(in crate::engine) state: State,
    /// The earlier alerts that still fire, and when each resolves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(in crate::engine) open: Vec<(Timestamp, AlertId)>,
}

/// What has become of a receiver's latest `PagesMissed`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum State {
    #[default]
    Idle,
    Undelivered(AlertId),
    Delivered(AlertId),
}

impl MissedPages {
    pub(in crate::engine) fn set_clock_back(&mut self, by: Duration) {
        self.untold.set_clock_back(by);
        for queue in self.queues.values_mut() {
            queue.next_at = queue.next_at - by;
            queue.open.iter_mut().for_each(|(at, _)| *at = *at - by);
            for (at, batch) in std::mem::take(&mut queue.waiting) {
                queue.insert(at - by, batch);
            }
        }
    }
}

impl Queue {
    /// Queues a miss whose outcome became final at `final_at`.
    pub(in crate::engine) fn add(&mut self, miss: Batch, final_at: Timestamp, now: Timestamp) {
        self.insert(whole_second(final_at.min(now)), miss);

        // Misses that every peer has noticed share the next alert in any case, and merging them
        // limits the memory.
        let settled_at = whole_second(now - READ_TIME);
        if let Some(settled) = self.take_until(settled_at) {
            self.insert(settled_at, settled);
        }
    }

    /// Takes the oldest miss, and those that every peer has noticed. Also sets the earliest time
    /// for the batch after this one.
    pub(super) fn take_batch(&mut self, now: Timestamp) -> Option<Batch> {
        let oldest_at = *self.waiting.keys().next()?;
        let cutoff = oldest_at.max(whole_second(now - READ_TIME));
        self.next_at = cutoff + READ_TIME + DELIVERY_TIME + INTERVAL;
        self.take_until(cutoff)
    }

    /// Directly after [`Self::take_batch`]: whether it has taken a miss that became final at this time.
    pub(super) fn has_taken(&self, final_at: Timestamp) -> bool {
        self.waiting.keys().next().is_none_or(|next| final_at < *next)
    }

    pub(super) fn set_delivered(&mut self, id: AlertId, now: Timestamp) {
        self.state = State::Delivered(id);
        self.next_at = self.next_at.max(now + INTERVAL);
    }

    /// Lets the next alert follow a delivered one, which keeps firing.
    pub(super) fn make_way(&mut self, id: AlertId) {
        self.state = State::Idle;
        let delivered_by = self.next_at - INTERVAL;
        self.open.push((delivered_by + OPEN_TIME, id));
    }

    pub(super) fn has_batch_due(&self) -> bool {
        self.state == State::Idle && !self.waiting.is_empty()
    }

    fn insert(&mut self, at: Timestamp, mut batch: Batch) {
        if let Some(earlier) = self.waiting.remove(&at) {
            batch = earlier.merged(batch);
        }
        self.waiting.insert(at, batch);
    }

    fn take_until(&mut self, cutoff: Timestamp) -> Option<Batch> {
        let taken = self.waiting.extract_if(..=cutoff, |_, _| true);
        taken.map(|(_, batch)| batch).reduce(Batch::merged)
    }
}

const fn whole_second(time: Timestamp) -> Timestamp {
    Timestamp::from_unix(time.unix_seconds(), 0)
}
