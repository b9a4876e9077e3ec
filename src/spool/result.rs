//! The times in a job's result.
//!
//! A resolve whose `endsAt` lies in the future is a firing alert. So if the job's host has a clock
//! that is ahead of the server's, every success would page. The wrapper therefore dates its resolves
//! early. tocsin undoes that, or the history would show each failure as shorter than it was.

use std::time::Duration;

use crate::model::Timestamp;

pub(crate) const RESOLVE_MARGIN: Duration = Duration::from_secs(60);

/// Returns true if the client of a push is `tocsin alert-on-failure`, of any version.
pub(crate) fn is_job(client: &str) -> bool {
    client.starts_with("tocsin/") && client.contains(" (job)")
}

/// When the job failed or succeeded. Only a failure has a `startsAt`.
pub(super) fn time_of(
    starts_at: Option<Timestamp>,
    ends_at: Option<Timestamp>,
) -> Option<Timestamp> {
    starts_at.or_else(|| Some(ends_at? + RESOLVE_MARGIN))
}

/// The real end of a job's resolve that arrives at `now`.
pub(crate) fn restored_end(ends_at: Timestamp, now: Timestamp) -> Timestamp {
    now.min(ends_at + RESOLVE_MARGIN)
}
