//! Silences and inhibition: the state that the pipeline's muting stages query.

pub(super) mod budget;
pub(super) mod clusters;
pub(crate) mod inhibit;
pub(crate) mod origin;
pub(super) mod owners;
pub(super) mod silence;
pub(super) mod silence_matches;
pub(crate) mod silence_table;
