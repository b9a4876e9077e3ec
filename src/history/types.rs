//! The types that the writer and the queries share.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use super::rules::Rule;
use crate::model::Timestamp;

/// The location and retention of the history.
#[derive(Debug, Clone)]
pub struct Settings {
    /// `--storage.path`
    pub directory: PathBuf,
    /// `--history.retention.time`
    pub retention_time: Duration,
    /// `--history.retention.size`
    pub retention_bytes: u64,
    /// The memory limit for alerts while a lost history is rebuilt from the journal.
    pub rebuild_memory_bytes: usize,
    /// The clock that retention uses.
    pub clock: fn() -> Timestamp,
}

/// One period in which an alert fired.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Firing {
    pub starts_at: Timestamp,
    pub accepted_at: Timestamp,
    pub resolved_at: Option<Timestamp>,
    /// True if it resolved because the rule engine stopped resending it.
    pub timed_out: bool,
    /// When tocsin received the firing and the resolve, in full precision for `tocsin replay`. Zero
    /// if unknown.
    pub received_at: [Timestamp; 2],
}

/// A notification, a decision not to notify, or a forwarding outcome.
#[derive(Debug, Clone, Default)]
pub struct AlertEvent {
    pub at: Timestamp,
    /// `notified`, `resolved`, `withheld`, `failed`, `pending`, `silenced`, `inhibited` or `muted`.
    /// For an Alertmanager, an `outcome` label of `tocsin_changes_total`.
    pub outcome: String,
    /// The receiver, or the Alertmanager's URL.
    pub to: String,
    /// The receiver's integration, such as `webhook[0]`.
    pub integration: String,
    /// True if `to` is an Alertmanager.
    pub is_forwarded: bool,
    /// True if the alert was sent as firing.
    pub firing: bool,
    pub reason: String,
    pub attempts: u32,
    /// True if the notification failed but may have arrived.
    pub unconfirmed: bool,
    /// True if tocsin notified as the fallback for the Alertmanagers.
    pub fallback: bool,
    /// The ID of the silence, or the fingerprint of the inhibiting alert.
    pub cause: String,
    /// The silence's comment. `until` is its end.
    pub comment: String,
    pub until: Option<Timestamp>,
    /// When the group was flushed. Receivers that are notified together share this time.
    pub flushed_at: Timestamp,
    pub rule: Rule,
}

/// The reason of a notification that was in flight when tocsin was killed. It is stored and
/// compared, so it must not change.
pub(super) const INTERRUPTED_REASON: &str = "sent; tocsin was stopped before the answer came";

impl AlertEvent {
    /// Returns true if the notification failed only because tocsin was stopped.
    #[must_use]
    pub fn was_interrupted(&self) -> bool {
        self.reason == INTERRUPTED_REASON
    }
}

/// A period for which events are missing. A notification may have been sent in it without being
/// recorded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Gap {
    /// Retention removed the notifications before this time.
    Removed(Timestamp),
    /// The queue overflowed while the file could not be written.
    Dropped(Timestamp, Timestamp),
    /// tocsin was down for all of this period, or for the last part of it.
    Downtime(Timestamp, Timestamp),
    /// Events after this time are still queued, for the given reason.
    Queued(Timestamp, String),
}

impl Gap {
    /// Returns true if the gap overlaps the given period.
    #[must_use]
    pub fn touches(&self, from: Timestamp, until: Timestamp) -> bool {
        match self {
            Self::Removed(before) => from < *before,
            Self::Dropped(since, end) | Self::Downtime(since, end) => from < *end && *since < until,
            Self::Queued(since, _) => *since < until,
        }
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |at: &Timestamp| at.to_rfc3339_millis();
        match self {
            Self::Removed(before) => {
                write!(
                    f,
                    "notifications before {} have expired (--history.retention.*)",
                    shown(before)
                )
            }
            Self::Dropped(since, end) => {
                write!(
                    f,
                    "some events between {} and {} were not recorded",
                    shown(since),
                    shown(end)
                )
            }
            Self::Downtime(since, end) => {
                write!(
                    f,
                    "tocsin stopped at {} or later and restarted at {}",
                    shown(since),
                    shown(end)
                )
            }
            Self::Queued(since, why) if since.is_zero() => {
                write!(f, "the history has not been written yet ({why})")
            }
            Self::Queued(since, why) => {
                write!(f, "the history has nothing after {} ({why})", shown(since))
            }
        }
    }
}
