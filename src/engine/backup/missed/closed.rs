//! The missed pages that have ended, and that no pager or backup has been told of.
//!
//! The engine *closes* a firing and forgets it once its outcome is final, a few minutes after its
//! end. The pager may stay broken for days, so `tocsin check` needs the miss for longer. A miss
//! leaves this list when its `PagesMissed` is delivered. Only the check knows whether the pager has
//! delivered again, so other misses stay until newer ones displace them.
//!
//! A *pager* is an integration that wakes a person. `PagesMissed` is tocsin's alert about the pages
//! that Alertmanager did not deliver.
//!
//! Records and snapshots store these types, so the order of their fields and the names of their
//! variants are part of the journal format.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::engine::backup::outcome::open::FiringKey;
use crate::model::{AlertId, IntegrationId, LabelSet, Timestamp};

/// A delivery clears all earlier misses of its pager, so the latest are enough.
const MAX_PER_PAGER: usize = 10;
const MAX_CLOSED: usize = 100;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Untold {
    /// The firings that have ended without a confirmed page, and that no pager of tocsin's local
    /// routes has got. Alertmanager may still deliver them.
    pub(in crate::engine) ended: BTreeSet<FiringKey>,
    /// Oldest first.
    pub(in crate::engine) closed: Vec<ClosedMiss>,
}

/// A firing whose final outcome is Missed, at one pager.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClosedMiss {
    /// `None` if no known route led to one.
    pub(in crate::engine) pager: Option<IntegrationId>,
    pub(in crate::engine) labels: LabelSet,
    /// As it was pushed.
    pub(in crate::engine) starts_at: Timestamp,
    pub(in crate::engine) ended_at: Timestamp,
    /// By receiver: how far its `PagesMissed` has come.
    pub(in crate::engine) notices: BTreeMap<Arc<str>, Notice>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Notice {
    /// The miss waits in the receiver's queue. Its outcome became final at this time.
    Queued(Timestamp),
    /// This `PagesMissed` alert reports the miss.
    Raised(AlertId),
}

impl Untold {
    pub(super) fn is_empty(&self) -> bool {
        self.ended.is_empty() && self.closed.is_empty()
    }

    /// A flapping alert replaces its own earlier miss.
    pub(super) fn add(&mut self, miss: ClosedMiss) {
        self.closed.retain(|old| (&old.pager, &old.labels) != (&miss.pager, &miss.labels));
        let is_at_pager = |old: &ClosedMiss| old.pager == miss.pager;
        if self.closed.iter().filter(|old| is_at_pager(old)).count() >= MAX_PER_PAGER
            && let Some(oldest) = self.closed.iter().position(is_at_pager)
        {
            self.closed.remove(oldest);
        }
        self.closed.push(miss);
        self.closed.drain(..self.closed.len().saturating_sub(MAX_CLOSED));
    }

    pub(super) fn set_clock_back(&mut self, by: Duration) {
        for miss in &mut self.closed {
            miss.ended_at = miss.ended_at - by;
            for notice in miss.notices.values_mut() {
                if let Notice::Queued(at) = notice {
                    *at = *at - by;
                }
            }
        }
    }
}
