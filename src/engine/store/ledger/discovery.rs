//! Carries pending changes over when the set of Alertmanagers changes.

use super::Ledger;
use super::state::{DestinationState, FIRING_PENDING, PENDING};
use crate::engine::store::alerts::Alerts;
use crate::model::{Balance, Destination, Expiry, Outcome, Timestamp};

/// Decides whether a new destination (the last argument) inherits the state of a removed one.
type Inherits<'a> = &'a dyn Fn(&Ledger, &Destination, &Destination) -> bool;

impl Ledger {
    /// Replaces the list of Alertmanagers. An entry that has discovered none is passed with an
    /// empty URL. Returns false if nothing changed.
    ///
    /// A new destination inherits the state of a removed one. It prefers one with the same URL (the
    /// entry changed), then one of the same entry (the Alertmanager moved), and then, if its own
    /// entry is new, any other.
    ///
    /// Right after startup, discovery has found nothing yet. An Alertmanager of a removed entry may
    /// reappear under another entry, so it is kept until every entry has discovered one.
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
        let is_discovering = active.iter().any(|new| new.url.is_empty());
        let may_return = |old: &Destination| {
            is_discovering && !old.url.is_empty() && active.iter().all(|new| new.set != old.set)
        };
        let inherits: [Inherits<'_>; 3] = [
            &|_, old, new| old.url == new.url && !new.url.is_empty(),
            &|_, old, new| old.set == new.set,
            &|ledger, old, new| !may_return(old) && ledger.of_entry(new.set).next().is_none(),
        ];
        for inherits in inherits {
            missing.retain(|new| {
                let predecessor =
                    gone.iter().position(|state| inherits(self, &state.destination, new));
                let Some(index) = predecessor else { return true };
                let destination = Destination::clone(new);
                self.destinations.push(DestinationState { destination, ..gone.swap_remove(index) });
                false
            });
        }
        let (waiting, gone): (Vec<_>, Vec<_>) =
            gone.into_iter().partition(|state| may_return(&state.destination));
        // The waiting destinations already hold the pending changes, so no placeholder is needed.
        missing.retain(|new| waiting.is_empty() || !new.url.is_empty());
        self.destinations.extend(waiting);
        for new in missing {
            let state = self.initial_state(new, alerts, now);
            self.destinations.push(state);
        }
        for state in gone {
            self.renew_single_pushes(state.destination.set);
            let remains = self.of_entry(state.destination.set).next().is_some();
            let outcome = if remains {
                Outcome::Superseded
            } else {
                Outcome::Expired(Expiry::DestinationGone)
            };
            self.gone.add(&state.into_balance(outcome));
        }
        self.sort();
        changed
    }

    fn initial_state(
        &self,
        new: &Destination,
        alerts: &Alerts,
        now: Timestamp,
    ) -> DestinationState {
        let mut state = DestinationState::new(new.clone(), Balance::default());
        for (slot, stored) in alerts.slots() {
            let pending = self
                .of_entry(new.set)
                .map(|other| other.flags(slot) & PENDING)
                .reduce(|all, one| all & one);
            let firing = if stored.is_firing_at(now) { FIRING_PENDING } else { 0 };
            state.add_pending(slot, pending.unwrap_or(firing));
            let is_kept = match pending {
                Some(_) => self.of_entry(new.set).any(|it| it.single_pushes.contains_key(&slot)),
                None => firing != 0 && stored.alert.timeout && stored.is_single_push(),
            };
            if is_kept {
                state.single_pushes.insert(slot, None);
            }
        }
        state
    }
}
