//! tocsin is a rule engine's only path, and one replica of the Alertmanagers is cut off or frozen.
//!
//! `script` describes a run, `run` plays it, and `checker` judges what the pager has received.

mod checker;
mod run;
mod scenarios;
mod script;
mod simulation;
