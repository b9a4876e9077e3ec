//! The on-disk format: the SQLite file, its schema, and the encodings of its packed rows.

pub(super) mod blocks;
pub(super) mod decisions;
pub(super) mod details;
pub(super) mod facts;
pub(super) mod file;
pub(super) mod forwarded;
pub(super) mod gaps;
mod labels;
pub(super) mod lists;
pub(super) mod notified;
pub(super) mod schema;
pub(super) mod texts;
pub(super) mod upstream;
