//! `expected_alerts`: raises `ExpectedAlertMissing` when an expected alert stops arriving.
//!
//! tocsin acts as the rule engine of that alert, so the engine treats it like any other.

pub(super) mod monitor;
pub(super) mod state_file;
