//! Explains whether an alert caused a notification, and why or why not.
//!
//! `lookup` finds the alert, `evidence` collects what the engine and the history know about it,
//! `decide` reaches the verdict, and `explanation` renders the JSON. The HTTP handler is in
//! `api/v1`.

mod caveats;
mod coverage;
mod current;
mod decide;
mod episode;
mod error;
mod evidence;
mod explanation;
mod lookup;
mod mute;
mod relabel_drops;
mod route_trace;
mod text;
mod timeline;
mod upstream;
mod verdict;

pub(crate) use coverage::gap_notes;
pub(crate) use error::{ExplainError, check_receiver};
pub(crate) use explanation::{Question, Sources, explain};
pub(crate) use mute::GroupMute;
pub(crate) use relabel_drops::{RelabelDrop, RelabelDrops};
pub(crate) use text::{add_rule, host, ui_url};

#[cfg(test)]
mod tests;
