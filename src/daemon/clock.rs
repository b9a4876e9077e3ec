//! The wall clock. The daemon reads it here and passes the time to the modules that have no clock.

use std::time::SystemTime;

use crate::model::Timestamp;

/// The current time.
#[must_use]
pub fn now() -> Timestamp {
    system_now().into()
}

/// The current time, for comparison with file timestamps.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "the daemon owns the clock")]
pub fn system_now() -> SystemTime {
    SystemTime::now()
}
