//! Loads the configuration and applies it to every component, at startup and at each reload.

pub(super) mod check;
pub(crate) mod delivery;
pub(crate) mod disabled;
mod external_url;
mod flag_needs;
mod loader;
pub(super) mod outline;
pub(crate) mod referenced_files;
pub(crate) mod reloader;
mod target_rules;
pub(super) mod template_files;
mod warnings;
pub(super) mod wiring;
