//! Loads the configuration and applies it to every component, at startup and at each reload.

pub(super) mod check;
pub(crate) mod delivery;
mod external_url;
mod flag_needs;
pub(crate) mod referenced_files;
pub(super) mod reloader;
mod target_rules;
pub(super) mod template_files;
mod warnings;
pub(super) mod wiring;
