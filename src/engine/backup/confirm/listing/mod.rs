//! Asks the Alertmanagers where they route alerts and what mutes them, in requests that are small
//! enough for any storm.

pub(super) mod answers;
pub(super) mod copied_mutes;
pub(super) mod planner;
