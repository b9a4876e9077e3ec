//! Carries pending changes over when the set of Alertmanagers changes.

use super::Ledger;
use super::exposure::{Exposure, Unseen};
use super::lost_events::Loss;
use super::state::DestinationState;
use crate::engine::store::alerts::{Alerts, Origin};
use crate::engine::store::ends::Audience;
use crate::model::{Balance, Change, ChangeOutcome, Destination, Expiry, Timestamp};

/// Why a new destination inherits the state of a removed one.
#[derive(Clone, Copy)]
enum Succession {
    /// The entry has changed.
    SameUrl,
    /// The Alertmanager has moved.
    SameEntry,
    /// Both have changed, and the new entry has no state yet.
    NewEntry,
}

/// Returns true if an Alertmanager of a removed entry may reappear under one that has yet to discover
/// any, as right after startup.
fn may_return(old: &Destination, active: &[Destination]) -> bool {
    let is_discovering = active.iter().any(|new| new.url.is_empty());
    let has_entry = active.iter().any(|new| new.set == old.set);
    is_discovering && !has_entry && !old.url.is_empty()
}

impl Ledger {
    /// Replaces the list of Alertmanagers. An entry that has discovered none is passed with an
    /// empty URL. Returns false if nothing changed.
    pub(in crate::engine) fn set_destinations(
        &mut self,
        now: Timestamp,
        active: &[Destination],
        alerts: &Alerts,
    ) -> bool {
        let is_undiscovered = |state: &DestinationState| {
            active.iter().any(|new| new.url.is_empty() && new.set == state.destination.set)
        };
        let (kept, mut gone): (Vec<_>, Vec<_>) = std::mem::take(&mut self.destinations)
            .into_iter()
            .partition(|state| active.contains(&state.destination) || is_undiscovered(state));
        self.destinations = kept;

        let is_new = |new: &&Destination| {
            !self.of_entry(new.set).any(|state| new.url.is_empty() || state.destination == **new)
        };
        let mut missing: Vec<&Destination> = active.iter().filter(is_new).collect();
        let changed = !(gone.is_empty() && missing.is_empty());

        let added = missing.clone();

        // A successor takes over the pending changes, which would otherwise be lost.
        missing.retain(|new| !self.inherit(new, Succession::SameUrl, &mut gone, active));
        for state in gone.iter().filter(|state| !may_return(&state.destination, active)) {
            self.note_removed(state, alerts);
        }
        for succession in [Succession::SameEntry, Succession::NewEntry] {
            missing.retain(|new| !self.inherit(new, succession, &mut gone, active));
        }

        let (waiting, gone): (Vec<_>, Vec<_>) =
            gone.into_iter().partition(|state| may_return(&state.destination, active));
        // The waiting destinations already hold the pending changes, so no placeholder is needed.
        missing.retain(|new| waiting.is_empty() || !new.url.is_empty());
        self.destinations.extend(waiting);
        for of_entry in missing.chunk_by(|left, right| left.set == right.set) {
            let state = self.initial_state(of_entry[0], alerts, now);
            self.destinations.extend(of_entry.iter().map(|new| DestinationState {
                destination: Destination::clone(new),
                ..state.clone()
            }));
        }
        for new in added {
            self.relist(now, new, active, alerts);
        }

        for state in gone {
            self.renew_events(state.destination.set);
            for (slot, stored) in alerts.slots() {
                if state.progress(slot).is_pending(Change::Firing) && !self.is_pending(slot) {
                    self.note_if_lost(now, state.destination.set, slot, stored, Loss::Undelivered);
                }
            }

            let remains = self.of_entry(state.destination.set).next().is_some();
            let outcome = if remains {
                ChangeOutcome::Superseded
            } else {
                ChangeOutcome::Expired(Expiry::DestinationGone)
            };
            self.gone.add(&state.into_balance(outcome));
        }

        self.sort();
        changed
    }

    /// Gives `new` the state of a removed destination. Returns false if it succeeds none.
    fn inherit(
        &mut self,
        new: &Destination,
        succession: Succession,
        gone: &mut Vec<DestinationState>,
        active: &[Destination],
    ) -> bool {
        let is_predecessor = |old: &Destination| match succession {
            Succession::SameUrl => old.url == new.url && !new.url.is_empty(),
            Succession::SameEntry => old.set == new.set,
            Succession::NewEntry => {
                !may_return(old, active) && self.of_entry(new.set).next().is_none()
            }
        };
        let Some(index) = gone.iter().position(|state| is_predecessor(&state.destination)) else {
            return false;
        };

        let destination = new.clone();
        self.destinations.push(DestinationState { destination, ..gone.swap_remove(index) });
        true
    }

    /// The first Alertmanager of an entry needs the firing alerts. A later one needs the changes
    /// that are pending for all others of the entry.
    fn initial_state(
        &self,
        new: &Destination,
        alerts: &Alerts,
        now: Timestamp,
    ) -> DestinationState {
        let mut state = DestinationState::new(new.clone(), Balance::default());
        let is_first = self.of_entry(new.set).next().is_none();
        for (slot, stored) in alerts.slots().filter(|(_, it)| it.origin != Origin::Backup) {
            for change in [Change::Firing, Change::Resolved] {
                let is_pending = if is_first {
                    change == Change::Firing && stored.fires(Audience::Alertmanagers, now)
                } else {
                    self.of_entry(new.set).all(|it| it.progress(slot).is_pending(change))
                };
                if is_pending {
                    state.add_pending(slot, change);
                }
            }

            let unseen = if is_first {
                let is_kept = state.is_pending(slot) && stored.is_open_ended();
                is_kept.then_some(Unseen::kept(Exposure::Unsent))
            } else {
                // A late firing is sent only where its resolve follows.
                let unseen = self.of_entry(new.set).find_map(|it| it.unseen.get(&slot).copied());
                unseen.filter(|_| stored.phase == Change::Firing || state.is_pending(slot))
            };
            if let Some(unseen) = unseen {
                state
                    .unseen
                    .insert(slot, Unseen { exposure: Exposure::Unsent, hold: None, ..unseen });
            }
        }
        state
    }
}
