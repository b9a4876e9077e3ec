//! `--alerts.per-alertname-limit`: how many alerts of one name may be in the store.
//!
//! As in Alertmanager a known alert always passes, and an unknown one passes while there is room. What has ended makes
//! room: Alertmanager throws the oldest of it away, here it stays as long as any ended alert and does not count.

use std::collections::{BTreeSet, HashMap};

use super::alerts::Alerts;
use crate::model::{AlertId, Timestamp};

/// The alerts of each name that may still count.
#[derive(Debug, Default)]
pub(crate) struct AlertnameLimit(HashMap<Box<str>, NameCount>);

#[derive(Debug, Default)]
struct NameCount {
    ids: BTreeSet<AlertId>,
    /// When it was last looked at which of them are over.
    pruned_at: Timestamp,
}

impl AlertnameLimit {
    /// Counts what is in the store.
    pub(crate) fn of(alerts: &Alerts) -> Self {
        let mut limit = Self::default();
        for stored in alerts.iter() {
            limit.insert(stored.alert.name(), stored.id);
        }
        limit
    }

    /// Counts an alert that came, or that fires again.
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

    /// Whether there is room for one more alert of this name, if `most` may be there.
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
        // Once for all alerts of a push.
        if std::mem::replace(&mut count.pruned_at, now) != now {
            let is_firing = |id: &AlertId| {
                alerts.get_by_id(*id).is_some_and(|stored| !stored.alert.is_resolved_at(now))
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
