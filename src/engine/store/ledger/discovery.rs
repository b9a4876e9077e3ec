//! Carries pending changes over when the set of Alertmanagers changes.

use super::Ledger;
use super::state::{DestinationState, FIRING_PENDING, PENDING};
use crate::engine::store::alerts::Alerts;
use crate::model::{Balance, Destination, Expiry, Outcome, Timestamp};

/// Whether a new destination, the last, takes over the state of one that is gone.
type Inherits<'a> = &'a dyn Fn(&Ledger, &Destination, &Destination) -> bool;

impl Ledger {
    /// Takes the Alertmanagers that there are now; an entry of which none is discovered is there
    /// without a URL. `false` when nothing changed.
    ///
    /// A new one takes over the state of one that is gone: first of one with its URL, whose entry
    /// has changed; then of one of its entry, that has moved; then, if its entry is new, of any.
    /// Beside others of its entry it is owed what none of them has acknowledged, and as the first
    /// of a new entry all that fires.
    ///
    /// After a start nobody is discovered yet. Whoever was there under an entry that is gone may be
    /// found under another one: it stays until every entry has found somebody.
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
        // They keep what is owed for an entry that has found nobody yet.
        missing.retain(|new| waiting.is_empty() || !new.url.is_empty());
        self.destinations.extend(waiting);
        for new in missing {
            let state = self.initial_state(new, alerts, now);
            self.destinations.push(state);
        }
        for state in gone {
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
        }
        state
    }
}
