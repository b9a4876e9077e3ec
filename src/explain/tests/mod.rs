//! Tests `explain` against a real engine and a real history, on a virtual clock.

mod forwarding;
mod instance;
mod missing_evidence;
mod simulation;
mod verdicts;
