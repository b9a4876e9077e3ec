//! Collects the names of the firings that ended before any Alertmanager accepted them, for a
//! warning in the log. Such a firing is *unnoticed*: it has paged no one. This is not stored.
//!
//! An *entry* is one item of `alerting.alertmanagers`. Its Alertmanagers are replicas, so it is
//! enough that one has accepted the firing.

use std::collections::BTreeSet;

use super::Ledger;
use crate::engine::store::alerts::{AlertSlot, Alerts};
use crate::model::{Change, truncate_for_display};

const MAX_NAMES: usize = 10;

/// Firings that ended before any Alertmanager of an entry accepted them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Unnoticed {
    /// A firing counts once for each entry that missed it.
    pub(crate) count: u64,
    /// The first few alert names.
    pub(crate) names: BTreeSet<String>,
}

impl Ledger {
    /// Notes a firing that one Alertmanager has missed, once it is pending for no other of the entry.
    pub(super) fn note_unnoticed(&mut self, set: [u8; 16], slot: AlertSlot, alerts: &Alerts) {
        if self.of_entry(set).any(|state| state.progress(slot).is_pending(Change::Firing)) {
            return;
        }
        let Unnoticed { count, names } = self.unnoticed.get_or_insert_default();
        *count += 1;
        if let Some(stored) = alerts.at(slot).filter(|_| names.len() < MAX_NAMES) {
            names.insert(truncate_for_display(stored.alert.name()).into_owned());
        }
    }
}
