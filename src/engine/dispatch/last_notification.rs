//! What the notification log says about each alert.
//!
//! A log entry has one timestamp, but can list an alert that its notification did not have, such as
//! one that was carried over from an earlier entry. That must not count as the alert's page. So such an
//! alert is listed twice, which Alertmanager ignores and a tocsin peer understands.

use std::collections::{HashMap, HashSet};

use crate::model::{Alert, LogEntry, NotifiedBy, Timestamp};

/// When an alert that an entry has only carried over from an earlier one counts as notified.
const LONG_AGO: Timestamp = Timestamp::UNIX_EPOCH;

/// How an entry lists an alert that was not in its notification: twice. Alertmanager reads the list as
/// a set, and a tocsin peer can tell that this is no proof of a page that has become due since.
pub(super) fn carried_over(hash: u64) -> [u64; 2] {
    [hash; 2]
}

/// An integration's log entry, prepared for many lookups.
pub(crate) struct LastNotification {
    /// When each alert was notified as firing.
    firing: HashMap<u64, Timestamp>,
    /// The entry's timestamp, if a peer wrote it.
    by_peer: Option<Timestamp>,
}

impl LastNotification {
    pub(crate) fn of(entry: Option<&LogEntry>) -> Self {
        let mut firing = HashMap::with_capacity(entry.map_or(0, |entry| entry.firing.len()));
        if let Some(entry) = entry {
            for hash in entry.firing.iter() {
                firing.entry(*hash).and_modify(|at| *at = LONG_AGO).or_insert(entry.timestamp);
            }
        }
        Self {
            firing,
            by_peer: entry
                .filter(|entry| entry.by == NotifiedBy::Peer)
                .map(|entry| entry.timestamp),
        }
    }

    /// When the alert was last notified, if the entry lists it as firing.
    pub(crate) fn notified_at(&self, hash: u64) -> Option<Timestamp> {
        self.firing.get(&hash).copied()
    }

    /// Returns true if the entry lists firing alerts besides the `known` hashes.
    pub(super) fn has_others_firing(&self, known: impl Iterator<Item = u64>) -> bool {
        let known: HashSet<u64> = known.filter(|hash| self.firing.contains_key(hash)).collect();
        known.len() < self.firing.len()
    }

    pub(super) fn is_by_peer(&self) -> bool {
        self.by_peer.is_some()
    }

    pub(super) fn is_by_peer_after(&self, time: Timestamp) -> bool {
        self.by_peer.is_some_and(|notified_at| notified_at > time)
    }

    /// Returns true if the alert fires, the entry lacks it, and no peer has notified the group
    /// since its last push.
    pub(super) fn needs_first_notification(
        &self,
        alert: &Alert,
        hash: u64,
        now: Timestamp,
    ) -> bool {
        !self.firing.contains_key(&hash)
            && !alert.is_resolved_at(now)
            && self.by_peer.is_none_or(|notified_at| notified_at <= alert.updated_at)
    }
}
