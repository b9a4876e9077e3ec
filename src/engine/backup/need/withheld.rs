//! The reasons to keep an alert from the backup, although it is not left to Alertmanager.
//!
//! `decision` chooses the reason. Some reasons end at a known time, and the alert is then decided
//! again. Otherwise an alert that is withheld until 03:15 would wait for its next push.
//!
//! An alert is *left to Alertmanager* while one that is up can still deliver it. A *pager* is an
//! integration that wakes a person.
//!
//! Snapshots store these types, so the order of their fields and the names of their variants are
//! part of the journal format.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::{AlertId, Timestamp};

/// Why an alert is kept from the backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Withheld {
    /// Alertmanager would not page for the alert. `Paging::of` says why.
    DoesNotPage,
    /// The alert's last push was accepted, and has since expired or been logged as resolved.
    Ended,
    /// Alertmanager has paged for the alert. The backup is needed at `until`, when a cut-off
    /// Alertmanager would resolve the incident. `until` is `None` while every push has been
    /// accepted.
    AlreadyPaged { until: Option<Timestamp> },
    /// The alert was muted when the Alertmanagers were last read.
    WasMuted { until: Timestamp },
    /// One of Alertmanager's inhibition rules mutes the alert while an alert with this name fires.
    Inhibited { source: Arc<str> },
    /// One of Alertmanager's time intervals mutes the alert's routes to pagers.
    TimeMuted { interval: Arc<str> },
    /// Alertmanager would still wait for the `group_wait` of the alert's routes to pagers.
    GroupWait { until: Timestamp },
    /// Prometheus sends the alert to the Alertmanagers itself. One has accepted it, and Prometheus
    /// has yet to resend it to those that run now. `until` is set once tocsin should be able to
    /// reach them.
    AwaitsResend { until: Option<Timestamp> },
    /// Prometheus sends the alert to the Alertmanager itself, and only tocsin fails to reach that.
    /// `until` is set while Prometheus's counters have yet to show a delivery.
    LockedOut { until: Option<Timestamp> },
}

impl Withheld {
    /// When the reason ends, if that is known.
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
    /// When each reason with a known end ends, earliest first.
    timers: BTreeSet<(Timestamp, AlertId)>,
    /// The alerts whose last push was accepted, but only by Alertmanagers that have left discovery.
    #[serde(rename = "abandoned")]
    pub(super) accepted_by_removed: BTreeSet<AlertId>,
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
