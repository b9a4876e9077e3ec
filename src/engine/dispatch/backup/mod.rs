//! What the built-in Alertmanager does differently when it pages the backup in place of the real
//! one, apart from the pipeline's `fallback` stage. `engine::backup::need` decides which alerts
//! need the backup.

pub(super) mod held;
mod schedule;
pub(in crate::engine) mod status;
