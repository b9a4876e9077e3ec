//! tocsin is a rule engine's only path, and is compared with direct pushes.
//!
//! `script` describes a run, `run` plays it, and `checker` judges what the pager has received.

mod checker;
mod late;
mod pairs;
mod run;
mod scenarios;
mod script;
mod simulation;
