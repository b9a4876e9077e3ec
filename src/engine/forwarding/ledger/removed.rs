//! Remembers the Alertmanagers that are no longer discovered, and the scripts' alerts (*events*) that they have.
//!
//! A replica that has left discovery may keep running, or return. A rule engine's alerts time out
//! there, but a job's alert is valid for a year. Without its resolve, the replica pages for a job that
//! has recovered, and takes the job's next failure for a repeat.
//!
//! So it gets the resolves of its events, and nothing else. If it is listed again, it also gets all
//! that it has missed. Snapshots store [`Removed`], so its fields are part of the journal format.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Ledger;
use super::process::Discovery;
use super::state::DestinationState;
use crate::engine::store::alerts::{Alerts, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::model::{Accepted, AlertId, Change, Destination, RemovedOutcome, Resolve, Timestamp};

/// Beyond this, the one that was removed first is forgotten.
const MAX_REMOVED: usize = 200;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Removed {
    destination: Destination,
    /// The events that it may have as firing, each with the end that it knows.
    events: BTreeMap<AlertId, Timestamp>,
    /// Whether the same process has responded ever since.
    is_running: bool,
}

impl Removed {
    pub(super) fn is_listed_as(&self, new: &Destination, active: &[Destination]) -> bool {
        self.destination == *new || new.succeeds(&self.destination, active.iter().map(|it| it.set))
    }
}

impl Ledger {
    pub(super) fn note_removed(&mut self, state: &DestinationState, alerts: &Alerts) {
        if state.destination.url.is_empty() {
            return;
        }

        let mut events = BTreeMap::new();
        for (slot, stored) in alerts.slots().filter(|(_, stored)| stored.is_event()) {
            // The request of a pending firing may have been applied.
            let progress = state.progress(slot);
            let has_firing = progress.has_accepted_firing() || progress.is_pending(Change::Firing);
            let earlier = self.ended.get(stored.id).map(|it| it.valid_until);
            let end = match stored.phase {
                Change::Firing => earlier.max(Some(stored.end(Audience::Sender))),
                Change::Resolved => earlier.filter(|_| !progress.has_accepted_change()),
            };
            events.extend(end.filter(|_| has_firing).map(|end| (stored.id, end)));
        }

        let destination = state.destination.clone();
        self.removed.push(Removed { destination, events, is_running: true });
        self.removed.drain(..self.removed.len().saturating_sub(MAX_REMOVED));
    }

    /// If a new destination was listed before, makes the changes pending that it has missed. Its
    /// process may be the known one, so the forwarder would not refill it.
    pub(super) fn relist(
        &mut self,
        now: Timestamp,
        new: &Destination,
        active: &[Destination],
        alerts: &Alerts,
    ) {
        let is_same = |it: &&Removed| it.is_listed_as(new, active);
        let removed = Vec::from_iter(self.removed.iter().filter(is_same));
        let Some(index) = self.index_of(new).filter(|_| !removed.is_empty()) else { return };

        let state = &mut self.destinations[index];
        state.process.discovery = Discovery::Relisted;
        for (slot, stored) in alerts.slots().filter(|(_, stored)| stored.is_event()) {
            let had_firing = removed.iter().any(|it| it.events.contains_key(&stored.id));
            if had_firing {
                state.progress_mut(slot).open();
                state.progress_mut(slot).lose();
            }

            let is_missed = match stored.phase {
                Change::Firing => {
                    stored.fires(Audience::Alertmanagers, now) && !stored.alert.timeout
                }
                Change::Resolved => had_firing,
            };
            if is_missed && !state.progress(slot).is_pending(stored.phase) {
                state.progress_mut(slot).withdraw_acceptance();
                state.add_pending(slot, stored.phase);
            }
            if is_missed && stored.phase == Change::Resolved {
                state.progress_mut(slot).on_delivered(Change::Firing);
            }
        }
    }

    /// Returns true once for an Alertmanager that is listed again.
    pub(in crate::engine) fn take_relisted(&mut self, destination: &Destination) -> bool {
        let Some(index) = self.index_of(destination) else { return false };
        std::mem::take(&mut self.destinations[index].process.discovery) == Discovery::Relisted
    }

    /// The removed Alertmanagers that run and have events, each with the resolves that are due.
    pub(in crate::engine) fn last_resolves(
        &self,
        now: Timestamp,
        alerts: &Alerts,
    ) -> Vec<(Destination, Vec<Accepted>)> {
        let resolves = |Removed { destination, events, .. }: &Removed| {
            let stored = events.keys().filter_map(|id| alerts.get_by_id(*id));
            let mut resolved = Vec::from_iter(
                stored.filter(|it| !it.alert.timeout && !it.fires(Audience::Alertmanagers, now)),
            );
            if !resolved.is_empty() {
                // It gets no new alerts, so a resolve would close the incident of one that fires.
                let routing = self.routing(destination.set);
                let firing = alerts.iter().filter(|it| it.fires(Audience::Alertmanagers, now));
                let open: BTreeSet<_> =
                    firing.flat_map(|it| routing.groups(&it.alert.labels)).collect();
                resolved
                    .retain(|it| !routing.groups(&it.alert.labels).any(|it| open.contains(&it)));
            }
            let resolve = |stored| self.resolve_state(stored, Resolve::Pushed, false);
            (destination.clone(), resolved.into_iter().map(resolve).collect())
        };
        self.removed
            .iter()
            .filter(|it| it.is_running && !it.events.is_empty())
            .map(resolves)
            .collect()
    }

    /// Returns false if that Alertmanager has been listed again.
    pub(in crate::engine) fn record_removed(
        &mut self,
        destination: &Destination,
        outcome: &RemovedOutcome,
    ) -> bool {
        let Some(removed) = self.removed.iter_mut().find(|it| it.destination == *destination)
        else {
            return false;
        };
        match outcome {
            RemovedOutcome::Resolved(ids) => {
                ids.iter().for_each(|id| _ = removed.events.remove(id))
            }
            RemovedOutcome::Gone => removed.is_running = false,
        }
        true
    }

    /// Returns true if a removed Alertmanager may still need the alert's resolve.
    pub(in crate::engine) fn is_at_removed(&self, stored: &StoredAlert) -> bool {
        stored.is_event() && self.removed.iter().any(|it| it.events.contains_key(&stored.id))
    }

    /// Forgets the events that have timed out there.
    pub(super) fn expire_removed(&mut self, alerts: &Alerts, now: Timestamp) {
        for removed in &mut self.removed {
            removed.events.retain(|id, end| now < *end && alerts.get_by_id(*id).is_some());
        }
    }
}
