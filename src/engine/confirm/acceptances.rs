//! What the Alertmanagers have accepted and when, as the input of a round of confirmation.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::engine::engine::Engine;
use crate::engine::fallback::overdue::{EntryHash, OverdueChanges};
use crate::engine::routing::alertmanager_entry::{AlertmanagerEntry, EntryDefinition};
use crate::engine::store::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::engine::store::ledger::RecordedOutcome;
use crate::engine::store::ledger::state::FIRING_ACCEPTED;
use crate::model::{Alert, AlertId, Change, Destination, Outcome, Sequence, Timestamp};

/// Not durable: no deadline counts from before tocsin's startup.
#[derive(Debug, Default)]
pub(in crate::engine) struct Acceptances {
    entries: BTreeMap<EntryHash, EntryAcceptances>,
}

#[derive(Debug)]
struct EntryAcceptances {
    rules: Arc<AlertmanagerEntry>,
    /// By slot: the firing that was accepted last, and when that first happened.
    firings: Vec<(Sequence, Timestamp)>,
    /// By push URL: when it last accepted a request.
    requests: BTreeMap<Arc<str>, Timestamp>,
}

impl EntryAcceptances {
    fn accepted_at(&self, slot: AlertSlot, stored: &StoredAlert) -> Option<Timestamp> {
        let (firing, at) = self.firings.get(slot as usize)?;
        (*firing == stored.changed).then_some(*at)
    }
}

impl Acceptances {
    /// The number of entries that confirmation follows each alert at.
    pub(in crate::engine) fn entries(&self) -> usize {
        self.entries.len()
    }

    pub(in crate::engine) fn record_firings(
        &mut self,
        now: Timestamp,
        by: &Destination,
        recorded: &[RecordedOutcome],
        alerts: &Alerts,
    ) {
        let Some(entry) = self.entries.get_mut(&by.set) else { return };
        for outcome in recorded {
            if (outcome.change, outcome.outcome) == (Change::Firing, Outcome::Delivered)
                && let Some(slot) = alerts.slot_of_id(outcome.id)
                && let Some(stored) = alerts.at(slot)
                && entry.accepted_at(slot, stored).is_none()
            {
                let slot = slot as usize;
                entry.firings.resize(entry.firings.len().max(slot + 1), Default::default());
                entry.firings[slot] = (stored.changed, now);
            }
        }
    }

    pub(in crate::engine) fn record_request(&mut self, now: Timestamp, by: &Destination) {
        if let Some(entry) = self.entries.get_mut(&by.set) {
            entry.requests.insert(Arc::clone(&by.url), now);
        }
    }

    pub(in crate::engine) fn retain(&mut self, active: &[Destination]) {
        for entry in self.entries.values_mut() {
            entry.requests.retain(|url, _| active.iter().any(|active| active.url == *url));
        }
    }
}

/// The alerts that each entry's Alertmanagers have accepted.
#[derive(Debug)]
pub struct Forwarded {
    /// The last startup, or the end of the last clock gap.
    pub(super) running_since: Timestamp,
    pub(super) entries: Vec<ForwardedEntry>,
    /// What the fallback treats as overdue.
    pub(super) overdue: Vec<(AlertId, EntryHash)>,
}

#[derive(Debug)]
pub(super) struct ForwardedEntry {
    pub(super) rules: Arc<AlertmanagerEntry>,
    /// The push URLs, each with the time at which it last accepted a request.
    pub(super) alertmanagers: Vec<(Arc<str>, Timestamp)>,
    pub(super) alerts: Vec<ForwardedAlert>,
}

#[derive(Debug)]
pub(super) struct ForwardedAlert {
    pub(super) id: AlertId,
    pub(super) alert: Arc<Alert>,
    /// Identifies the firing. `None` if it has ended; the log may still show its notifications.
    pub(super) firing: Option<Sequence>,
    /// Zero if that was before tocsin's startup.
    pub(super) accepted_at: Timestamp,
    pub(super) is_overdue: bool,
    /// Whether its own validity, without the timeout grace, still lasts.
    pub(super) is_valid: bool,
    /// Whether it has ended by an explicit resolve.
    pub(super) is_resolved: bool,
}

impl Engine {
    /// Records acceptances by the Alertmanagers of these entries, for [`Self::forwarded`].
    pub fn track_acceptances(&mut self, entries: &[EntryDefinition]) {
        let mut old = std::mem::take(&mut self.acceptances.entries);
        // The config loader has compiled the same rules.
        for rules in entries.iter().filter_map(|entry| entry.compile().ok()) {
            let set = rules.set;
            let new = || EntryAcceptances {
                rules: Arc::new(rules),
                firings: Vec::new(),
                requests: BTreeMap::new(),
            };
            self.acceptances
                .entries
                .entry(set)
                .or_insert_with(|| old.remove(&set).unwrap_or_else(new));
        }
    }

    #[must_use]
    pub fn forwarded(&self, now: Timestamp) -> Forwarded {
        let entries = self.acceptances.entries.values();
        Forwarded {
            running_since: self.delivery.grace.started_at,
            entries: entries.map(|entry| self.forwarded_to(entry, now)).collect(),
            overdue: self.overdue().collect(),
        }
    }

    /// The change that ends what an earlier run with `--delivery.confirm` found overdue.
    #[must_use]
    pub fn forget_overdue(&self) -> Option<OverdueChanges> {
        OverdueChanges { removed: self.overdue().collect(), ..Default::default() }.into_option()
    }

    fn overdue(&self) -> impl Iterator<Item = (AlertId, EntryHash)> {
        self.delivery.coverage.iter().flat_map(|coverage| coverage.overdue.iter())
    }

    fn forwarded_to(&self, entry: &EntryAcceptances, now: Timestamp) -> ForwardedEntry {
        let (set, coverage) = (entry.rules.set, self.delivery.coverage.as_ref());
        let states = self.ledger.destinations().iter();
        let states: Vec<_> = states
            .filter(|state| state.destination.set == set && !state.destination.url.is_empty())
            .collect();
        let alerts = self.alerts.slots().filter_map(|(slot, stored)| {
            let accepted_at = entry.accepted_at(slot, stored);
            let is_accepted = accepted_at.is_some()
                || states.iter().any(|state| state.durable_flags(slot) & FIRING_ACCEPTED != 0);
            is_accepted.then(|| ForwardedAlert {
                id: stored.id,
                alert: Arc::clone(&stored.alert),
                firing: stored.is_firing_at(now).then_some(stored.changed),
                accepted_at: accepted_at.unwrap_or_default().min(now),
                is_overdue: coverage.is_some_and(|coverage| coverage.overdue.is_at(stored.id, set)),
                is_valid: now < stored.valid_until(),
                is_resolved: stored.phase == Change::Resolved,
            })
        });
        let urls = states.iter().map(|state| &state.destination.url);
        ForwardedEntry {
            rules: Arc::clone(&entry.rules),
            alertmanagers: urls
                .map(|url| (Arc::clone(url), entry.requests.get(url).copied().unwrap_or_default()))
                .collect(),
            alerts: alerts.collect(),
        }
    }
}
