//! Confirmation: decides from the Alertmanagers' notification logs whether they delivered an alert.
//!
//! The caller reads the Alertmanagers in rounds and passes what they report to a `Confirmer`. That
//! keeps no durable state, because the logs still hold the evidence after a restart. Only its
//! conclusion that an alert is overdue reaches the engine, where the fallback strands the alert.

pub(super) mod acceptances;
mod clock;
pub(super) mod confirmer;
mod entry;
mod expectation;
mod firing;
mod logs;
mod pagers;
pub(super) mod source;
mod tracked;
mod unreceived;

pub use self::confirmer::{
    ConfirmSettings, ConfirmationCounts, ConfirmationStates, Confirmer, Decision,
};
pub use self::source::{ListedAlert, Reading};
