//! The wall clock. The daemon reads it here and passes the time to the modules that have no clock.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::model::Timestamp;

/// The current time.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "the daemon owns the clock")]
pub fn now() -> Timestamp {
    match SystemTime::now().duration_since(UNIX_EPOCH) {
        Ok(since) => Timestamp::UNIX_EPOCH + since,
        Err(before) => Timestamp::UNIX_EPOCH - before.duration(),
    }
}

/// The current time, for comparison with file timestamps.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "the daemon owns the clock")]
pub fn system_now() -> SystemTime {
    SystemTime::now()
}
