//! What the views answer about each firing, from a real history.

mod check;
mod checker;
mod firing;
mod limits;
mod losses;
mod pages_missed;
mod run;
mod scenarios;
mod self_tests;
mod simulation;
mod streaks;
mod told;
mod verdict;

use std::ops::Range;

pub(super) use self::checker::{AnswerChecker, Totals};
pub(super) use self::simulation::simulate_with;
pub(super) use self::told::told_names;
use crate::engine::tests::simulation::selected_seeds_or;

/// For each of four settings. The queries make a run five times as slow as in the other simulations.
pub(super) fn long_seeds() -> Range<u64> {
    selected_seeds_or(0..2500)
}
