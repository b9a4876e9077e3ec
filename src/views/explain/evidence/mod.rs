//! Collects what is known about one alert, and which of it is missing.

mod confirmation;
mod current;
mod decisions;
mod episode;
mod following;
mod gather;
mod lookup;
mod near_misses;
mod question;
mod routing;
mod rule;
mod types;

pub(crate) use confirmation::receiver_of;
pub(super) use current::{CurrentState, IntegrationStatus, Mute, MuteKind};
pub(super) use decisions::Held;
pub(crate) use gather::gather;
pub(super) use near_misses::NearMiss;
pub(super) use question::NotRecorded;
pub(crate) use question::{Absence, ExplainError, Question, Sources, check_receiver};
pub(super) use routing::{MatchedRoute, Mismatch, Routing, Unmatched, distinct};

pub(super) use crate::engine::Mode;
pub(crate) use rule::RuleEvidence;
pub(super) use rule::RuleStatus;
pub(crate) use types::AlertEvidence;
