//! How fast a lane may start requests after a rate limit. Snapshots store these types.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::{DeliveryOutcome, Timestamp};

/// The gap after the first rejection.
pub(super) const INITIAL_GAP: Duration = Duration::from_millis(500);
/// A smaller gap counts as none. A service that has got this far can take the whole backlog.
const MIN_GAP: Duration = Duration::from_micros(10);
/// Also the cap on `Retry-After`. Maintenance pages often ask for an hour and are gone in a second.
pub(super) const MAX_GAP: Duration = Duration::from_secs(30);
const MAX_FRESH_GAP: Duration = Duration::from_secs(5);
/// A lane pauses for at most `MAX_PAUSE` in each such period.
const PAUSE_PERIOD: Duration = Duration::from_mins(1);
const MAX_PAUSE: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Pace {
    /// The time between starts, so that a hung request blocks nothing.
    gap: Duration,
    /// What the last response asked for.
    retry_after: Duration,
    last_start: Timestamp,
    /// A success counts only if its request started after this time, when the gap last changed. A
    /// few saved-up tokens would otherwise release the whole backlog at once.
    changed_at: Timestamp,
}

impl Pace {
    pub(super) fn is_limited(&self) -> bool {
        !self.gap.is_zero()
    }

    /// Returns true if the limit is too old to say anything about the next request.
    pub(super) fn has_expired(&self, now: Timestamp) -> bool {
        !self.is_limited() || self.last_start + MAX_GAP * 2 <= now
    }

    pub(super) fn next_start(&self, is_fresh: bool) -> Timestamp {
        let fresh_gap = if self.retry_after.is_zero() { MAX_FRESH_GAP } else { self.retry_after };
        let cap = if is_fresh { fresh_gap } else { MAX_GAP };
        self.last_start + self.gap.min(cap)
    }

    pub(super) fn started(&mut self, at: Timestamp) {
        if self.is_limited() {
            self.last_start = at;
        }
    }

    pub(super) fn ended(&mut self, started: Timestamp, outcome: &DeliveryOutcome, now: Timestamp) {
        if let Some(retry_after) = outcome.rate_limit() {
            if !self.is_limited() {
                self.last_start = now;
            }
            (self.retry_after, self.changed_at) = (retry_after.min(MAX_GAP), now);
            self.gap = self.gap.saturating_mul(2).max(retry_after).clamp(INITIAL_GAP, MAX_GAP);
        } else if outcome.error().is_none() && started >= self.changed_at {
            (self.gap, self.retry_after, self.changed_at) = (self.gap / 2, Duration::ZERO, now);
            if self.gap < MIN_GAP {
                *self = Self::default();
            }
        }
    }
}

/// The time that a lane has left to others.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Pause {
    period_ends_at: Timestamp,
    /// In this period, without the running pause.
    used: Duration,
    since: Option<Timestamp>,
}

impl Pause {
    pub(super) fn is_active(&self) -> bool {
        self.since.is_some()
    }

    /// Pauses until the time that is `wanted`, as far as the period allows. Returns the pause's end.
    pub(super) fn update(
        &mut self,
        wanted: Option<Timestamp>,
        now: Timestamp,
    ) -> Option<Timestamp> {
        if let Some(since) = self.since.take() {
            self.used = self.used.saturating_add(now.since(since));
        }
        let wanted = wanted?;
        if now >= self.period_ends_at {
            (self.period_ends_at, self.used) = (now + PAUSE_PERIOD, Duration::ZERO);
        }
        let until = wanted.min(now + MAX_PAUSE.saturating_sub(self.used));
        self.since = (until > now).then_some(now);
        self.since.map(|_| until)
    }
}
