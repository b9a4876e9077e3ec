//! The alerts that no Alertmanager covers, and that the fallback leaves alone all the same.
//!
//! Snapshots store these types, so the order of their fields and the names of their variants are
//! part of the journal format.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::{AlertId, Timestamp};

/// Why an alert is not stranded, although no Alertmanager covers it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Withheld {
    /// Alertmanager would not page for it. `Paging::of` says why.
    DoesNotPage,
    /// Its last push was accepted, and it has since expired or been logged as resolved.
    Ended,
    /// Alertmanager has paged for it. It is stranded at `until`, when a cut-off Alertmanager would
    /// resolve the incident. That is `None` while no push is unaccepted.
    AlreadyPaged { until: Option<Timestamp> },
    /// It was muted when the Alertmanagers were last read.
    WasMuted { until: Timestamp },
    /// A copied inhibition rule mutes it while an alert with this name fires.
    Inhibited { source: Arc<str> },
    /// A copied time interval mutes its routes to pagers.
    TimeMuted { interval: Arc<str> },
    /// Alertmanager would still wait for the `group_wait` of its routes to pagers.
    GroupWait { until: Timestamp },
    /// It is direct, an Alertmanager has accepted it, and Prometheus has yet to resend it to those
    /// that run now. `until` is set once tocsin should be able to reach them.
    AwaitsResend { until: Option<Timestamp> },
    /// It is direct, and only tocsin fails to reach the Alertmanager. `until` is set while
    /// Prometheus's counters have yet to show its delivery.
    LockedOut { until: Option<Timestamp> },
}

impl Withheld {
    pub(super) fn until(&self) -> Option<Timestamp> {
        match self {
            Self::AlreadyPaged { until }
            | Self::AwaitsResend { until }
            | Self::LockedOut { until } => *until,
            Self::WasMuted { until } | Self::GroupWait { until } => Some(*until),
            _ => None,
        }
    }

    /// Returns true if only a copied inhibition rule or time interval keeps the alert from paging.
    pub(in crate::engine) fn is_copied_mute(&self) -> bool {
        matches!(self, Self::Inhibited { .. } | Self::TimeMuted { .. })
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WithheldAlerts {
    reasons: BTreeMap<AlertId, Withheld>,
    /// When reasons end.
    timers: BTreeSet<(Timestamp, AlertId)>,
    /// The alerts whose last push was accepted, but only by Alertmanagers that have left discovery.
    pub(super) abandoned: BTreeSet<AlertId>,
}

impl WithheldAlerts {
    pub(in crate::engine) fn all(&self) -> &BTreeMap<AlertId, Withheld> {
        &self.reasons
    }

    pub(super) fn get(&self, id: AlertId) -> Option<&Withheld> {
        self.reasons.get(&id)
    }

    pub(super) fn insert(&mut self, id: AlertId, reason: Withheld) {
        self.remove(id);
        if let Some(until) = reason.until() {
            self.timers.insert((until, id));
        }
        self.reasons.insert(id, reason);
    }

    pub(super) fn remove(&mut self, id: AlertId) {
        if let Some(until) = self.reasons.remove(&id).and_then(|reason| reason.until()) {
            self.timers.remove(&(until, id));
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Timestamp> {
        self.timers.first().map(|(at, _)| *at)
    }

    /// Returns the alerts whose reason has ended at `now`.
    pub(super) fn expire(&mut self, now: Timestamp) -> impl Iterator<Item = AlertId> {
        self.timers.extract_if(..=(now, AlertId(u64::MAX)), |_| true).map(|(_, id)| id)
    }

    pub(super) fn move_timers(&mut self, moved: impl Fn(Timestamp) -> Timestamp) {
        self.timers = self.timers.iter().map(|(at, id)| (moved(*at), *id)).collect();
        for reason in self.reasons.values_mut() {
            if let Withheld::AlreadyPaged { until: Some(at) }
            | Withheld::AwaitsResend { until: Some(at) }
            | Withheld::LockedOut { until: Some(at) }
            | Withheld::WasMuted { until: at }
            | Withheld::GroupWait { until: at } = reason
            {
                *at = moved(*at);
            }
        }
    }
}
