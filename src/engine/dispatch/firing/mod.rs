//! Firings: which notifications, acknowledgements and escalations belong together.
//!
//! Alertmanager's notification log knows an alert only by its labels. Suppose that an alert pages
//! at 03:00, resolves under a silence, and fires again at 04:00. The log still lists it from 03:00,
//! so Alertmanager stays quiet until `repeat_interval`. tocsin tells the two *firings* apart: a log
//! entry proves a delivery only if it was written after the firing's page became due.
//!
//! In a group, a firing begins when the alert starts to fire. It ends at the first flush that finds
//! the alert resolved, even if that resolve is muted or rejected, or when a peer logs the resolve.
//! A flap between two flushes is therefore one firing. `docs/dev/paging.md` has the rules that
//! follow.

mod acknowledged;
mod ends;
pub(super) mod group_firing;
mod review;
mod waits;

pub(in crate::engine) use self::ends::Firings;
pub(crate) use self::group_firing::{GroupFiring, acknowledges};
pub(in crate::engine) use self::review::RepeatContext;
