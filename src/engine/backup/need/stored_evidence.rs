//! Stores what tocsin has read from the Alertmanagers, so that it outlasts an outage and a restart.
//!
//! The evidence matters most when it cannot be read again. Suppose that Alertmanager pages for an
//! alert at 03:00 and stops at 03:10, and that tocsin restarts at 03:11. Without this state, tocsin
//! would not know of that page, nor which alerts Alertmanager routes to a pager.
//!
//! The `Confirmer` reads the Alertmanagers in *rounds*, and sends the changes of each round here.
//!
//! A *pager* is an integration that wakes a person. An *entry* is one item of
//! `alerting.alertmanagers`, with the Alertmanagers that it discovers.
//!
//! Records and snapshots store these types, so the order of their fields and the names of their
//! variants are part of the journal format. A field that a later version has appended is marked
//! `serde(default)`, because older records lack it. One marked `serde(skip)` is stored elsewhere.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::overdue::EntryHash;
use crate::engine::backup::counted_results::CountedResults;
use crate::engine::backup::failing_pagers::FailingPagers;
use crate::engine::backup::pagers::copies::Copies;
use crate::engine::store::alerts::StoredAlert;
use crate::model::{AlertId, IntegrationId, Timestamp};

/// What the Alertmanagers last showed about a firing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LastSeen {
    /// Every pager has delivered the firing, the first at this time.
    Paged(Timestamp),
    /// A pager has delivered the firing, and the others mute it.
    PagedOrMuted,
    /// Every pager mutes the firing.
    Muted,
    /// A notification log lists the alert as resolved after its push of this time.
    Ended(Timestamp),
    /// An Alertmanager routes the alert to other receivers than its configuration shows.
    RoutedOtherwise,
    /// A pager has yet to deliver the firing. The wait for the deadline began at this time.
    Waiting(Timestamp),
    /// There is no notification log, and the firing was probably delivered. The wait that began at
    /// this time has passed, Alertmanager has counted a success for each pager, and the firing is
    /// not overdue.
    NoFailureSeen(Timestamp),
}

impl LastSeen {
    pub(crate) const fn counts_as_paged(self) -> bool {
        matches!(self, Self::Paged(_) | Self::PagedOrMuted | Self::NoFailureSeen(_))
    }
}

/// What a restarted tocsin could not read again about a firing at one pager.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AtPager {
    pub(crate) pager: IntegrationId,
    /// Whether this pager has missed the firing's deadline.
    pub(crate) is_overdue: bool,
    /// The successes and failures that Alertmanager has counted while the firing waited.
    pub(crate) counted: CountedResults,
}

/// When an alert did not fire.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pauses {
    /// When the alert ended, unless it has fired again.
    pub(crate) ended_at: Option<Timestamp>,
    /// The start and the end of the alert's last pause that outlasted a deadline.
    pub(crate) earlier: Option<(Timestamp, Timestamp)>,
}

/// What keeps an old entry of the notification log from confirming a new firing. The log knows an
/// alert only by its labels, so it may still list the previous firing. This outlasts the alerts in
/// the store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StaleEntryGuard {
    /// When each alert did not fire, by its hash in the log.
    pub(crate) pauses: BTreeMap<u64, Pauses>,
    /// The time of the newest entry under each key of the log, by a hash of the key. An
    /// Alertmanager that has crashed returns with older entries.
    pub(crate) newest: BTreeMap<u64, Timestamp>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct StoredEvidence {
    /// The Alertmanagers' configurations.
    pub(in crate::engine) copies: Copies,
    pub(in crate::engine) last_seen: BTreeMap<AlertId, LastSeen>,
    pub(in crate::engine) stale_guard: Arc<StaleEntryGuard>,
    /// The pagers that are failing. This field and the next have snapshot sections of their own.
    #[serde(skip)]
    pub(in crate::engine) failing: FailingPagers,
    /// Each firing's progress at its pagers, for each entry of `alertmanagers`.
    #[serde(skip)]
    pub(in crate::engine) at_pagers: BTreeMap<(AlertId, EntryHash), Arc<[AtPager]>>,
}

/// What a round has changed in [`StoredEvidence`]. `None` removes an item.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct EvidenceChanges {
    /// Set if a configuration has changed.
    pub(crate) copies: Option<Copies>,
    pub(crate) last_seen: Vec<LastSeenChange>,
    /// This field and the next have the changes of the [`StaleEntryGuard`].
    pub(crate) pauses: Vec<(u64, Option<Pauses>)>,
    pub(crate) newest: Vec<(u64, Option<Timestamp>)>,
    #[serde(default)]
    pub(crate) at_pagers: Vec<AtPagersChange>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastSeenChange {
    pub(crate) id: AlertId,
    /// The sequence number of the firing, which may have ended during the round.
    pub(crate) firing: u64,
    pub(crate) last_seen: Option<LastSeen>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AtPagersChange {
    pub(crate) id: AlertId,
    pub(crate) entry: EntryHash,
    /// As in [`LastSeenChange`].
    pub(crate) firing: u64,
    pub(crate) at_pagers: Arc<[AtPager]>,
}

impl StoredEvidence {
    pub(in crate::engine) fn last_seen(&self, id: AlertId) -> Option<LastSeen> {
        self.last_seen.get(&id).copied()
    }

    /// Returns true if a log lists the alert as resolved since its last push.
    pub(in crate::engine) fn has_ended(&self, stored: &StoredAlert) -> bool {
        self.last_seen(stored.id) == Some(LastSeen::Ended(stored.alert.updated_at))
    }

    pub(super) fn set_last_seen(&mut self, id: AlertId, last_seen: Option<LastSeen>) {
        set(&mut self.last_seen, id, last_seen);
    }

    pub(super) fn set_at_pagers(&mut self, id: AlertId, entry: EntryHash, all: &Arc<[AtPager]>) {
        set(&mut self.at_pagers, (id, entry), (!all.is_empty()).then(|| Arc::clone(all)));
    }

    /// Forgets the alert's last firing.
    pub(super) fn forget(&mut self, id: AlertId) {
        self.last_seen.remove(&id);
        self.at_pagers.extract_if((id, [0; 16])..=(id, [u8::MAX; 16]), |_, _| true).for_each(drop);
    }

    pub(super) fn update_stale_guard(&mut self, changes: &EvidenceChanges) {
        for &(hash, pauses) in &changes.pauses {
            set(&mut Arc::make_mut(&mut self.stale_guard).pauses, hash, pauses);
        }
        for &(hash, at) in &changes.newest {
            set(&mut Arc::make_mut(&mut self.stale_guard).newest, hash, at);
        }
    }
}

impl EvidenceChanges {
    /// Notes what turns the `stored` guard into the `current` one.
    pub(crate) fn compare_stale_guard(
        &mut self,
        stored: &StaleEntryGuard,
        current: &StaleEntryGuard,
    ) {
        self.pauses = difference(&stored.pauses, &current.pauses);
        self.newest = difference(&stored.newest, &current.newest);
    }
}

fn set<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}

fn difference<V: Copy + PartialEq>(
    old: &BTreeMap<u64, V>,
    new: &BTreeMap<u64, V>,
) -> Vec<(u64, Option<V>)> {
    let removed = old.keys().filter(|key| !new.contains_key(key)).map(|key| (*key, None));
    let changed = new.iter().filter(|(key, value)| old.get(key) != Some(value));
    removed.chain(changed.map(|(key, value)| (*key, Some(*value)))).collect()
}
