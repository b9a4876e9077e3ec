//! The wall clock. It is read only here. The pure modules get the time as an argument.

use std::time::SystemTime;

use crate::model::Timestamp;

/// The current time.
#[must_use]
pub fn now() -> Timestamp {
    system_now().into()
}

/// The current time, for comparison with file timestamps.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "this is the one clock")]
pub fn system_now() -> SystemTime {
    SystemTime::now()
}
