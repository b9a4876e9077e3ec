//! What the notification log says about restored alerts.

use std::collections::HashSet;

use crate::model::{Alert, LogEntry, NotifiedBy, Timestamp};

/// What an integration was last notified of, asked about many remembered alerts.
pub(crate) struct LastNotification {
    firing: HashSet<u64>,
    /// When a peer notified it.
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

    /// What is known as firing goes on firing, whatever its `endsAt`. The rest is owed its first
    /// page while its `endsAt` has not passed, unless a peer has notified the group since we heard
    /// of it.
    pub(super) fn counts_as_firing(&self, alert: &Alert, hash: u64, now: Timestamp) -> bool {
        self.firing.contains(&hash) || self.needs_first_notification(alert, hash, now)
    }

    pub(super) fn has_firing(&self, hash: u64) -> bool {
        self.firing.contains(&hash)
    }

    /// Whether it was notified of firing alerts beside the `known` ones.
    pub(super) fn has_others_firing(&self, known: impl Iterator<Item = u64>) -> bool {
        let known: HashSet<u64> = known.filter(|hash| self.has_firing(*hash)).collect();
        known.len() < self.firing.len()
    }

    pub(super) fn is_by_peer(&self) -> bool {
        self.by_peer.is_some()
    }

    /// Whether a peer has notified it since: what had no answer then is confirmed by that.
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
