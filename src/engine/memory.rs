//! What is remembered from before a stop, and for how long it counts.
//!
//! An alert of which nothing has been heard since we started is *remembered*. Its `endsAt` may have passed only because
//! nobody could push it to us, so that it goes on firing until a rule engine is heard about it, or for fifteen minutes:
//! a Prometheus that started together with us says nothing for as long as `for` in its rules asks. What an integration
//! is to hear of such an alert is said by the notification log ([`LastNotified::view`]). A gap in our own time (the
//! process was stopped, the machine slept, the clock was set) is a stop and a start.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::{Alert, LogEntry, NotifiedBy, Timestamp};

/// How long after a start what is remembered counts.
const TRUST: Duration = Duration::from_mins(15);

/// When we stopped, and started again. By default nothing is remembered.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Memory {
    /// The first stop from which something is still remembered.
    pub(super) stopped_at: Timestamp,
    /// From when until when we ran before the last stop: what was heard then fires if it did at the end of that.
    pub(super) ran: (Timestamp, Timestamp),
    pub(super) started_at: Timestamp,
}

impl Memory {
    /// After another stop. What was still remembered then is remembered on.
    pub(super) fn after(self, stopped_at: Timestamp, started_at: Timestamp) -> Self {
        let ran = (self.started_at, stopped_at);
        let stopped_at = if stopped_at < self.ends_at() { self.stopped_at } else { stopped_at };
        Self { stopped_at, ran, started_at }
    }

    /// From when on an alert's own times count, whether or not it has been heard of.
    pub(super) fn ends_at(self) -> Timestamp {
        self.started_at + TRUST
    }

    /// Whether nothing has been heard of the alert since we started, and that may still come.
    pub(super) fn remembers(self, alert: &Alert, now: Timestamp) -> bool {
        alert.updated_at < self.started_at && now < self.ends_at()
    }

    /// When the alert is over, unless it is heard of before.
    pub(super) fn end_of(self, alert: &Alert) -> Timestamp {
        let (ran_from, ran_until) = self.ran;
        let stopped_at = if alert.updated_at < ran_from { self.stopped_at } else { ran_until };
        let fired = alert.updated_at < self.started_at
            && !alert.is_resolved_at(stopped_at.max(alert.updated_at));
        if fired && !alert.ends_at.is_zero() {
            alert.ends_at.max(self.ends_at())
        } else {
            alert.ends_at
        }
    }

    /// Until when something that was remembered may have fired when we ran before the last stop: of its end nobody had
    /// heard by then.
    pub(super) fn ended_before(self) -> Timestamp {
        self.ran.0 + TRUST
    }

    /// Whether the alert fires; one that is remembered does if it did when we stopped.
    #[must_use]
    #[inline]
    pub fn is_firing(self, alert: &Alert, now: Timestamp) -> bool {
        // What is remembered fires for longer than it says, never for less.
        !alert.is_resolved_at(now) || self.end_of(alert) > now
    }

    /// The alert as readers see it, with the end that counts.
    #[must_use]
    pub fn shown(self, alert: &Arc<Alert>) -> Arc<Alert> {
        match self.end_of(alert) {
            ends_at if ends_at == alert.ends_at => Arc::clone(alert),
            ends_at => Arc::new(Alert { ends_at, ..Alert::clone(alert) }),
        }
    }

    /// Until when the alert inhibits others. Whoever sends it has as long to repeat it after a start as it fires without a
    /// repeat: what is over must not hold back a page for longer.
    pub(super) fn inhibits_until(self, alert: &Alert) -> Timestamp {
        let repeated_by = self.started_at + alert.ends_at.since(alert.updated_at);
        self.end_of(alert).min(alert.ends_at.max(repeated_by))
    }
}

/// How an alert stands towards an integration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum View {
    Firing,
    Resolved,
    /// Nothing: a page would be for what is over, or a peer knows better.
    Absent,
}

/// What an integration was last notified of, asked about many remembered alerts.
pub(super) struct LastNotified {
    firing: HashSet<u64>,
    /// When a peer notified it.
    by_peer: Option<Timestamp>,
}

impl LastNotified {
    pub(super) fn of(entry: Option<&LogEntry>) -> Self {
        Self {
            firing: entry.into_iter().flat_map(|entry| entry.firing.iter().copied()).collect(),
            by_peer: entry
                .filter(|entry| entry.by == NotifiedBy::Peer)
                .map(|entry| entry.timestamp),
        }
    }

    /// What is known as firing goes on firing, whatever its `endsAt`. The rest is owed its first page while its
    /// `endsAt` has not passed, unless a peer has notified the group since we heard of it.
    pub(super) fn view(&self, alert: &Alert, hash: u64, now: Timestamp) -> View {
        if self.firing.contains(&hash) || self.owes_first_page(alert, hash, now) {
            View::Firing
        } else {
            View::Absent
        }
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
    pub(super) fn by_peer_after(&self, time: Timestamp) -> bool {
        self.by_peer.is_some_and(|notified_at| notified_at > time)
    }

    pub(super) fn owes_first_page(&self, alert: &Alert, hash: u64, now: Timestamp) -> bool {
        !self.firing.contains(&hash)
            && !alert.is_resolved_at(now)
            && self.by_peer.is_none_or(|notified_at| notified_at <= alert.updated_at)
    }
}
