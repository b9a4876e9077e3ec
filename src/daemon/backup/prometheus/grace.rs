//! Ends the grace of the alerts that no rule can produce. That is never sooner than they would time out
//! without tocsin. The forwarder then asks the Alertmanagers whether anyone else sends them.
//!
//! After an outage, a rule is inactive until Prometheus has samples again. So Prometheus must have
//! been ready for as long as it was down, or for the alert's validity.

use std::collections::BTreeSet;
use std::time::Duration;

use super::active_alerts::ActiveAlerts;
use super::timeouts::TimedOut;
use crate::model::{Accepted, Timestamp};

#[derive(Debug, Default)]
pub(super) struct GraceEnds {
    /// The last poll that found Prometheus ready.
    ready_at: Timestamp,
    /// Since when it is ready, and for how long it was down before.
    returned: Option<(Timestamp, Duration)>,
}

impl GraceEnds {
    pub(super) fn note_poll(&mut self, is_ready: bool, now: Timestamp) {
        if is_ready {
            self.returned.get_or_insert_with(|| (now, now.since(self.ready_at)));
            self.ready_at = now;
        } else {
            self.returned = None;
        }
    }

    /// From when a read of the rules can show that the alert has ended.
    fn readable_at(&self, alert: &TimedOut) -> Option<Timestamp> {
        let (since, downtime) = self.returned.filter(|_| alert.in_grace.is_some())?;
        Some(alert.alert.ends_at.max(since + downtime.min(alert.validity())))
    }

    /// Returns true if a read could end a grace, and the last one, at `read_at`, could not or is older
    /// than `max_age`.
    pub(super) fn needs_read(
        &self,
        timed_out: &[TimedOut],
        read_at: Option<Timestamp>,
        max_age: Duration,
        now: Timestamp,
    ) -> bool {
        let mut readable = timed_out.iter().filter_map(|it| self.readable_at(it));
        readable.any(|at| at <= now && read_at < Some(at.max(now - max_age)))
    }

    /// The alerts that a read at `read_at` shows to be dropped. It has found rules of the `active` names,
    /// and for some of those the `alerts`.
    pub(super) fn dropped(
        &self,
        timed_out: &[TimedOut],
        active: &BTreeSet<&str>,
        alerts: &ActiveAlerts,
        read_at: Timestamp,
    ) -> Vec<Accepted> {
        let is_dropped = |it: &&TimedOut| {
            // An earlier tocsin may have relabeled a relayed alert.
            let is_excluded = || !it.is_relayed && alerts.exclude(&it.alert.labels);
            self.readable_at(it).is_some_and(|at| at <= read_at)
                && (!active.contains(it.alert.name()) || is_excluded())
        };
        timed_out.iter().filter(is_dropped).filter_map(|it| it.in_grace.clone()).collect()
    }
}
