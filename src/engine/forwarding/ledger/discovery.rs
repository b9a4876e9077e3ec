//! Carries pending changes over when the set of Alertmanagers changes.
//!
//! A [`Destination`] is a URL and the hash of its *entry*, which is an item of `alertmanagers`. Suppose that a
//! user corrects the entry's password during an outage. That changes the hash, so the old destination is gone,
//! and its pending alerts would be lost. The new destination inherits them instead.
//!
//! Tenants share a URL, so the predecessor of an edited entry may be any of several. It then gets what was
//! pending at any of them, and its relabeling drops the other tenants' alerts.

use super::Ledger;
use super::lost_events::Loss;
use super::state::{DestinationState, EventTimeout};
use crate::engine::forwarding::late::state::{FlushState, Unflushed};
use crate::engine::store::alerts::{Alerts, Origin};
use crate::engine::store::ends::Audience;
use crate::model::{Balance, Change, ChangeOutcome, Destination, Expiry, Timestamp};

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
        let (remaining, mut gone): (Vec<_>, Vec<_>) = std::mem::take(&mut self.destinations)
            .into_iter()
            .partition(|state| active.contains(&state.destination) || is_undiscovered(state));
        self.destinations = remaining;

        let is_new = |new: &&Destination| {
            !self.of_entry(new.set).any(|state| new.url.is_empty() || state.destination == **new)
        };
        let mut missing: Vec<&Destination> = active.iter().filter(is_new).collect();
        let changed = !(gone.is_empty() && missing.is_empty());

        let added = missing.clone();

        // A successor takes over the pending changes, which would otherwise be lost.
        let pairs = same_urls(&gone, &missing, active);
        self.inherit(&pairs, &mut gone, &mut missing);
        if !pairs.is_empty() {
            self.successors = pairs;
        }
        for state in gone.iter().filter(|state| !may_return(&state.destination, active)) {
            self.note_removed(state, alerts);
        }
        for new in missing.clone() {
            // The Alertmanager has moved.
            let old = gone.iter().find(|old| old.destination.set == new.set);
            let pair = old.map(|old| (old.destination.clone(), new.clone()));
            self.inherit(pair.as_slice(), &mut gone, &mut missing);
        }
        let pairs = self.new_entries(&gone, &missing, active);
        self.inherit(&pairs, &mut gone, &mut missing);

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
        added.iter().for_each(|new| self.relist(now, new, active, alerts));
        self.removed.retain(|old| !added.iter().any(|new| old.is_listed_as(new, active)));

        gone.into_iter().for_each(|state| self.retire(now, state, alerts));
        self.sort();
        changed
    }

    /// Ends what is pending for a destination without a successor.
    fn retire(&mut self, now: Timestamp, state: DestinationState, alerts: &Alerts) {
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

    /// Pairs the entries that have no state with those that are gone, by one Alertmanager of each.
    fn new_entries(
        &self,
        gone: &[DestinationState],
        missing: &[&Destination],
        active: &[Destination],
    ) -> Vec<Pair> {
        let mut old = Vec::from_iter(
            gone.iter().map(|it| &it.destination).filter(|it| !may_return(it, active)),
        );
        let mut new =
            Vec::from_iter(missing.iter().filter(|it| self.of_entry(it.set).next().is_none()));
        old.dedup_by_key(|it| it.set);
        new.dedup_by_key(|it| it.set);
        new.iter()
            .flat_map(|&&new| old.iter().map(move |&old| (old.clone(), new.clone())))
            .collect()
    }

    /// Gives each successor the state of its predecessors, and takes them all out of the two lists.
    fn inherit(
        &mut self,
        pairs: &[Pair],
        gone: &mut Vec<DestinationState>,
        missing: &mut Vec<&Destination>,
    ) {
        let is_old =
            |state: &mut DestinationState| pairs.iter().any(|it| it.0 == state.destination);
        let mut old = Vec::from_iter(gone.extract_if(.., is_old));
        for new in missing.extract_if(.., |new| pairs.iter().any(|it| it.1 == **new)) {
            let precedes = |state: &DestinationState| {
                pairs.contains(&(state.destination.clone(), new.clone()))
            };
            let is_sole = |state: &DestinationState| {
                pairs.iter().filter(|it| it.0 == state.destination || it.1 == *new).count() == 1
            };
            let state = match old.iter().position(|state| precedes(state) && is_sole(state)) {
                Some(index) => {
                    DestinationState { destination: new.clone(), ..old.swap_remove(index) }
                }
                None => merged(new, old.iter().filter(|state| precedes(state))),
            };
            self.destinations.push(state);
        }
        old.into_iter()
            .for_each(|state| self.gone.add(&state.into_balance(ChangeOutcome::Superseded)));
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

            if is_first && state.is_pending(slot) && stored.is_open_ended() {
                state.timeouts.insert(slot, EventTimeout::Unsent);
            }
            for peer in self.of_entry(new.set) {
                if peer.tracks_timeout(slot) {
                    state.timeouts.insert(slot, EventTimeout::Unsent);
                }
                // A late firing is sent only where its resolve follows.
                let unflushed = peer.unflushed.get(&slot);
                if let Some(unflushed) =
                    unflushed.filter(|_| stored.phase == Change::Firing || state.is_pending(slot))
                {
                    state
                        .unflushed
                        .insert(slot, Unflushed { flush_state: FlushState::Unsent, ..*unflushed });
                }
                // It may get the peer's log, and outlive that peer.
                if peer.progress(slot).is_open() {
                    state.progress_mut(slot).open();
                    state.progress_mut(slot).lose();
                }
            }
        }
        state
    }
}

/// A destination that is gone, and one that may have replaced it.
type Pair = (Destination, Destination);

/// Pairs the Alertmanagers whose entries have changed. A new entry that has discovered none yet may be
/// the successor too.
fn same_urls(
    gone: &[DestinationState],
    missing: &[&Destination],
    active: &[Destination],
) -> Vec<Pair> {
    let mut pairs = Vec::new();
    for old in gone.iter().map(|state| &state.destination) {
        let succeeds = |new: &Destination| new.succeeds(old, active.iter().map(|it| it.set));
        if missing.iter().any(|new| succeeds(new)) {
            let successors = missing.iter().filter(|new| succeeds(new) || new.url.is_empty());
            pairs.extend(successors.map(|&new| (old.clone(), new.clone())));
        }
    }
    pairs
}

/// A state with all that is pending at any of the `predecessors`.
fn merged<'a>(
    new: &Destination,
    predecessors: impl Iterator<Item = &'a DestinationState>,
) -> DestinationState {
    let mut state = DestinationState::new(new.clone(), Balance::default());
    for old in predecessors {
        for (slot, progress) in (0..).zip(&old.progress) {
            *state.progress_mut(slot) = state.progress(slot).merged(*progress);
        }
        for (slot, unflushed) in &old.unflushed {
            if unflushed.flush_state == FlushState::Unsent || !state.unflushed.contains_key(slot) {
                state.unflushed.insert(*slot, *unflushed);
            }
        }
        for (slot, event) in &old.timeouts {
            if *event == EventTimeout::Unsent || !state.tracks_timeout(*slot) {
                state.timeouts.insert(*slot, *event);
            }
        }
        state.late_at = state.late_at.max(old.late_at);
        state.health.inherit(&old.health);
    }
    state.recount();
    state
}
