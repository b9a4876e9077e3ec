//! Explains whether an alert caused a notification, and why or why not.
//!
//! Data flows in one direction. `evidence` collects what the engine, the history and the
//! Alertmanagers know. `verdict` reduces that to a typed result, without I/O or sentences.
//! `wording` renders the result once, as the `response` that the CLI and the web UI display.

mod evidence;
mod relabel_drops;
pub(crate) mod response;
mod verdict;
mod wording;

pub(crate) use evidence::{
    ExplainError, Question, RuleEvidence, Sources, check_receiver, gather, receiver_of,
};
pub(crate) use relabel_drops::{RelabelDrop, RelabelDrops};
pub(crate) use wording::{gap_notes, host, is_internal_label, render, render_absence};

#[cfg(test)]
mod tests;
