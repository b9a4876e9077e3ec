//! What the views answer about each firing, from a real history.

mod checker;
mod scenarios;
mod simulation;
mod views;

pub(super) use self::checker::{AnswerChecker, Totals};

/// For each of four settings. The queries make a run five times as slow as in the other simulations.
pub(super) const LONG_RUNS: usize = 2500;
