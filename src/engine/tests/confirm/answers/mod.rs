//! What the views answer about each firing, from a real history.

mod checker;
mod scenarios;
mod simulation;
mod views;

pub(super) use self::checker::{AnswerChecker, Totals};
