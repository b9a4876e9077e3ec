//! Fallback: tocsin notifies the alerts that no Alertmanager has taken.
//!
//! Every alert is grouped all the time. [`Coverage`] tracks which ones are *stranded*, from what the
//! Alertmanagers have accepted and never from what they may have notified. The pipeline's `fallback`
//! stage drops the others. Fallback notifications have group keys of their own, so neither side can
//! close the other's incident.

mod coverage;
mod events;
mod policy;
mod schedule;

use std::time::Duration;

pub(crate) use coverage::Coverage;
pub use policy::EntryDefinition;
pub(crate) use policy::Policy;

/// An Alertmanager that has accepted nothing for this long is sent an empty list of alerts. `after` is
/// `--delivery.fallback-after`, within which a healthy Alertmanager must get several chances.
#[must_use]
pub fn probe_interval(after: Duration) -> Duration {
    (after / 4).min(Duration::from_secs(10))
}
