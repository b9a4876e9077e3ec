//! Firings: which notifications, acknowledgements and escalations belong together.
//!
//! In a group, a firing begins when the alert starts to fire. It ends at the first flush that finds
//! the alert resolved, even if that resolve is muted or rejected, or when a peer logs the resolve. A
//! flap between two flushes is therefore one firing.
//!
//! The notification log knows an alert only by its labels, so it may still list one from the previous
//! firing. An entry proves a delivery only if it was written after the page became due. See
//! `docs/dev/paging.md` for the rules that follow.

mod acknowledged;
mod ends;
pub(super) mod group_firing;
mod review;
mod waits;

pub(in crate::engine) use self::ends::Firings;
pub(crate) use self::group_firing::{GroupFiring, acknowledges};
pub(in crate::engine) use self::review::RepeatContext;
