//! Renders evidence and verdicts as sentences and JSON. This decides nothing.

mod absence;
mod caveats;
mod confirmation;
mod doubt;
mod forwards;
mod json;
mod next;
mod notes;
mod notifications;
mod order;
mod period;
mod reasons;
mod sentences;
mod text;
mod timeline;
mod upstream_events;
mod waits;

pub(crate) use absence::render_absence;
pub(crate) use json::render;
pub(crate) use text::{gap_notes, host, is_internal_label};
