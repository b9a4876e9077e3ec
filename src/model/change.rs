//! What the engine and `forward` say to each other: which alert, which change of it, to which Alertmanager, and
//! what became of it.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Alert, LabelSet, Timestamp};

/// The number of an alert in the store: given when a label set is first accepted, ascending, never given again,
/// and the same after recovery.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct AlertId(pub u64);

impl AlertId {
    /// Where it is in a list that ascends by id, or belongs. Ids differ by one at least, so that few places are left for an
    /// alert that is new, or came in a storm with the others: that saves 4 % of receiving it.
    pub fn place_in<T>(self, list: &[T], id: impl Fn(&T) -> Self) -> Result<usize, usize> {
        let (Some(first), Some(last)) = (list.first(), list.last()) else { return Err(0) };
        let end = list.len() as u64 - 1;
        let from = end.saturating_sub(id(last).0.saturating_sub(self.0)) as usize;
        let to = end.min(self.0.saturating_sub(id(first).0)) as usize;
        let found = list[from..=to].binary_search_by_key(&self, id);
        found.map(|place| from + place).map_err(|place| from + place)
    }
}

/// The number of an accepted state: ascending over all alerts in the order of acceptance.
///
/// A report names the state it is about by this number, so that the answer to an older state is never taken for
/// that to a newer one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Sequence(pub u64);

/// What every Alertmanager has to acknowledge: an alert fires, or is resolved. A state that changes neither is a
/// *repeat*.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Change {
    /// It did not fire before, or a new episode has begun.
    Firing,
    /// It fired before, or is first heard of when it is over.
    Resolved,
}

/// One that has to acknowledge every change: an Alertmanager, by the set it was discovered for and its push URL.
///
/// An Alertmanager whose set's configuration changed is another destination: a changed relabelling, credential
/// or path may mean that it does not have what the old one acknowledged.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Destination {
    /// The hash of the configuration of the set (`config::ConfigHash`).
    pub set: [u8; 16],
    pub url: Arc<str>,
}

impl fmt::Debug for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {:02x}{:02x}…", self.url, self.set[0], self.set[1])
    }
}

/// Why a change was deliberately not sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Suppression {
    /// A relabelling rule of the Alertmanager's set dropped the alert.
    Relabel,
    Silence,
    /// Another alert inhibits it.
    Inhibition,
    /// A mute time interval.
    MuteTime,
    /// Outside the active time intervals.
    ActiveTime,
    /// The receiver does not want resolved alerts.
    SendResolved,
    /// The notification log says that the receiver has had the same message.
    NothingNew,
    /// A peer has notified it, or the alert came from the tocsin that would get it.
    Peer,
    /// Fallback delivery was not needed: an Alertmanager has the alert.
    FallbackIdle,
    /// It would have been notified: `--delivery.local=shadow`.
    Shadow,
}

/// Why a change was given up although nobody refused it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Expiry {
    /// A firing alert whose `endsAt` has passed unacknowledged, or a resolved one that was not acknowledged in time.
    TooLate,
    /// The destination went away (it left service discovery, or its configuration was removed) and what was
    /// left for it is owed to nobody else.
    DestinationGone,
    /// The store was full, and a resolved alert had to make room for a new one.
    StoreFull,
}

/// What became of a change at one destination; every accepted change has exactly one of these, or is pending.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Outcome {
    /// The destination has acknowledged it.
    Delivered,
    /// A newer state of the alert took its place before it was acknowledged.
    Superseded,
    /// It was decided not to send it.
    Suppressed(Suppression),
    /// It could not be delivered while it mattered.
    Expired(Expiry),
    /// The destination refused it for good.
    Rejected,
    /// The alert fired and was over before anybody could be notified.
    Unnoticed,
}

impl Outcome {
    /// Every outcome, in the order of [`Self::index`].
    pub const ALL: [Self; 17] = [
        Self::Delivered,
        Self::Superseded,
        Self::Suppressed(Suppression::Relabel),
        Self::Suppressed(Suppression::Silence),
        Self::Suppressed(Suppression::Inhibition),
        Self::Suppressed(Suppression::MuteTime),
        Self::Suppressed(Suppression::ActiveTime),
        Self::Suppressed(Suppression::SendResolved),
        Self::Suppressed(Suppression::NothingNew),
        Self::Suppressed(Suppression::Peer),
        Self::Suppressed(Suppression::FallbackIdle),
        Self::Expired(Expiry::TooLate),
        Self::Expired(Expiry::DestinationGone),
        Self::Rejected,
        Self::Unnoticed,
        Self::Expired(Expiry::StoreFull),
        Self::Suppressed(Suppression::Shadow),
    ];

    /// The place of this outcome in [`Self::ALL`]: its number in the journal, which never changes.
    #[must_use]
    pub const fn index(self) -> u8 {
        match self {
            Self::Delivered => 0,
            Self::Superseded => 1,
            Self::Suppressed(Suppression::Relabel) => 2,
            Self::Suppressed(Suppression::Silence) => 3,
            Self::Suppressed(Suppression::Inhibition) => 4,
            Self::Suppressed(Suppression::MuteTime) => 5,
            Self::Suppressed(Suppression::ActiveTime) => 6,
            Self::Suppressed(Suppression::SendResolved) => 7,
            Self::Suppressed(Suppression::NothingNew) => 8,
            Self::Suppressed(Suppression::Peer) => 9,
            Self::Suppressed(Suppression::FallbackIdle) => 10,
            Self::Expired(Expiry::TooLate) => 11,
            Self::Expired(Expiry::DestinationGone) => 12,
            Self::Rejected => 13,
            Self::Unnoticed => 14,
            Self::Expired(Expiry::StoreFull) => 15,
            Self::Suppressed(Suppression::Shadow) => 16,
        }
    }

    /// The outcome with this number, if there is one.
    #[must_use]
    pub fn from_index(index: u8) -> Option<Self> {
        Self::ALL.get(usize::from(index)).copied()
    }

    /// The value of the metrics' label `outcome`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Delivered => "delivered",
            Self::Superseded => "superseded",
            Self::Suppressed(_) => "suppressed",
            Self::Expired(_) => "expired",
            Self::Rejected => "rejected",
            Self::Unnoticed => "unnoticed",
        }
    }

    /// The value of the metrics' label `reason`; empty where the outcome says everything.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Delivered | Self::Superseded | Self::Rejected | Self::Unnoticed => "",
            Self::Suppressed(Suppression::Relabel) => "relabel",
            Self::Suppressed(Suppression::Silence) => "silence",
            Self::Suppressed(Suppression::Inhibition) => "inhibition",
            Self::Suppressed(Suppression::MuteTime) => "mute_time",
            Self::Suppressed(Suppression::ActiveTime) => "active_time",
            Self::Suppressed(Suppression::SendResolved) => "send_resolved",
            Self::Suppressed(Suppression::NothingNew) => "nothing_new",
            Self::Suppressed(Suppression::Peer) => "peer",
            Self::Suppressed(Suppression::FallbackIdle) => "fallback_idle",
            Self::Suppressed(Suppression::Shadow) => "shadow",
            Self::Expired(Expiry::TooLate) => "too_late",
            Self::Expired(Expiry::DestinationGone) => "destination_gone",
            Self::Expired(Expiry::StoreFull) => "store_full",
        }
    }
}

/// A state that was accepted, on its way to the Alertmanagers.
#[derive(Debug, Clone)]
pub struct Accepted {
    pub id: AlertId,
    /// Which state of all.
    pub sequence: Sequence,
    /// The state as it was received; in a batch, as the store has it.
    pub alert: Arc<Alert>,
    /// What the state changes; `None` for a repeat.
    pub change: Option<Change>,
    /// The ids of the tocsins it came through, separated by commas; `None` when a rule engine sent it.
    pub path: Option<Arc<str>>,
}

/// What became of one state at one destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ForwardOutcome {
    pub id: AlertId,
    /// Which state of it.
    pub sequence: Sequence,
    /// The change that the state carried; `None` for a repeat.
    pub change: Option<Change>,
    /// What became of it.
    pub outcome: Outcome,
}

/// What a destination is owed, in the order in which to send it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Owed {
    /// The alerts, at most as many as were asked for.
    pub ids: Vec<AlertId>,
    /// Whether there are more: to be asked for once these are sent.
    pub more: bool,
    /// Set while resolves are held back: ask again after this time.
    pub ask_again: Option<std::time::Duration>,
}

/// An alert that an Alertmanager refused for good.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RejectedAlert {
    /// Who refused it.
    pub destination: Destination,
    /// Its labels, as they are in the store.
    pub labels: LabelSet,
    /// The answer's status and text.
    pub reason: Arc<str>,
    /// When it was refused last.
    pub at: Timestamp,
    /// How often it was refused.
    pub times: u64,
}

/// How many changes there were and what became of them, at one destination or at all. Nothing is lost in silence as
/// long as these counters balance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Balance {
    /// Changes that had to be delivered.
    pub accepted: u64,
    /// Changes whose outcome is open.
    pub pending: u64,
    /// How many changes had which outcome, by [`Outcome::index`].
    pub outcomes: [u64; Outcome::ALL.len()],
}

impl Balance {
    /// Whether the counters balance: accepted = outcomes + pending.
    #[must_use]
    pub fn holds(&self) -> bool {
        self.accepted == self.pending + self.outcomes.iter().sum::<u64>()
    }

    /// Adds another's counters to these.
    pub fn add(&mut self, other: &Self) {
        self.accepted += other.accepted;
        self.pending += other.pending;
        for (sum, count) in self.outcomes.iter_mut().zip(other.outcomes) {
            *sum += count;
        }
    }

    /// How many changes had this outcome.
    #[must_use]
    pub fn count(&self, outcome: Outcome) -> u64 {
        self.outcomes[usize::from(outcome.index())]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_outcome_has_its_number_and_its_words() {
        for (place, outcome) in Outcome::ALL.into_iter().enumerate() {
            assert_eq!(usize::from(outcome.index()), place);
            assert_eq!(Outcome::from_index(outcome.index()), Some(outcome));
            assert!(!outcome.name().is_empty());
        }
        assert_eq!(Outcome::from_index(17), None);
    }
}
