//! What the notification log says about restored alerts.

use std::collections::HashSet;

use crate::model::{Alert, LogEntry, NotifiedBy, Timestamp};

/// An integration's log entry, prepared for many lookups.
pub(crate) struct LastNotification {
    firing: HashSet<u64>,
    /// The entry's timestamp, if a peer wrote it.
    by_peer: Option<Timestamp>,
}

impl LastNotification {
    pub(crate) fn of(entry: Option<&LogEntry>) -> Self {
        Self {
            firing: entry.into_iter().flat_map(|entry| entry.firing.iter().copied()).collect(),
            by_peer: entry
                .filter(|entry| entry.by == NotifiedBy::Peer)
                .map(|entry| entry.timestamp),
        }
    }

    /// Returns true if a restored alert counts as firing: the log lists it, whatever its `endsAt`,
    /// or its first notification is still due.
    pub(super) fn counts_as_firing(&self, alert: &Alert, hash: u64, now: Timestamp) -> bool {
        self.firing.contains(&hash) || self.needs_first_notification(alert, hash, now)
    }

    pub(super) fn has_firing(&self, hash: u64) -> bool {
        self.firing.contains(&hash)
    }

    /// Returns true if the entry lists firing alerts besides the `known` hashes.
    pub(super) fn has_others_firing(&self, known: impl Iterator<Item = u64>) -> bool {
        let known: HashSet<u64> = known.filter(|hash| self.has_firing(*hash)).collect();
        known.len() < self.firing.len()
    }

    pub(super) fn is_by_peer(&self) -> bool {
        self.by_peer.is_some()
    }

    pub(super) fn is_by_peer_after(&self, time: Timestamp) -> bool {
        self.by_peer.is_some_and(|notified_at| notified_at > time)
    }

    pub(super) fn needs_first_notification(
        &self,
        alert: &Alert,
        hash: u64,
        now: Timestamp,
    ) -> bool {
        !self.firing.contains(&hash)
            && !alert.is_resolved_at(now)
            && self.by_peer.is_none_or(|notified_at| notified_at <= alert.updated_at)
    }
}
