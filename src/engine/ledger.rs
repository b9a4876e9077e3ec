//! What each Alertmanager is owed, and what it has acknowledged: the one memory of forwarding.
//!
//! For every destination there is one byte of flags for each alert in the store, and a [`Balance`] in plain
//! integers. A change (an alert fires, or is resolved) is pending from the moment it is accepted until it has its one
//! outcome, so that accepted = outcomes + pending holds after every step.
//!
//! What is sent is always the newest state of an alert, so a newer change supersedes the one before it. Only a firing
//! stays pending beside its resolve for a while: the request that carries it may be under way.
//!
//! | what happens | what becomes of the pending changes |
//! |---|---|
//! | the newest state was acknowledged, or decided about | that outcome; a firing before it was superseded or unnoticed |
//! | the alert fires again | superseded or unnoticed |
//! | it was resolved a minute ago | a firing is superseded or unnoticed |
//! | the `endsAt` of a firing passes | expired (too late), or unnoticed |
//! | a resolve is [`StoreLimits::end_expiry`](super::StoreLimits::end_expiry) old | expired (too late) |
//! | the Alertmanager is gone, and its entry of the configuration has others | superseded |
//! | the entry is gone | expired (destination gone) |
//!
//! A firing is *unnoticed* when no Alertmanager of the entry has acknowledged it, else it is superseded.
//!
//! An entry is never without a memory: when its last Alertmanager disappears, its state waits for the next one, and
//! where there has never been one, a destination without a URL keeps what is owed.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::alerts::{Alerts, Slot, Stored};
use super::memory::Memory;
use crate::model::{
    Accepted, AlertId, Balance, Change, Destination, Expiry, ForwardOutcome, LabelSet, Outcome,
    Owed, RejectedAlert, Sequence, Timestamp,
};

/// That the alert fires is pending.
const FIRING_OWED: u8 = 1;
/// That it is resolved is pending.
const RESOLVED_OWED: u8 = 2;
/// The newest change was acknowledged.
const ACKNOWLEDGED: u8 = 4;
/// That the alert fires, or fired before it was resolved, was acknowledged.
const NOTICED: u8 = 8;
/// The newest state, which may be a repeat, was not acknowledged. Not durable: no repeat is owed over a restart.
const NEWER: u8 = 16;
/// The Alertmanager restarted and must get this firing alert before any resolve. Not durable.
const LOST_IN_RESTART: u8 = 32;
/// The latest push was not accepted by anything that notifies. Only the fallback sets it.
const UNACCEPTED: u8 = 64;
/// The flags that survive a restart.
pub(super) const DURABLE: u8 = FIRING_OWED | RESOLVED_OWED | ACKNOWLEDGED | NOTICED | UNACCEPTED;
const OWED: u8 = FIRING_OWED | RESOLVED_OWED;

/// How long after the resolve the request that carried the firing may still be answered.
const LATE_ANSWER: Duration = Duration::from_secs(60);
/// For how long rule engines repeat that an alert is resolved.
const REPEATED: Duration = Duration::from_mins(15);
/// The longest that resolves are held back from a restarted Alertmanager.
const MAX_HOLD: Duration = Duration::from_mins(15);
/// How often a hold is checked.
const HOLD_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time between the last firing alert and the resolves. Alertmanager groups alerts concurrently and flushes an old
/// alert's group at once, so a resolve can overtake a firing alert that arrived just before it.
const GROUPING_DELAY: Duration = Duration::from_millis(300);
/// How many rejected alerts are kept; the oldest leaves first, and is counted all the same.
const REJECTED_ALERTS_MAX: usize = 500;

/// A change that got its outcome: what the journal keeps of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct RecordedOutcome {
    pub(super) id: AlertId,
    pub(super) change: Change,
    pub(super) outcome: Outcome,
}

/// Whom something is to be sent.
#[derive(Debug, Clone, Copy)]
pub(super) struct Recipient<'a> {
    pub(super) destination: &'a Destination,
    /// Since when no request to it has failed.
    pub(super) works_since: Timestamp,
}

/// One destination's part of the ledger.
#[derive(Debug, Clone)]
pub(super) struct DestinationState {
    pub(super) destination: Destination,
    pub(super) balance: Balance,
    flags: Vec<u8>,
    /// Set while resolves wait for the alerts that are [`LOST_IN_RESTART`]. Not durable.
    resolves_held_until: Option<Timestamp>,
}

impl DestinationState {
    pub(super) fn new(destination: Destination, balance: Balance) -> Self {
        Self { destination, balance, flags: Vec::new(), resolves_held_until: None }
    }

    fn flags(&self, slot: Slot) -> u8 {
        self.flags.get(slot as usize).copied().unwrap_or(0)
    }

    pub(super) fn durable_flags(&self, slot: Slot) -> u8 {
        self.flags(slot) & DURABLE
    }

    /// Whether it has the alert's newest change.
    pub(super) fn has_acknowledged(&self, slot: Slot) -> bool {
        self.flags(slot) & ACKNOWLEDGED != 0
    }

    /// Returns true if it has accepted a firing alert's latest push, be it a resend.
    pub(super) fn has_latest_push(&self, slot: Slot) -> bool {
        self.flags(slot) & (NOTICED | UNACCEPTED) == NOTICED
    }

    /// Whether it is owed a change of the alert.
    pub(super) fn is_pending(&self, slot: Slot) -> bool {
        self.flags(slot) & OWED != 0
    }

    pub(super) fn set_flags(&mut self, slot: Slot, flags: u8) {
        let place = slot as usize;
        if place >= self.flags.len() {
            if flags == 0 {
                return;
            }
            self.flags.resize(place + 1, 0);
        }
        self.flags[place] = flags;
    }

    pub(super) fn count_pending(&self) -> u64 {
        self.flags.iter().map(|flags| u64::from((flags & OWED).count_ones())).sum()
    }

    /// Counts what is pending from the flags: a snapshot with damage in it must not break the balance.
    pub(super) fn recount(&mut self) {
        let pending = self.count_pending();
        self.balance.pending = pending;
        self.balance.accepted = pending + self.balance.outcomes.iter().sum::<u64>();
    }

    /// Adds what is owed from now on.
    fn owe(&mut self, slot: Slot, changes: u8) {
        let count = u64::from((changes & OWED).count_ones());
        self.balance.accepted += count;
        self.balance.pending += count;
        self.set_flags(slot, self.flags(slot) | changes);
    }

    fn accept(&mut self, slot: Slot, change: Option<Change>) {
        let flags = self.flags(slot);
        match change {
            None => self.set_flags(slot, flags | NEWER),
            Some(Change::Firing) => {
                self.set_flags(slot, flags & LOST_IN_RESTART | NEWER);
                self.owe(slot, FIRING_OWED);
            }
            Some(Change::Resolved) => {
                self.set_flags(slot, flags & (FIRING_OWED | NOTICED) | NEWER);
                self.owe(slot, RESOLVED_OWED);
            }
        }
    }

    /// Gives a pending change its outcome; `false` if that says nothing new.
    fn record_outcome(&mut self, slot: Slot, change: Change, outcome: Outcome) -> bool {
        let flag = match change {
            Change::Firing => FIRING_OWED,
            Change::Resolved => RESOLVED_OWED,
        };
        let mut flags = self.flags(slot);
        if flags & flag != 0 {
            self.balance.pending -= 1;
            self.balance.outcomes[usize::from(outcome.index())] += 1;
            flags &= !flag;
        } else if outcome != Outcome::Delivered || flags & (OWED | ACKNOWLEDGED) != 0 {
            return false;
        }
        // Or its outcome is counted already: it was rejected, and is taken now.
        match outcome {
            Outcome::Delivered if change == Change::Firing => {
                flags |= NOTICED | if flags & RESOLVED_OWED == 0 { ACKNOWLEDGED } else { 0 };
            }
            Outcome::Delivered => flags |= ACKNOWLEDGED,
            _ => {}
        }
        self.set_flags(slot, flags);
        true
    }

    /// The final balance of one that is gone.
    fn closed(mut self, outcome: Outcome) -> Balance {
        let pending = std::mem::take(&mut self.balance.pending);
        self.balance.outcomes[usize::from(outcome.index())] += pending;
        self.balance
    }
}

/// Whether a new destination, the last, takes over the state of one that is gone.
type Inherits<'a> = &'a dyn Fn(&Ledger, &Destination, &Destination) -> bool;

/// What all destinations are owed.
#[derive(Debug, Clone, Default)]
pub struct Ledger {
    destinations: Vec<DestinationState>,
    /// The balance of those that went away.
    gone: Balance,
    rejected: VecDeque<RejectedAlert>,
}

impl Ledger {
    /// Everybody's balance together; never goes back when a destination goes away.
    #[must_use]
    pub fn balance(&self) -> Balance {
        let mut sum = self.gone;
        for state in &self.destinations {
            sum.add(&state.balance);
        }
        sum
    }

    /// The balance of each destination, in the order of destinations.
    pub fn balances(&self) -> impl Iterator<Item = (&Destination, &Balance)> {
        self.destinations.iter().map(|state| (&state.destination, &state.balance))
    }

    /// The alerts that were refused for good, the oldest first.
    pub fn rejected(&self) -> impl Iterator<Item = &RejectedAlert> {
        self.rejected.iter()
    }

    pub(super) fn restore(
        destinations: Vec<DestinationState>,
        gone: Balance,
        rejected: VecDeque<RejectedAlert>,
    ) -> Self {
        let mut ledger = Self { destinations, gone, rejected };
        ledger.sort();
        ledger
    }

    fn sort(&mut self) {
        self.destinations.sort_by(|left, right| left.destination.cmp(&right.destination));
    }

    pub(super) fn destinations(&self) -> &[DestinationState] {
        &self.destinations
    }

    pub(super) fn gone(&self) -> &Balance {
        &self.gone
    }

    fn of_entry(&self, set: [u8; 16]) -> impl Iterator<Item = &DestinationState> {
        self.destinations.iter().filter(move |state| state.destination.set == set)
    }

    /// Takes the Alertmanagers that there are now; an entry of which none is discovered is there without a URL. `false`
    /// when nothing changed.
    ///
    /// A new one takes over the state of one that is gone: first of one with its URL, whose entry has changed; then of
    /// one of its entry, that has moved; then, if its entry is new, of any. Beside others of its entry it is owed what
    /// none of them has acknowledged, and as the first of a new entry all that fires.
    ///
    /// After a start nobody is discovered yet. Whoever was there under an entry that is gone may be found under another
    /// one: it stays until every entry has found somebody.
    pub(super) fn set_destinations(
        &mut self,
        now: Timestamp,
        active: &[Destination],
        alerts: &Alerts,
    ) -> bool {
        let nobody = |state: &DestinationState| {
            active.iter().any(|new| new.url.is_empty() && new.set == state.destination.set)
        };
        let (kept, mut gone): (Vec<_>, Vec<_>) = std::mem::take(&mut self.destinations)
            .into_iter()
            .partition(|state| active.contains(&state.destination) || nobody(state));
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
                let heir = gone.iter().position(|state| inherits(self, &state.destination, new));
                let Some(place) = heir else { return true };
                let destination = Destination::clone(new);
                self.destinations.push(DestinationState { destination, ..gone.swap_remove(place) });
                false
            });
        }
        let (waiting, gone): (Vec<_>, Vec<_>) =
            gone.into_iter().partition(|state| may_return(&state.destination));
        // They keep what is owed for an entry that has found nobody yet.
        missing.retain(|new| waiting.is_empty() || !new.url.is_empty());
        self.destinations.extend(waiting);
        for new in missing {
            let state = self.opened(new, alerts, now);
            self.destinations.push(state);
        }
        for state in gone {
            let remains = self.of_entry(state.destination.set).next().is_some();
            let outcome = if remains {
                Outcome::Superseded
            } else {
                Outcome::Expired(Expiry::DestinationGone)
            };
            self.gone.add(&state.closed(outcome));
        }
        self.sort();
        changed
    }

    fn opened(&self, new: &Destination, alerts: &Alerts, now: Timestamp) -> DestinationState {
        let mut state = DestinationState::new(new.clone(), Balance::default());
        for (slot, stored) in alerts.slots() {
            let owed = self
                .of_entry(new.set)
                .map(|other| other.flags(slot) & OWED)
                .reduce(|all, one| all & one);
            let fires = if stored.is_firing_at(now) { FIRING_OWED } else { 0 };
            state.owe(slot, owed.unwrap_or(fires));
        }
        state
    }

    /// Whether somebody could be notified that the alert fires, as far as one entry's Alertmanagers go.
    fn outcome_of_firing(&self, set: [u8; 16], slot: Slot, noticed: Outcome) -> Outcome {
        let is_noticed = self.of_entry(set).any(|state| state.flags(slot) & NOTICED != 0);
        if is_noticed { noticed } else { Outcome::Unnoticed }
    }

    /// Closes what is pending as `changes`: a firing with what became of it, a resolve with `resolved`.
    fn close(&mut self, slot: Slot, changes: u8, noticed: Outcome, resolved: Outcome) {
        for place in 0..self.destinations.len() {
            let (set, flags) = (
                self.destinations[place].destination.set,
                self.destinations[place].flags(slot) & changes,
            );
            if flags & FIRING_OWED != 0 {
                let outcome = self.outcome_of_firing(set, slot, noticed);
                self.destinations[place].record_outcome(slot, Change::Firing, outcome);
            }
            if flags & RESOLVED_OWED != 0 {
                self.destinations[place].record_outcome(slot, Change::Resolved, resolved);
            }
        }
    }

    /// A state was accepted that everybody is to be sent.
    pub(super) fn accept(&mut self, slot: Slot, change: Option<Change>) {
        if change == Some(Change::Firing) {
            self.close(slot, OWED, Outcome::Superseded, Outcome::Superseded);
        }
        self.destinations.iter_mut().for_each(|state| state.accept(slot, change));
    }

    /// Notes for the fallback that no destination has accepted an alert's latest push.
    pub(super) fn set_unaccepted(&mut self, slot: Slot) {
        self.destinations
            .iter_mut()
            .for_each(|state| state.set_flags(slot, state.flags(slot) | UNACCEPTED));
    }

    pub(super) fn set_accepted(&mut self, place: usize, slot: Slot) {
        if let Some(state) = self.destinations.get_mut(place) {
            state.set_flags(slot, state.flags(slot) & !UNACCEPTED);
        }
    }

    /// The fallback is off, so nothing would clear these flags.
    pub(super) fn forget_unaccepted(&mut self) {
        let flags = self.destinations.iter_mut().flat_map(|state| &mut state.flags);
        flags.for_each(|flags| *flags &= !UNACCEPTED);
    }

    pub(super) fn place(&self, destination: &Destination) -> Option<usize> {
        let states = || self.destinations.iter().map(|state| &state.destination);
        // A request that was under way when its entry changed is the same Alertmanager's.
        let moved = || states().position(|known| known.url == destination.url);
        states().position(|known| known == destination).or_else(moved)
    }

    /// Takes a report; says which changes got their outcome.
    pub(super) fn record_outcomes(
        &mut self,
        destination: &Destination,
        outcomes: &[ForwardOutcome],
        alerts: &Alerts,
    ) -> Vec<RecordedOutcome> {
        let mut all = Vec::new();
        let Some(place) = self.place(destination) else { return all };
        for outcome in outcomes {
            let Some((slot, stored)) =
                alerts.slot_of_id(outcome.id).and_then(|slot| Some((slot, alerts.at(slot)?)))
            else {
                continue;
            };
            for (change, outcome) in
                self.concluded(place, slot, stored, outcome).into_iter().flatten()
            {
                if self.destinations[place].record_outcome(slot, change, outcome) {
                    all.push(RecordedOutcome { id: stored.id, change, outcome });
                }
            }
            let sent = if outcome.sequence >= stored.newest {
                LOST_IN_RESTART | NEWER
            } else {
                LOST_IN_RESTART
            };
            let state = &mut self.destinations[place];
            state.set_flags(slot, state.flags(slot) & !sent);
        }
        all
    }

    /// Which changes a report about one state concludes, and how.
    fn concluded(
        &self,
        place: usize,
        slot: Slot,
        stored: &Stored,
        reported: &ForwardOutcome,
    ) -> [Option<(Change, Outcome)>; 2] {
        let outcome = reported.outcome;
        if reported.sequence < stored.changed {
            let was_firing =
                stored.phase == Change::Resolved && reported.change == Some(Change::Firing);
            return [was_firing.then_some((Change::Firing, outcome)), None];
        }
        if stored.phase == Change::Firing {
            return [Some((Change::Firing, outcome)), None];
        }
        let firing = match outcome {
            Outcome::Suppressed(_) => outcome,
            _ => self.outcome_of_firing(
                self.destinations[place].destination.set,
                slot,
                Outcome::Superseded,
            ),
        };
        [Some((Change::Firing, firing)), Some((Change::Resolved, outcome))]
    }

    /// Takes what a report once concluded, from the journal.
    pub(super) fn record_outcome(
        &mut self,
        destination: &Destination,
        recorded: &RecordedOutcome,
        alerts: &Alerts,
    ) -> bool {
        let Some(slot) = alerts.slot_of_id(recorded.id) else { return false };
        let place = self.place(destination);
        place.is_some_and(|place| {
            self.destinations[place].record_outcome(slot, recorded.change, recorded.outcome)
        })
    }

    /// Keeps an alert that was refused for good where an operator finds it.
    pub(super) fn reject(&mut self, mut rejected: RejectedAlert, slot: Slot) {
        if let Some(place) = self.place(&rejected.destination) {
            let state = &mut self.destinations[place];
            state.set_flags(slot, state.flags(slot) & !ACKNOWLEDGED);
        }
        let same = |known: &RejectedAlert| {
            known.destination == rejected.destination && known.labels == rejected.labels
        };
        if let Some(place) = self.rejected.iter().position(same) {
            rejected.times += self.rejected.remove(place).map_or(0, |known| known.times);
        } else if self.rejected.len() >= REJECTED_ALERTS_MAX {
            self.rejected.pop_front();
        }
        self.rejected.push_back(rejected);
    }

    /// Forgets that an Alertmanager refused what it has taken now. One that only knows that the alert is resolved has
    /// notified nobody.
    pub(super) fn forget_taken(
        &mut self,
        destination: &Destination,
        recorded: &[RecordedOutcome],
        alerts: &Alerts,
    ) {
        let Some(place) = self.place(destination).filter(|_| !self.rejected.is_empty()) else {
            return;
        };
        let state = &self.destinations[place];
        self.rejected.retain(|rejected| {
            let is_taken = |id: AlertId| {
                recorded
                    .iter()
                    .any(|recorded| recorded.id == id && recorded.outcome == Outcome::Delivered)
                    && alerts.slot_of_id(id).is_some_and(|slot| state.flags(slot) & NOTICED != 0)
            };
            rejected.destination.url != state.destination.url
                || !alerts.get(&rejected.labels).is_some_and(|stored| is_taken(stored.id))
        });
    }

    /// The newest states of these rejected alerts are to be sent once more, as if they had just been heard. Gives those of
    /// which there is something to say: not what is over, and was never known to fire.
    pub(super) fn retry(
        &mut self,
        now: Timestamp,
        wanted: &[LabelSet],
        alerts: &Alerts,
    ) -> Vec<AlertId> {
        let due = |rejected: &RejectedAlert| {
            let stored = alerts.get(&rejected.labels)?;
            let (place, slot) = (self.place(&rejected.destination)?, alerts.slot_of_id(stored.id)?);
            let is_noticed = self.destinations[place].flags(slot) & NOTICED != 0;
            let is_worth_it =
                stored.is_firing_at(now) || (stored.phase == Change::Resolved && is_noticed);
            is_worth_it.then_some((place, slot, stored.id))
        };
        let rejected = self.rejected.iter().filter(|rejected| wanted.contains(&rejected.labels));
        let due: Vec<_> = rejected.filter_map(due).collect();
        for (place, slot, _) in &due {
            let state = &mut self.destinations[*place];
            state.set_flags(*slot, state.flags(*slot) | NEWER);
        }
        let ids: BTreeSet<AlertId> = due.into_iter().map(|(.., id)| id).collect();
        ids.into_iter().collect()
    }

    /// Ends what can no longer be sent in time.
    pub(super) fn expire(&mut self, alerts: &Alerts, end_expiry: Duration, now: Timestamp) {
        if self.destinations.iter().all(|state| state.balance.pending == 0) {
            return;
        }
        let too_late = Outcome::Expired(Expiry::TooLate);
        for (slot, stored) in alerts.slots().filter(|(_, stored)| stored.alert.is_resolved_at(now))
        {
            let over_for = now.since(stored.alert.ends_at);
            match stored.phase {
                Change::Firing => self.close(slot, FIRING_OWED, too_late, too_late),
                Change::Resolved if over_for >= end_expiry => {
                    self.close(slot, OWED, Outcome::Superseded, too_late)
                }
                Change::Resolved if over_for >= LATE_ANSWER => {
                    self.close(slot, FIRING_OWED, Outcome::Superseded, too_late);
                }
                Change::Resolved => {}
            }
        }
    }

    /// We start: what was not acknowledged of repeats is not owed any more.
    pub(super) fn forget_repeats(&mut self) {
        let flags = self.destinations.iter_mut().flat_map(|state| &mut state.flags);
        flags.for_each(|flags| *flags &= !NEWER);
    }

    /// Whether a change of this alert is owed to any destination.
    pub(super) fn is_pending(&self, slot: Slot) -> bool {
        self.destinations.iter().any(|state| state.is_pending(slot))
    }

    /// Whether an Alertmanager has acknowledged the newest change of this alert.
    pub(super) fn is_acknowledged(&self, slot: Slot) -> bool {
        self.destinations.iter().any(|state| state.has_acknowledged(slot))
    }

    /// Forgets an alert that leaves the store; what is still owed of it ends as `outcome`.
    pub(super) fn release(&mut self, slot: Slot, outcome: Outcome) {
        self.close(slot, OWED, outcome, outcome);
        self.destinations.iter_mut().for_each(|state| state.set_flags(slot, 0));
    }

    /// Whether the newest state of an alert is to be sent to a destination.
    fn is_due(
        &self,
        place: usize,
        works_since: Timestamp,
        slot: Slot,
        stored: &Stored,
        now: Timestamp,
    ) -> bool {
        let state = &self.destinations[place];
        if state.flags(slot) & (OWED | NEWER) == 0 {
            return false;
        }
        let alert = &stored.alert;
        if stored.phase == Change::Resolved {
            return state.resolves_held_until.is_none();
        }
        // The Alertmanager has the same `endsAt`, or it knows nothing.
        if alert.is_resolved_at(now) {
            return false;
        }
        // Every Alertmanager gives it its whole `resolve_timeout` from receipt: who comes late need not have it, if
        // somebody has.
        !alert.timeout
            || alert.updated_at >= works_since
            || !self.has_newest(state.destination.set, slot)
    }

    /// Whether an Alertmanager of an entry has acknowledged the newest state of an alert.
    fn has_newest(&self, set: [u8; 16], slot: Slot) -> bool {
        self.of_entry(set).any(|state| state.flags(slot) & (ACKNOWLEDGED | NEWER) == ACKNOWLEDGED)
    }

    /// Marks what a restarted Alertmanager has lost: the firing alerts and recent resolves received since our own startup
    /// are due again, and the restored firing alerts are awaited from the rule engines.
    ///
    /// The Alertmanager has forgotten its alerts but not its notification log. A resolve that reaches it before the other
    /// alerts of its group would close their incident, so resolves are held back.
    fn refill(&mut self, now: Timestamp, place: usize, memory: Memory, alerts: &Alerts) {
        let (set, mut has_lost_firing) = (self.destinations[place].destination.set, false);
        for (slot, stored) in alerts.slots() {
            let (alert, is_restored) = (&stored.alert, stored.alert.updated_at < memory.started_at);
            let marks = match stored.phase {
                Change::Firing if is_restored && memory.is_firing(alert, now) => LOST_IN_RESTART,
                _ if is_restored => 0,
                // Resending an alert without `endsAt` would extend it.
                Change::Firing if alert.timeout && self.has_newest(set, slot) => 0,
                Change::Firing if stored.is_firing_at(now) => LOST_IN_RESTART | NEWER,
                // The Alertmanager may not have notified it before it stopped.
                Change::Resolved if now.since(alert.ends_at) < REPEATED => NEWER,
                _ => 0,
            };
            has_lost_firing |= marks & LOST_IN_RESTART != 0;
            let state = &mut self.destinations[place];
            state.set_flags(slot, state.flags(slot) & !LOST_IN_RESTART | marks);
        }
        self.destinations[place].resolves_held_until = has_lost_firing.then_some(now + MAX_HOLD);
    }

    /// Ends the hold on resolves once every lost firing alert has been accepted or rejected, or has timed out. Returns how
    /// long it may still last.
    fn check_hold(
        &mut self,
        now: Timestamp,
        place: usize,
        works_since: Timestamp,
        memory: Memory,
        alerts: &Alerts,
    ) -> Option<Duration> {
        let state = &self.destinations[place];
        let until = state.resolves_held_until?;
        let is_waiting = alerts.slots().any(|(slot, stored)| {
            let may_be_resent =
                || memory.remembers(&stored.alert, now) && memory.is_firing(&stored.alert, now);
            state.flags(slot) & LOST_IN_RESTART != 0
                && (may_be_resent() || self.is_due(place, works_since, slot, stored, now))
        });
        let until = Some(if is_waiting { until } else { until.min(now + GROUPING_DELAY) })
            .filter(|until| *until > now);
        self.destinations[place].resolves_held_until = until;
        until.map(|until| until.since(now))
    }

    /// What is due for a destination, at most `limit` alerts: firing alerts first, each kind in the order of its changes.
    pub(super) fn owed(
        &mut self,
        now: Timestamp,
        to: Recipient<'_>,
        has_restarted: bool,
        memory: Memory,
        limit: usize,
        alerts: &Alerts,
    ) -> Owed {
        let Some(place) = self.place(to.destination) else { return Owed::default() };
        if has_restarted {
            self.refill(now, place, memory, alerts);
        }
        // A hold usually ends with the refill, so the first check comes early.
        let interval = if has_restarted { GROUPING_DELAY } else { HOLD_CHECK_INTERVAL };
        let held_for = self.check_hold(now, place, to.works_since, memory, alerts);
        let ask_again = held_for.map(|held_for| held_for.min(interval));
        let mut due: Vec<(bool, Sequence, AlertId)> = (alerts.slots())
            .filter(|(slot, stored)| self.is_due(place, to.works_since, *slot, stored, now))
            .map(|(_, stored)| (stored.phase == Change::Resolved, stored.changed, stored.id))
            .collect();
        let more = due.len() > limit;
        if due.len() > limit {
            due.select_nth_unstable(limit);
            due.truncate(limit);
        }
        due.sort_unstable();
        Owed { ids: due.into_iter().map(|(_, _, id)| id).collect(), more, ask_again }
    }

    /// The newest states of these alerts, as far as they are still to be sent to a destination, in the order in which
    /// they were heard.
    pub(super) fn batch(
        &self,
        now: Timestamp,
        to: Recipient<'_>,
        ids: &[AlertId],
        alerts: &Alerts,
    ) -> Vec<Accepted> {
        let Some(place) = self.place(to.destination) else { return Vec::new() };
        let mut batch: Vec<Accepted> = ids
            .iter()
            .filter_map(|id| {
                let slot = alerts.slot_of_id(*id)?;
                let stored = alerts
                    .at(slot)
                    .filter(|stored| self.is_due(place, to.works_since, slot, stored, now))?;
                let owed = self.destinations[place].flags(slot) & OWED != 0;
                Some(Accepted {
                    id: stored.id,
                    sequence: stored.newest,
                    alert: Arc::clone(&stored.alert),
                    change: owed.then_some(stored.phase),
                    path: stored.path.clone(),
                })
            })
            .collect();
        batch.sort_unstable_by_key(|state| state.sequence);
        batch.dedup_by_key(|state| state.sequence);
        batch
    }
}

#[cfg(test)]
mod tests;
