//! Works out whether a sidecar has a reason to resolve an alert, from the pushes that it got.

use super::{DAY, Push, VALIDITY};
use crate::model::Timestamp;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    /// The rule engine has resolved the alert.
    Explicit,
    /// The rule engine has pushed for three validities without it.
    Confirmed,
    /// It timed out a day ago.
    Abandoned,
}

/// Every push to one sidecar, in the order of time.
#[derive(Default)]
pub(super) struct Pushes(Vec<(Timestamp, Push)>);

impl Pushes {
    pub(super) fn record(&mut self, now: Timestamp, push: Push) {
        self.0.push((now, push));
    }

    /// The reason for a resolve that shows the state at `as_of`. A push at that very time may have
    /// come before or after the flush.
    pub(super) fn reason(&self, alert: usize, as_of: Timestamp) -> Option<Reason> {
        let before = self.0.partition_point(|(at, _)| *at < as_of);
        let until = self.0.partition_point(|(at, _)| *at <= as_of);
        (before..=until).find_map(|count| reason(&self.0[..count], alert, as_of))
    }
}

fn reason(pushes: &[(Timestamp, Push)], alert: usize, now: Timestamp) -> Option<Reason> {
    let index = pushes.iter().rposition(|(_, push)| push.alert == alert)?;
    let (pushed_at, latest) = pushes[index];
    if !latest.is_firing {
        return Some(Reason::Explicit);
    }
    let (mut since, mut previous) = (pushed_at, pushed_at);
    // Each rule engine has every other alert.
    for (at, _) in pushes[index..].iter().filter(|(_, push)| push.alert % 2 == alert % 2) {
        if at.since(previous) > VALIDITY {
            since = *at;
        }
        if at.since(since) >= VALIDITY * 3 {
            return Some(Reason::Confirmed);
        }
        previous = *at;
    }
    (now >= latest.ends_at + DAY).then_some(Reason::Abandoned)
}
