//! `--alerts.per-alertname-limit`: the maximum number of firing alerts with one name.
//!
//! As in Alertmanager, a known alert is always accepted, and a new one only below the limit.
//! Resolved alerts do not count. Alertmanager evicts the oldest of them, whereas tocsin keeps them
//! for the usual retention.

use std::collections::{BTreeSet, HashMap};

use super::alerts::Alerts;
use super::ends::Audience;
use crate::model::{AlertId, Timestamp};

/// The alerts that may still count against the limit, by name.
#[derive(Debug, Default)]
pub(crate) struct AlertnameLimit(HashMap<Box<str>, NameCount>);

#[derive(Debug, Default)]
struct NameCount {
    ids: BTreeSet<AlertId>,
    /// When resolved alerts were last removed from `ids`.
    pruned_at: Timestamp,
}

impl AlertnameLimit {
    pub(crate) fn of(alerts: &Alerts) -> Self {
        let mut limit = Self::default();
        for stored in alerts.iter() {
            limit.insert(stored.alert.name(), stored.id);
        }
        limit
    }

    /// Counts an alert that is new or fires again.
    pub(crate) fn insert(&mut self, name: &str, id: AlertId) {
        if let Some(count) = self.0.get_mut(name) {
            count.ids.insert(id);
        } else {
            self.0.insert(
                name.into(),
                NameCount { ids: BTreeSet::from([id]), pruned_at: Timestamp::ZERO },
            );
        }
    }

    /// Returns true if fewer than `limit` alerts with this name are firing.
    pub(crate) fn has_capacity(
        &mut self,
        name: &str,
        limit: usize,
        alerts: &Alerts,
        now: Timestamp,
    ) -> bool {
        let Some(count) = self.0.get_mut(name).filter(|count| count.ids.len() >= limit) else {
            return true;
        };
        // Scan at most once per push.
        if std::mem::replace(&mut count.pruned_at, now) != now {
            let is_firing = |id: &AlertId| {
                alerts.get_by_id(*id).is_some_and(|stored| stored.fires(Audience::Routes, now))
            };
            count.ids.retain(is_firing);
        }
        count.ids.len() < limit
    }

    /// Forgets the alerts that have left the store.
    pub(crate) fn sweep(&mut self, alerts: &Alerts) {
        self.0.retain(|_, count| {
            count.ids.retain(|id| alerts.get_by_id(*id).is_some());
            !count.ids.is_empty()
        });
    }
}
