//! Tells a busy receiver from a hung one, by its responses to a lane's other requests.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::{DeliveryOutcome, Timestamp};

/// How long a request may go without a sign of progress, if its integration has no `timeout`.
const HANG_TIMEOUT: Duration = Duration::from_mins(1);
/// A request that starts up to this much later may still reach the receiver first.
const REORDERING: Duration = Duration::from_secs(10);

/// Snapshots store this type.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Responses {
    /// The second in which a request started, and when it got its response. Both increase: a
    /// response replaces those to requests that started later, because it says more.
    recent: Vec<(i64, Timestamp)>,
    /// The latest start of a request that has succeeded.
    succeeded: Timestamp,
}

impl Responses {
    pub(super) fn ended(&mut self, started: Timestamp, outcome: &DeliveryOutcome, now: Timestamp) {
        match outcome {
            DeliveryOutcome::Delivered(_) => self.succeeded = self.succeeded.max(started),
            DeliveryOutcome::Retry { unconfirmed: true, .. }
            | DeliveryOutcome::Failed { unconfirmed: true, .. } => return,
            _ => {}
        }
        self.add(started, now);
    }

    pub(super) fn add(&mut self, started: Timestamp, now: Timestamp) {
        let second = started.unix_seconds();
        self.recent.retain(|(other, at)| *other < second && *at + HANG_TIMEOUT > now);
        self.recent.push((second, now));
    }

    /// When a request counts as hung. It may be queued behind any that started before it.
    pub(super) fn hung_at(&self, started: Timestamp) -> Timestamp {
        let second = (started + REORDERING).unix_seconds();
        let progress = self.recent.iter().rfind(|(other, _)| *other <= second);
        progress.map_or(started, |(_, at)| started.max(*at)) + HANG_TIMEOUT
    }

    /// When a slow group's request is sent again, if a later one has shown that the receiver works.
    pub(super) fn passed_at(&self, started: Timestamp) -> Option<Timestamp> {
        if self.succeeded > started { Some(started + HANG_TIMEOUT) } else { None }
    }
}
