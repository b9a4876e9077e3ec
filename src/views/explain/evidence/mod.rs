//! Finds the firing that a question is about, and collects what is known of it.

mod gather;
mod lookup;
mod near_misses;
mod question;
mod rule;
mod types;
mod unmatched;

pub(crate) use gather::gather;
pub(super) use near_misses::NearMiss;
pub(super) use question::NotRecorded;
pub(crate) use question::{Absence, ExplainError, Question, Sources, check_receiver};
pub(crate) use rule::RuleEvidence;
pub(super) use rule::RuleStatus;
pub(crate) use types::AlertEvidence;
