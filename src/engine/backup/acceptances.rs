//! When the Alertmanagers first accepted each firing, and when each last accepted a request.
//!
//! A firing's deadline counts from its first acceptance. If a firing is accepted at 10:00 and
//! resent every minute, that time stays 10:00. Otherwise each resend would postpone the backup's
//! page.
//!
//! The *backup* is the receiver that tocsin pages if Alertmanager has not delivered an alert by its
//! deadline. tocsin looks for deliveries in *rounds*, each of which reads the Alertmanagers'
//! notification logs.
//!
//! The last accepted request shows that an Alertmanager is running, and may have paged, even if
//! tocsin cannot read its log.
//!
//! An *entry* is one item of `alerting.alertmanagers`, with the Alertmanagers that it discovers.
//! The *ledger* records what each Alertmanager has accepted, and what is pending for it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::engine::backup::need::overdue::EntryHash;
use crate::engine::forwarding::ledger::{Ledger, RecordedOutcome};
use crate::engine::routing::alertmanager_entry::{AlertmanagerEntry, EntryDefinition};
use crate::engine::store::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::model::{Change, ChangeOutcome, Destination, Sequence, Timestamp};

/// When an Alertmanager first accepted a firing. The earlier one is the lesser.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Acceptance {
    /// The time is unknown, because tocsin has restarted since.
    BeforeStartup,
    At(Timestamp),
}

impl Acceptance {
    /// The time if it is known, and otherwise one that precedes every other. The history stores it
    /// in this form.
    pub(crate) const fn earliest(self) -> Timestamp {
        match self {
            Self::BeforeStartup => Timestamp::ZERO,
            Self::At(at) => at,
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct AcceptedFiring {
    /// Tells the firing from the alert's earlier and later ones.
    firing: Sequence,
    acceptance: Acceptance,
}

/// This is not stored. After a restart, a firing's `LastSeen` says when its deadline began.
#[derive(Debug, Default)]
pub(in crate::engine) struct Acceptances {
    pub(crate) entries: BTreeMap<EntryHash, EntryAcceptances>,
    /// The Alertmanagers whose last request failed.
    failing: BTreeSet<Destination>,
    /// When an Alertmanager last accepted a request after a failed one.
    pub(super) returned_at: Option<Timestamp>,
}

/// The acceptances by the Alertmanagers of one entry of `alerting.alertmanagers`.
#[derive(Debug)]
pub(crate) struct EntryAcceptances {
    /// The entry's identity and its relabeling.
    pub(crate) rules: Arc<AlertmanagerEntry>,
    /// By the alert's slot in the store: the firing that was accepted last.
    firings: Vec<Option<AcceptedFiring>>,
    /// By push URL: when that Alertmanager last accepted a request.
    pub(crate) requests: BTreeMap<Arc<str>, Timestamp>,
}

impl EntryAcceptances {
    /// `None` unless the entry has accepted the alert's latest firing since tocsin's startup.
    pub(crate) fn acceptance(&self, slot: AlertSlot, stored: &StoredAlert) -> Option<Acceptance> {
        let accepted = self.firings.get(slot as usize)?.as_ref()?;
        (accepted.firing == stored.changed).then_some(accepted.acceptance)
    }
}

impl Acceptances {
    /// Tracks these entries, and forgets the others.
    pub(super) fn track(&mut self, entries: &[EntryDefinition]) {
        let mut old = std::mem::take(&mut self.entries);
        // The config loader has compiled the same rules.
        for rules in EntryDefinition::compile_all(entries).unwrap_or_default() {
            let set = rules.set;
            let (firings, requests) =
                old.remove(&set).map(|old| (old.firings, old.requests)).unwrap_or_default();
            let entry = EntryAcceptances { rules: Arc::new(rules), firings, requests };
            self.entries.entry(set).or_insert(entry);
        }
    }

    /// The number of entries that confirmation tracks each alert at.
    pub(in crate::engine) fn entries(&self) -> usize {
        self.entries.len()
    }

    /// Notes the new firings among the changes that an Alertmanager has just accepted.
    pub(in crate::engine) fn record_firings(
        &mut self,
        now: Timestamp,
        by: &Destination,
        recorded: &[RecordedOutcome],
        alerts: &Alerts,
        ledger: &Ledger,
    ) {
        let Some(entry) = self.entries.get_mut(&by.set) else { return };
        for outcome in recorded {
            if (outcome.change, outcome.outcome) == (Change::Firing, ChangeOutcome::Delivered)
                && let Some(slot) = alerts.slot_of_id(outcome.id)
                && let Some(stored) = alerts.at(slot)
                && entry.acceptance(slot, stored).is_none()
            {
                // The ledger outlasts a restart. If it shows that another replica has accepted the
                // firing too, that was before tocsin's startup.
                let is_first = ledger.acceptances(by.set, slot) <= 1;
                let acceptance =
                    if is_first { Acceptance::At(now) } else { Acceptance::BeforeStartup };

                let slot = slot as usize;
                entry.firings.resize(entry.firings.len().max(slot + 1), None);
                entry.firings[slot] = Some(AcceptedFiring { firing: stored.changed, acceptance });
            }
        }
    }

    /// Returns true if the Alertmanager has begun or ceased to fail.
    pub(in crate::engine) fn record_request(
        &mut self,
        now: Timestamp,
        by: &Destination,
        accepted: bool,
    ) -> bool {
        if !accepted {
            return self.failing.insert(by.clone());
        }

        let has_returned = self.failing.remove(by);
        if has_returned {
            self.returned_at = Some(now);
        }
        if let Some(entry) = self.entries.get_mut(&by.set) {
            entry.requests.insert(Arc::clone(&by.url), now);
        }
        has_returned
    }

    /// Returns true if the last request to each Alertmanager has failed.
    pub(in crate::engine) fn are_all_failing(&self, ledger: &Ledger) -> bool {
        let mut all = ledger.destinations().iter().map(|state| &state.destination);
        all.all(|to| to.url.is_empty() || self.failing.contains(to))
    }

    /// An acceptance that stayed in the future would look new to every round, and hasten the next.
    pub(super) fn set_clock_back(&mut self, by: Duration) {
        self.returned_at = self.returned_at.map(|at| at - by);
        for entry in self.entries.values_mut() {
            for accepted in entry.firings.iter_mut().flatten() {
                if let Acceptance::At(at) = &mut accepted.acceptance {
                    *at = *at - by;
                }
            }
            entry.requests.values_mut().for_each(|at| *at = *at - by);
        }
    }

    /// Forgets the Alertmanagers that have left service discovery.
    pub(in crate::engine) fn retain(&mut self, active: &[Destination]) {
        self.failing.retain(|it| active.contains(it));
        for entry in self.entries.values_mut() {
            entry.requests.retain(|url, _| active.iter().any(|active| active.url == *url));
        }
    }
}
