//! Prints the record of one alert's firing: whether it paged, and why or why not.
//!
//! `evidence` finds the firing, and collects what the engine, the history and the Alertmanagers know
//! of it. `src/history/firing/` builds the record from that, and gives its answer. `wording` lays it
//! out as the `response` that the CLI and the web UI display, and `table` maps it to the JSON's verdict.

mod evidence;
mod relabel_drops;
pub(crate) mod response;
mod table;
mod wording;

pub(crate) use evidence::{ExplainError, Question, RuleEvidence, Sources, check_receiver, gather};
pub(crate) use relabel_drops::{RelabelDrop, RelabelDrops};
pub(crate) use wording::{gap_notes, host, is_internal_label, render, render_absence};

#[cfg(test)]
mod tests;
