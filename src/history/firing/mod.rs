//! A firing's record: what has become of it on each path, and whether it paged.
//!
//! If each view judged a firing itself, History could call it Paged and the panel Waiting. So a
//! view only collects the [`FiringEvidence`]. [`FiringEvidence::record`] builds the record from
//! that, and [`FiringRecord::answer`] gives the answer that every view prints.
//!
//! | Question | Module |
//! |---|---|
//! | What does a view collect, and is it complete? | `evidence` |
//! | How does that become a record? | `build` |
//! | Which path decides the answer? | `record` |
//! | What do the Alertmanagers' logs show? | `logs` |
//! | Which states can one of tocsin's own receivers have? | `receivers` |
//! | Which of them does it have? | `own_path`, which asks `mute`, `waits` and `escalations` |
//! | What happens to it next? | `next` |

mod build;
mod escalations;
mod evidence;
mod logs;
mod mute;
mod next;
mod own_path;
mod receivers;
mod record;
mod waits;

pub(crate) use evidence::{FiringEvidence, Missing};
pub(crate) use logs::{Logs, receiver_of};
pub(crate) use mute::{GroupMute, MuteKind};
pub(crate) use own_path::matching_routes;
pub(crate) use receivers::{AtReceivers, Decider, Impact, Reach, Target, TargetState};
pub(crate) use record::{FiringRecord, leading_page};
pub(crate) use waits::describe_decision;
