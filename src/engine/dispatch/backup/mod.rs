//! What local delivery does differently when it pages the backup, apart from the pipeline's
//! `fallback` stage. `engine::backup::need` decides which alerts need the backup.

pub(super) mod held;
mod schedule;
pub(in crate::engine) mod status;
