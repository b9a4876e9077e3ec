//! The data directory: recovery at startup, and the files beside the journal and the history.

pub(super) mod fallback_name;
pub(crate) mod json_file;
pub(super) mod known_targets;
pub(super) mod maintenance;
pub(crate) mod permissions;
pub(super) mod recovery;
pub(super) mod set_aside;
pub(super) mod state_files;
pub(super) mod unreadable;

#[cfg(test)]
mod tests;
