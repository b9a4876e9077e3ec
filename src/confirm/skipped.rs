//! Finds the pages of the firings that tocsin has left to Prometheus.
//!
//! A restarted or newly listed Alertmanager gets a direct alert from tocsin only with Prometheus's
//! next push. Suppose that a rule runs every 5m, and fires at 10:00. tocsin skips that push, but
//! Prometheus delivers it, and Alertmanager pages at 10:00:30. Confirmation follows only accepted
//! firings, so every view would show the alert as waiting until 10:05.
//!
//! These firings get no deadline, so nothing here can page the backup.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use super::expectation::group_labels;
use super::logs::{Logs, sends_resolved};
use crate::engine::dispatch::last_notification::LastNotification;
use crate::engine::routing::alertmanager_entry::AlertmanagerEntry;
use crate::engine::{Plan, alert_hash};
use crate::model::{Alert, AlertId, IntegrationId, LabelSet, UpstreamNotification};

#[derive(Debug, Default)]
pub(super) struct SkippedFirings(BTreeMap<AlertId, SkippedFiring>);

#[derive(Debug)]
struct SkippedFiring {
    alert: Arc<Alert>,
    /// The labels as the Alertmanagers receive them.
    labels: LabelSet,
    /// The integrations that a log shows to have got this firing.
    notified: BTreeSet<IntegrationId>,
}

impl SkippedFirings {
    /// Takes the firings that are skipped as a round begins.
    pub(super) fn begin(&mut self, alerts: Vec<(AlertId, Arc<Alert>)>, rules: &AlertmanagerEntry) {
        let mut old = std::mem::take(&mut self.0);
        for (id, alert) in alerts {
            let known = old.remove(&id).filter(|it| it.alert.starts_at == alert.starts_at);
            let firing = known.or_else(|| {
                let labels = rules.relabel(&alert.labels)?;
                Some(SkippedFiring { alert, labels, notified: BTreeSet::new() })
            });
            self.0.extend(firing.map(|firing| (id, firing)));
        }
    }

    /// Applies this round's log entries. Returns the notifications that are news for the history.
    pub(super) fn apply(&mut self, logs: &Logs, plans: &[Arc<Plan>]) -> Vec<UpstreamNotification> {
        let mut notifications = Vec::new();
        if self.0.is_empty() {
            return notifications;
        }

        let firings = self.0.values_mut().map(|firing| (alert_hash(&firing.labels), firing));
        let mut by_hash: HashMap<u64, &mut SkippedFiring> = firings.collect();
        for (url, key, entry) in logs.entries() {
            let (at, last) = (entry.timestamp, LastNotification::of(Some(entry)));
            let (mut alerts, mut labels) = (Vec::new(), None);
            for hash in entry.firing.iter() {
                // An older notification was for an earlier firing.
                if let Some(firing) = by_hash.get_mut(hash)
                    && last.notified_at(*hash) == Some(at)
                    && at >= firing.alert.starts_at
                    && firing.notified.insert(key.integration.clone())
                {
                    alerts.push(Arc::clone(&firing.alert));
                    labels
                        .get_or_insert_with(|| group_labels(plans, &firing.labels, &key.group_key));
                }
            }

            notifications.extend(labels.map(|group_labels| UpstreamNotification {
                url: Arc::clone(url),
                at,
                group_labels,
                group_key: key.group_key.clone(),
                integration: key.integration.clone(),
                firing: alerts,
                resolved: Vec::new(),
                sends_resolved: sends_resolved(plans, &key.integration),
            }));
        }
        notifications
    }

    pub(super) fn was_notified(&self, id: AlertId, integration: &IntegrationId) -> bool {
        self.0.get(&id).is_some_and(|firing| firing.notified.contains(integration))
    }
}
