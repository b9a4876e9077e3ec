//! Types shared by the engine and `forward`: alert IDs, changes, destinations and outcomes.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Alert, LabelSet, Timestamp};

/// The ID of an alert in the store, assigned when its label set is first accepted. IDs ascend, are
/// never reused and survive recovery.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct AlertId(pub u64);

impl AlertId {
    /// Searches a list sorted by ID. It first looks where the ID would be if the IDs were evenly
    /// spread. They differ by at least one, so the difference limits the binary search that follows.
    /// In a large group, that avoids most cache misses.
    pub fn search_in<T>(self, list: &[T], id: impl Fn(&T) -> Self) -> Result<usize, usize> {
        let (Some(first), Some(last)) = (list.first(), list.last()) else { return Err(0) };
        let (first, last, end) = (id(first).0, id(last).0, list.len() as u64 - 1);
        let offset = self.0.min(last).saturating_sub(first);
        let guess = offset.saturating_mul(end).checked_div(last - first).unwrap_or(0);
        let guessed = id(&list[guess as usize]).0;
        let from = guess.saturating_sub(guessed.saturating_sub(self.0)) as usize;
        let to = end.min(guess.saturating_add(self.0.saturating_sub(guessed))) as usize;
        let found = list[from..=to].binary_search_by_key(&self, id);
        found.map(|index| from + index).map_err(|index| from + index)
    }
}

/// The sequence number of an accepted state, ascending across all alerts.
///
/// Outcomes refer to a state by this number, so the response for an older state is never mistaken
/// for that of a newer one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Sequence(pub u64);

/// A transition that every Alertmanager must accept. A state without one is a *repeat*.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Change {
    /// The alert started firing, or began a new episode.
    Firing,
    /// The alert resolved, or was already resolved when first received.
    Resolved,
}

/// An Alertmanager, identified by its set and its push URL.
///
/// Changing the set's configuration creates a new destination. With other relabeling, credentials
/// or paths, the Alertmanager may lack what the old destination accepted.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Destination {
    /// The hash of the configuration of the set (`config::ConfigHash`).
    pub set: [u8; 16],
    pub url: Arc<str>,
}

impl Destination {
    /// Returns true if a reload has made `old` this one: it has the same URL, and its entry is no longer
    /// among the `entries`. Tenants share a URL, so there may be several of either.
    pub fn succeeds(&self, old: &Self, mut entries: impl Iterator<Item = [u8; 16]>) -> bool {
        self.url == old.url && !self.url.is_empty() && entries.all(|set| set != old.set)
    }
}

impl fmt::Debug for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {:02x}{:02x}…", self.url, self.set[0], self.set[1])
    }
}

/// Returns a push URL without the API's path. `None` if relabeling has replaced that path.
#[must_use]
pub fn base_url(push_url: &str) -> Option<&str> {
    push_url.strip_suffix("/api/v2/alerts").or_else(|| push_url.strip_suffix("/api/v1/alerts"))
}

/// Returns the URL of the web UI of the Alertmanager with this push URL.
#[must_use]
pub fn ui_url(push_url: &str) -> &str {
    base_url(push_url).unwrap_or(push_url)
}

/// Returns the URL of the status that is served beside this push URL, if that can be derived.
#[must_use]
pub fn status_url(push_url: &str) -> Option<String> {
    push_url.strip_suffix("/alerts").map(|api| format!("{api}/status"))
}

/// Prometheus 2 may list a push URL of API v1. tocsin always uses v2, which Alertmanager has had
/// since 0.16.
#[must_use]
pub fn with_api_v2(push_url: &str) -> String {
    base_url(push_url).map_or_else(|| push_url.to_owned(), |base| format!("{base}/api/v2/alerts"))
}

/// Why a change was deliberately not sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Suppression {
    /// A relabeling rule of the Alertmanager set dropped the alert.
    Relabel,
    Silence,
    /// Another alert inhibits it.
    Inhibition,
    /// A mute time interval.
    MuteTime,
    /// Outside the active time intervals.
    ActiveTime,
    /// The integration has `send_resolved: false`.
    SendResolved,
    /// The notification log shows that the receiver already got the same message.
    NothingNew,
    /// A peer sent the notification, or the alert came from the tocsin it would be forwarded to.
    Peer,
    /// Backup delivery was not needed: an Alertmanager has the alert.
    FallbackIdle,
    /// A notification would have been sent without `--delivery.local=shadow`.
    Shadow,
}

/// Why a change was dropped without being rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Expiry {
    /// A firing alert passed its `endsAt` undelivered, or a resolve was not delivered in time.
    TooLate,
    /// The destination left service discovery or the config, and no other destination takes over
    /// its pending changes.
    DestinationGone,
    /// The store was full, and the resolved alert was evicted for a new one.
    StoreFull,
}

/// The final result of a change at one destination. Every accepted change is pending or has exactly
/// one outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ChangeOutcome {
    /// The destination accepted the change.
    Delivered,
    /// A newer state of the alert replaced the change before it was delivered.
    Superseded,
    /// The change was deliberately not sent.
    Suppressed(Suppression),
    /// The change could not be delivered in time.
    Expired(Expiry),
    /// The destination rejected the change permanently.
    Rejected,
    /// The alert fired and resolved while no notification was possible.
    Unnoticed,
    /// The destination accepted a firing that had already ended.
    DeliveredLate,
}

impl ChangeOutcome {
    /// Every outcome, in the order of [`Self::index`].
    pub const ALL: [Self; 18] = [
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
        Self::DeliveredLate,
    ];

    /// The index in [`Self::ALL`]. It is stored in the journal and must never change.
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
            Self::DeliveredLate => 17,
        }
    }

    /// The inverse of [`Self::index`].
    #[must_use]
    pub fn from_index(index: u8) -> Option<Self> {
        Self::ALL.get(usize::from(index)).copied()
    }

    #[must_use]
    pub const fn is_delivered(self) -> bool {
        matches!(self, Self::Delivered | Self::DeliveredLate)
    }

    /// The value of the metric label `outcome`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Delivered | Self::DeliveredLate => "delivered",
            Self::Superseded => "superseded",
            Self::Suppressed(_) => "suppressed",
            Self::Expired(_) => "expired",
            Self::Rejected => "rejected",
            Self::Unnoticed => "unnoticed",
        }
    }

    /// The value of the metric label `reason`. Empty for outcomes without a reason.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Delivered | Self::Superseded | Self::Rejected | Self::Unnoticed => "",
            Self::DeliveredLate => "late",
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

/// An accepted state, to be forwarded to the Alertmanagers.
#[derive(Debug, Clone)]
pub struct Accepted {
    pub id: AlertId,
    pub sequence: Sequence,
    /// The state as received or, in a batch, as currently stored.
    pub alert: Arc<Alert>,
    /// `None` for a repeat.
    pub change: Option<Change>,
    /// The comma-separated IDs of the tocsins that relayed the alert. `None` if a rule engine sent
    /// it.
    pub path: Option<Arc<str>>,
    pub timing: Timing,
}

/// How a state in a batch differs from its push.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Timing {
    AsPushed,
    /// It is a firing event that tocsin retries or resends.
    LateEvent,
    /// It is sent as firing, although it has ended.
    Ended(FiringEnd),
    Resolve(Resolve, FiringEnd),
}

/// Why a resolve is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resolve {
    /// Its sender has pushed it.
    Pushed,
    /// The Alertmanager had accepted it, and has lost it.
    Resent,
    /// The Alertmanager has it, but may have applied an old firing since.
    Repeated,
    /// The Alertmanager had accepted it, and may have dropped it in a reload.
    Renewed,
    /// The alert has timed out, and the Alertmanager lacks that end.
    Invented,
}

/// How a firing has ended, and what the Alertmanagers were sent of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FiringEnd {
    pub at: Timestamp,
    /// The latest `endsAt` that it was sent with.
    pub valid_until: Timestamp,
    pub is_event: bool,
    pub is_only_path: bool,
}

/// The outcome of one state at one destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ForwardOutcome {
    pub id: AlertId,
    pub sequence: Sequence,
    /// The change that the state carried; `None` for a repeat.
    pub change: Option<Change>,
    pub outcome: ChangeOutcome,
}

/// An alert that an Alertmanager rejected permanently.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RejectedAlert {
    pub destination: Destination,
    /// The labels as stored, before the set's relabeling.
    pub labels: LabelSet,
    /// The response status and body.
    pub reason: Arc<str>,
    /// The time of the latest rejection.
    pub at: Timestamp,
    /// The number of rejections.
    pub times: u64,
}

/// Counts changes and their outcomes, for one destination or in total. While the counters balance,
/// no change has been lost silently.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Balance {
    /// Changes that had to be delivered.
    pub accepted: u64,
    /// Changes without an outcome yet.
    pub pending: u64,
    /// The number of changes per outcome, indexed by [`ChangeOutcome::index`].
    pub outcomes: [u64; ChangeOutcome::ALL.len()],
}

impl Balance {
    /// Returns true if accepted = outcomes + pending.
    #[must_use]
    pub fn is_balanced(&self) -> bool {
        self.accepted == self.pending + self.outcomes.iter().sum::<u64>()
    }

    pub fn add(&mut self, other: &Self) {
        self.accepted += other.accepted;
        self.pending += other.pending;
        for (sum, count) in self.outcomes.iter_mut().zip(other.outcomes) {
            *sum += count;
        }
    }

    /// How many changes had this outcome.
    #[must_use]
    pub fn count(&self, outcome: ChangeOutcome) -> u64 {
        self.outcomes[usize::from(outcome.index())]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_agrees_with_a_binary_search() {
        let candidates = [0, 1, 2, 3, 7, 8, 20, 21, 22, u64::MAX - 2, u64::MAX];
        for chosen in 0..1_u32 << candidates.len() {
            let ids = candidates.iter().enumerate().filter(|(bit, _)| (chosen >> bit) & 1 == 1);
            let list: Vec<_> = ids.map(|(_, id)| AlertId(*id)).collect();
            for id in (0..24).chain(u64::MAX - 3..=u64::MAX).map(AlertId) {
                assert_eq!(id.search_in(&list, |id| *id), list.binary_search(&id), "{list:?}");
            }
        }
    }

    #[test]
    fn outcome_indexes_round_trip() {
        for (index, outcome) in ChangeOutcome::ALL.into_iter().enumerate() {
            assert_eq!(usize::from(outcome.index()), index);
            assert_eq!(ChangeOutcome::from_index(outcome.index()), Some(outcome));
            assert!(!outcome.name().is_empty());
        }
        assert_eq!(ChangeOutcome::from_index(18), None);
    }
}
