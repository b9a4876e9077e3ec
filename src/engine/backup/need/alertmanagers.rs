//! Tracks which Alertmanagers are down.
//!
//! One failed request proves little: Alertmanager may be restarting, and would page seconds later.
//! So an Alertmanager is *down* only once it has accepted no request for
//! `--delivery.fallback-after` (2m). If the only one stops at 03:00, no alert is left to it from
//! 03:02, not even one that fired at 03:01:50.
//!
//! An *entry* is one item of `alerting.alertmanagers`, with the Alertmanagers that it discovers.
//! The ledger, which records what is pending for each Alertmanager, calls them *destinations*.
//!
//! Snapshots store these types, so the order of their fields is part of the journal format.

use serde::{Deserialize, Serialize};

use super::overdue::EntryHash;
use crate::engine::forwarding::ledger::Ledger;
use crate::model::{Destination, Timestamp};

/// In the order of the ledger's destinations, by which they are indexed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Alertmanagers(Vec<Alertmanager>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Alertmanager {
    destination: Destination,
    #[serde(rename = "down_at")]
    health: Health,
    /// Whether a request to the Alertmanager has ended since the startup.
    is_tried: bool,
}

/// The healthier is the greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "Option<Timestamp>", into = "Option<Timestamp>")]
enum Health {
    Down,
    /// It is down from this time, unless it accepts a request.
    UpUntil(Timestamp),
}

impl From<Health> for Option<Timestamp> {
    fn from(health: Health) -> Self {
        match health {
            Health::Down => None,
            Health::UpUntil(at) => Some(at),
        }
    }
}

impl From<Option<Timestamp>> for Health {
    fn from(stored: Option<Timestamp>) -> Self {
        stored.map_or(Self::Down, Self::UpUntil)
    }
}

impl Alertmanagers {
    /// Each Alertmanager, and whether it is up.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Destination, bool)> {
        self.0.iter().map(|one| (&one.destination, one.health != Health::Down))
    }

    /// Returns true if an Alertmanager is up whose entry of `alertmanagers` is not one of these.
    pub(super) fn is_up_outside(&self, entries: &[EntryHash]) -> bool {
        self.iter().any(|(destination, is_up)| is_up && !entries.contains(&destination.set))
    }

    /// When each Alertmanager that is up will be down.
    pub(super) fn timers(&self) -> impl Iterator<Item = Timestamp> {
        self.0.iter().filter_map(|one| Option::from(one.health))
    }

    /// Follows the ledger's destinations. Those of a new entry are up until `down_at`.
    pub(super) fn set_destinations(&mut self, ledger: &Ledger, down_at: Timestamp) {
        let old = std::mem::take(self);
        for destination in ledger.destinations().iter().map(|state| &state.destination) {
            let (health, is_tried) = match old.find(destination, ledger) {
                Some(same) => (same.health, same.is_tried),
                // A new Alertmanager continues the timer of its entry, so that pods that are
                // replaced again and again do not keep the entry up.
                None => (old.best_of(destination.set).unwrap_or(Health::UpUntil(down_at)), false),
            };
            self.0.push(Alertmanager { destination: destination.clone(), health, is_tried });
        }
    }

    /// The Alertmanager itself, or else one that it has replaced. An empty URL is the placeholder of an
    /// entry that has discovered none.
    fn find(&self, destination: &Destination, ledger: &Ledger) -> Option<&Alertmanager> {
        let mut all = std::iter::once(destination).chain(ledger.predecessors(destination));
        let known = all.find_map(|it| self.0.iter().find(|one| one.destination == *it));
        known.filter(|_| !destination.url.is_empty())
    }

    fn best_of(&self, entry: EntryHash) -> Option<Health> {
        self.0.iter().filter(|one| one.destination.set == entry).map(|one| one.health).max()
    }

    /// Returns true if the end of a request would change anything that is worth a journal record.
    /// `down_at` is set if the request was accepted.
    pub(super) fn would_change(&self, index: usize, down_at: Option<Timestamp>) -> bool {
        self.0.get(index).is_some_and(|one| !one.is_tried || Health::from(down_at) > one.health)
    }

    /// The Alertmanager has accepted a request. Returns true if it was down.
    pub(super) fn set_up(&mut self, index: usize, down_at: Timestamp) -> bool {
        let Some(one) = self.0.get_mut(index) else { return false };
        std::mem::replace(&mut one.health, Health::UpUntil(down_at)) == Health::Down
    }

    /// Marks the Alertmanagers whose timer has run out. Returns true if there is one.
    pub(super) fn expire(&mut self, now: Timestamp) -> bool {
        let mut has_gone_down = false;
        for one in &mut self.0 {
            if matches!(one.health, Health::UpUntil(at) if at <= now) {
                one.health = Health::Down;
                has_gone_down = true;
            }
        }
        has_gone_down
    }

    pub(super) fn move_timers(&mut self, moved: impl Fn(Timestamp) -> Timestamp) {
        for one in &mut self.0 {
            if let Health::UpUntil(at) = &mut one.health {
                *at = moved(*at);
            }
        }
    }
}

/// After a startup, the backup's pages wait for a first request to each Alertmanager.
impl Alertmanagers {
    pub(super) fn forget_tries(&mut self) {
        self.0.iter_mut().for_each(|one| one.is_tried = false);
    }

    pub(super) fn set_tried(&mut self, index: usize) {
        if let Some(one) = self.0.get_mut(index) {
            one.is_tried = true;
        }
    }

    pub(super) fn are_all_tried(&self) -> bool {
        !self.0.is_empty() && self.0.iter().all(|one| one.is_tried)
    }
}
