//! Tells a busy receiver from a hung one, by its responses to an integration's other requests.
//!
//! A request that hangs blocks its group until the flush times out, so it should be abandoned and
//! sent again. But a slow request may only be queued at the receiver, and sending it again would
//! page twice and lengthen that queue.
//!
//! Suppose that 100 requests start at 03:00, and the receiver handles one per second. The last
//! waits 100s, but each response to one before it shows progress. So a request counts as hung only
//! after 1m without a response to any request that may be ahead of it.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::{DeliveryOutcome, Timestamp};

/// How long a request may go without a sign of progress, if its integration has no `timeout`.
const HANG_TIMEOUT: Duration = Duration::from_mins(1);
/// A request that starts up to this much later may still reach the receiver first.
const REORDERING: Duration = Duration::from_secs(10);

/// Snapshots store these types, so the order of their fields is part of the journal format.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Responses {
    /// Those of the last minute, in the order of both their fields.
    recent: Vec<Response>,
    /// The latest start of a request that has succeeded.
    succeeded: Timestamp,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
struct Response {
    /// When its request started, in Unix seconds.
    start_second: i64,
    at: Timestamp,
}

impl Responses {
    /// Notes the end of a request. One that got no response shows no progress.
    pub(super) fn ended(&mut self, started: Timestamp, outcome: &DeliveryOutcome, now: Timestamp) {
        match outcome {
            DeliveryOutcome::Delivered(_) => self.succeeded = self.succeeded.max(started),
            DeliveryOutcome::Retry { unconfirmed: true, .. }
            | DeliveryOutcome::Failed { unconfirmed: true, .. } => return,
            _ => {}
        }
        self.add(started, now);
    }

    /// Notes a response, which is progress for every request that `started` then or later. So it
    /// replaces the older responses to those.
    pub(super) fn add(&mut self, started: Timestamp, now: Timestamp) {
        let start_second = started.unix_seconds();
        self.recent.retain(|old| old.start_second < start_second && old.at + HANG_TIMEOUT > now);
        self.recent.push(Response { start_second, at: now });
    }

    /// When a request counts as hung, unless there is more progress.
    pub(super) fn hung_at(&self, started: Timestamp) -> Timestamp {
        let ahead_until = (started + REORDERING).unix_seconds();
        let progress = self.recent.iter().rfind(|response| response.start_second <= ahead_until);
        progress.map_or(started, |response| started.max(response.at)) + HANG_TIMEOUT
    }

    /// As `hung_at`, for a group whose request was abandoned before. Its receiver may just be slow,
    /// so this request is abandoned only if a later one has succeeded.
    pub(super) fn passed_at(&self, started: Timestamp) -> Option<Timestamp> {
        if self.succeeded > started { Some(started + HANG_TIMEOUT) } else { None }
    }
}
