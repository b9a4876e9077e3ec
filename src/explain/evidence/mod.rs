//! Collects what is known about one alert, and which of it is missing.

mod confirmation;
mod current;
mod episode;
mod gather;
mod lookup;
mod question;
mod routing;
mod types;

pub(super) use confirmation::receiver_of;
pub(super) use current::{CurrentState, IntegrationStatus, Mute, MuteKind, Timer};
pub(crate) use gather::gather;
pub(crate) use question::{Absence, ExplainError, Question, Sources, check_receiver};
pub(super) use routing::{MatchedRoute, Mismatch, Mode, Unmatched};
pub(crate) use types::Evidence;
