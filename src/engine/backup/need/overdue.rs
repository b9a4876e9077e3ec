//! The *overdue* alerts: those that an Alertmanager has accepted, and has not delivered by their
//! deadline.
//!
//! tocsin pages the *backup*, a second channel, for such an alert. The `Confirmer` finds them in
//! Alertmanager's notification log, but forgets them when tocsin restarts. They are stored here, so
//! that the backup's page does not have to wait for a second deadline.
//!
//! An *entry* is one item of `alerting.alertmanagers`, with the Alertmanagers that it discovers.
//!
//! Records and snapshots store these types, so the order of their fields is part of the journal
//! format.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::model::AlertId;

/// The `ConfigHash` of an entry of `alertmanagers`.
pub(crate) type EntryHash = [u8; 16];

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NewOverdue {
    pub(crate) id: AlertId,
    /// The entry that has failed to deliver the alert.
    pub(crate) entry: EntryHash,
    /// The sequence number of the firing, which may have ended while the logs were read.
    pub(crate) firing: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OverdueChanges {
    pub(crate) added: Vec<NewOverdue>,
    pub(crate) removed: Vec<(AlertId, EntryHash)>,
}

impl OverdueChanges {
    /// Returns `None` if nothing changes.
    pub(crate) fn into_option(self) -> Option<Self> {
        (self != Self::default()).then_some(self)
    }
}

/// Each overdue alert, with the entry of `alertmanagers` that has failed to deliver it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Overdue(pub(in crate::engine) BTreeSet<(AlertId, EntryHash)>);

impl Overdue {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (AlertId, EntryHash)> {
        self.0.iter().copied()
    }

    pub(in crate::engine) fn is_at(&self, id: AlertId, entry: EntryHash) -> bool {
        self.0.contains(&(id, entry))
    }

    /// Returns true if the alert is overdue at any entry.
    pub(in crate::engine) fn contains(&self, id: AlertId) -> bool {
        self.0.range((id, [0; 16])..=(id, [u8::MAX; 16])).next().is_some()
    }

    pub(super) fn forget(&mut self, id: AlertId) {
        self.0.extract_if((id, [0; 16])..=(id, [u8::MAX; 16]), |_| true).for_each(drop);
    }
}
