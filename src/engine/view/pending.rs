//! The changes that wait for an Alertmanager.
//!
//! A *change* is an alert that has started to fire or has resolved. It is *pending* until the
//! Alertmanager accepts it. A firing is *late* if it ended during an outage, and is still to be
//! sent so that it pages.

use std::collections::HashSet;
use std::sync::Arc;

use crate::engine::engine::Engine;
use crate::model::{Alert, Change, Timestamp};

#[derive(Debug, Clone)]
pub struct PendingChange {
    pub alert: Arc<Alert>,
    pub change: Change,
    /// Whether it is a firing that has ended, and is to be delivered late.
    pub is_late: bool,
    /// The push URLs that it waits for. An entry that has discovered no Alertmanager adds none.
    pub alertmanagers: Vec<Arc<str>>,
}

impl Engine {
    /// Up to `limit` pending changes, with firings before resolves.
    #[must_use]
    pub fn pending_changes(&self, now: Timestamp, limit: usize) -> Vec<PendingChange> {
        let destinations = self.ledger.destinations().iter();
        let behind = Vec::from_iter(destinations.filter(|state| state.balance.pending > 0));

        let late = self.ledger.pending_late(&self.alerts, now);
        let late: HashSet<_> = late.map(|(alert, _)| Arc::as_ptr(alert)).collect();

        let mut found = Vec::new();
        for change in [Change::Firing, Change::Resolved] {
            for (slot, stored) in self.alerts.slots() {
                if found.len() == limit {
                    return found;
                }

                let waiting = behind.iter().filter(|state| state.progress(slot).is_pending(change));
                let mut urls = Vec::from_iter(waiting.map(|it| Arc::clone(&it.destination.url)));
                if !urls.is_empty() {
                    urls.retain(|url| !url.is_empty());
                    let alert = Arc::clone(&stored.alert);
                    let is_late = change == Change::Firing && late.contains(&Arc::as_ptr(&alert));
                    found.push(PendingChange { alert, change, is_late, alertmanagers: urls });
                }
            }
        }
        found
    }
}
