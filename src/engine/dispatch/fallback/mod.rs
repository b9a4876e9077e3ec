//! What local delivery does differently as a fallback, apart from the pipeline's `fallback` stage.
//! `engine::backup::fallback` decides which alerts are stranded.

pub(super) mod held;
mod schedule;
pub(in crate::engine) mod status;
