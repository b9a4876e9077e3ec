//! Lays out a firing's record and its events as sentences and JSON. This decides nothing.

mod absence;
mod forwarding;
mod json;
mod notes;
mod notifications;
mod pagers;
mod paths;
mod text;
mod timeline;
mod upstream_events;

pub(crate) use absence::render_absence;
pub(crate) use json::render;
pub(crate) use text::{gap_notes, host, is_internal_label};
