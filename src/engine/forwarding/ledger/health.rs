//! Whether an Alertmanager accepts tocsin's requests, and since when it has not. None of this is stored.
//!
//! A frozen Alertmanager keeps its alerts and flushes none. So time that an alert has spent there
//! during an outage does not show that it has paged. [`Health`] remembers each outage until `late`
//! has *reviewed* it, which starts the wait for those flushes again.
//!
//! A firing is *on time* if it reached Alertmanager as it would have without a fault. One that is
//! not, and ends before its flush, is sent again.

use std::time::Duration;

use super::state::MAX_QUEUE_TIME;
use crate::model::Timestamp;

/// An Alertmanager that has had no request for this long was missing from discovery.
const MAX_PROBE_GAP: Duration = Duration::from_mins(2);

/// How the requests have ended since tocsin's startup, or since the Alertmanager was discovered.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Requests {
    #[default]
    NoneYet,
    AllFailed,
    LastAccepted,
    LastFailed,
}

#[derive(Debug, Clone, Default)]
pub(in crate::engine::forwarding) struct Health {
    requests: Requests,
    accepted_at: Timestamp,
    /// No firing that began before this time is on time.
    failed_at: Timestamp,
    /// The last success before an outage that has yet to be reviewed.
    outage_since: Option<Timestamp>,
}

impl Health {
    /// tocsin has started, so what began in its downtime is not on time.
    pub(super) fn at_startup(now: Timestamp) -> Self {
        Self { accepted_at: now, failed_at: now - Duration::from_nanos(1), ..Self::default() }
    }

    pub(super) fn on_accepted(&mut self, now: Timestamp) {
        let limit = if self.is_failing() { MAX_QUEUE_TIME } else { MAX_PROBE_GAP };
        if self.requests == Requests::AllFailed {
            // The outage may have begun before tocsin's restart, or before its entry was edited.
            self.outage_since = Some(Timestamp::ZERO);
        } else if !self.accepted_at.is_zero() && now.since(self.accepted_at) > limit {
            self.note_outage(self.accepted_at);
        }
        (self.requests, self.accepted_at) = (Requests::LastAccepted, now);
    }

    pub(super) fn on_failed(&mut self, now: Timestamp) {
        self.failed_at = now;
        self.requests = match self.requests {
            Requests::NoneYet | Requests::AllFailed => Requests::AllFailed,
            Requests::LastAccepted | Requests::LastFailed => Requests::LastFailed,
        };
    }

    /// A restart has cost it alerts. That delays them as a failed request does.
    pub(in crate::engine::forwarding) fn on_lost_alerts(&mut self, now: Timestamp) {
        self.failed_at = now;
    }

    /// A new destination takes over the outage of one that it replaces.
    pub(super) fn inherit(&mut self, old: &Self) {
        if !old.works() {
            self.requests = Requests::AllFailed;
        }
        self.failed_at = self.failed_at.max(old.failed_at);
    }

    /// It may have flushed nothing `since` then.
    pub(in crate::engine::forwarding) fn note_outage(&mut self, since: Timestamp) {
        self.outage_since.get_or_insert(since);
    }

    /// Returns when the outage began that is due for a review.
    pub(in crate::engine::forwarding) fn take_outage(&mut self) -> Option<Timestamp> {
        self.outage_since.take()
    }

    pub(in crate::engine::forwarding) fn is_failing(&self) -> bool {
        matches!(self.requests, Requests::AllFailed | Requests::LastFailed)
    }

    /// Until an outage has been reviewed, it may hide a restart or a freeze.
    pub(in crate::engine::forwarding) fn works(&self) -> bool {
        !self.is_failing() && self.outage_since.is_none()
    }

    pub(in crate::engine::forwarding) fn failed_at(&self) -> Timestamp {
        self.failed_at
    }

    /// When its present outage began.
    pub(in crate::engine::forwarding) fn down_since(&self, now: Timestamp) -> Option<Timestamp> {
        (self.is_failing() && now.since(self.accepted_at) > MAX_QUEUE_TIME)
            .then_some(self.accepted_at)
    }

    pub(super) fn set_clock_back(&mut self, by: Duration) {
        (self.accepted_at, self.failed_at) = (self.accepted_at - by, self.failed_at - by);
        self.outage_since = self.outage_since.map(|since| since - by);
    }
}
