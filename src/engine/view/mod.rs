//! Read-only copies of the engine's state. They are cheap to make, and querying them does not block
//! the engine.

pub(super) mod delivery;
pub(super) mod escalation;
pub(super) mod live;
pub(super) mod live_alert;
mod mutes;
pub(super) mod notify_status;
pub(super) mod pending;
pub(super) mod undelivered;
pub(super) mod version;
