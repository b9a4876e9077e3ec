//! The answer to whether a firing paged, and what forwarding alone says about that.
//! `src/history/firing/` derives it from all of a firing's paths.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::judge::{PageOutcome, Tone};
use crate::model::duration::format_duration;

/// A shorter delay is a retry, or a replica's turn.
pub const LATE_AFTER: Duration = Duration::from_mins(1);

/// What became of a firing on its way to the Alertmanagers. If several apply, the first counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Forwarding {
    /// It was accepted this long after its arrival. After a fault, it was delivered late too.
    Repeated(Duration),
    /// It had ended, and was accepted as firing this long after it began.
    AcceptedLate(Duration),
    /// It was accepted this long after its arrival.
    Accepted(Duration),
    Pending,
    /// It ended in an outage, and a silence kept it from being delivered late.
    Silenced,
    Rejected,
    GivenUp,
    /// An entry's relabeling dropped it.
    Dropped,
    #[default]
    Unknown,
    /// tocsin has no Alertmanagers.
    Absent,
}

/// Whether a firing paged. The better comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Paged,
    BackupPaged,
    /// By one of tocsin's own receivers, or by the chat that the question is about.
    Notified,
    ProbablyPaged,
    /// An Alertmanager has it, and tocsin cannot see the pager.
    Forwarded,
    Waiting,
    Unknown,
    Missed,
    NotForwarded,
    NotNotified,
    NoPageDue,
}

/// What every view prints.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Answer {
    pub outcome: Outcome,
    /// Such as `Paged 12m late`.
    pub name: String,
    pub tone: Tone,
    pub reason: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late_seconds: Option<u64>,
}

impl Answer {
    /// `delay` is how much later than without a fault it was delivered.
    #[must_use]
    pub fn new(outcome: Outcome, tone: Tone, reason: String, delay: Option<Duration>) -> Self {
        let late = delay.map(|it| format!(" {} late", rounded(it))).unwrap_or_default();
        let name = format!("{}{late}", outcome.name());
        Self { outcome, name, tone, reason, late_seconds: delay.map(|it| it.as_secs()) }
    }

    /// The name as a command prints it, such as `PAGED 12m late`.
    #[must_use]
    pub fn headline(&self) -> String {
        let name = self.outcome.name();
        self.name.replacen(name, &name.to_uppercase(), 1)
    }
}

impl Forwarding {
    /// Completes what the history has `recorded`. A firing `is_over` if nothing can follow.
    #[must_use]
    pub fn settle(recorded: Option<Self>, is_pending: bool, is_over: bool) -> Self {
        let known = recorded.into_iter().chain(is_pending.then_some(Self::Pending)).min();
        known.unwrap_or(if is_over { Self::GivenUp } else { Self::Unknown })
    }

    #[must_use]
    pub const fn is_accepted(self) -> bool {
        matches!(self, Self::Accepted(_) | Self::AcceptedLate(_) | Self::Repeated(_))
    }

    /// `None` unless it was accepted late.
    #[must_use]
    pub fn delay(self) -> Option<Duration> {
        match self {
            Self::AcceptedLate(after) => Some(after),
            Self::Accepted(after) | Self::Repeated(after) if after > LATE_AFTER => Some(after),
            _ => None,
        }
    }

    /// The outcome if forwarding decides, and its reason. `None` without Alertmanagers.
    #[must_use]
    pub const fn judge(self) -> Option<(Outcome, Tone, &'static str)> {
        use Outcome::{Forwarded, NoPageDue, NotForwarded, Unknown, Waiting};
        Some(match self {
            Self::AcceptedLate(_) => {
                (Forwarded, Tone::Amber, "It had ended, and was delivered late to an Alertmanager.")
            }
            Self::Accepted(_) => (Forwarded, Tone::Gray, "An Alertmanager accepted it."),
            Self::Repeated(_) => (
                Forwarded,
                Tone::Amber,
                "An Alertmanager accepted it. A fault may have lost its page, so it was also delivered late.",
            ),
            Self::Pending => {
                (Waiting, Tone::Amber, "No Alertmanager has accepted it yet. tocsin is retrying.")
            }
            Self::Silenced => {
                (NoPageDue, Tone::Gray, "A silence muted it, so it was not delivered late.")
            }
            Self::Rejected => (NotForwarded, Tone::Red, "Alertmanager rejected it."),
            Self::GivenUp => (
                NotForwarded,
                Tone::Red,
                "It resolved, expired or was rejected first, so tocsin has stopped retrying.",
            ),
            Self::Dropped => (
                NotForwarded,
                Tone::Gray,
                "alert_relabel_configs dropped it, and no Alertmanager accepted it.",
            ),
            Self::Unknown => (Unknown, Tone::Amber, "No Alertmanager's acceptance is recorded."),
            Self::Absent => return None,
        })
    }
}

impl Outcome {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Paged => "Paged",
            Self::BackupPaged => "Backup paged",
            Self::Notified => "Notified",
            Self::ProbablyPaged => "Probably paged",
            Self::Forwarded => "Forwarded",
            Self::Waiting => "Waiting",
            Self::Unknown => "Unknown",
            Self::Missed => "Missed",
            Self::NotForwarded => "Not forwarded",
            Self::NotNotified => "Not notified",
            Self::NoPageDue => "No page due",
        }
    }
}

impl From<PageOutcome> for Outcome {
    fn from(outcome: PageOutcome) -> Self {
        match outcome {
            PageOutcome::BackupPaged => Self::BackupPaged,
            PageOutcome::Missed => Self::Missed,
            PageOutcome::Paged => Self::Paged,
            PageOutcome::ProbablyPaged => Self::ProbablyPaged,
            PageOutcome::Waiting => Self::Waiting,
            PageOutcome::Unknown => Self::Unknown,
            PageOutcome::NoPageDue => Self::NoPageDue,
        }
    }
}

/// In whole minutes if it has any, so that the late pages of one outage share a row.
fn rounded(delay: Duration) -> String {
    let seconds = delay.as_secs();
    format_duration(Duration::from_secs(if seconds < 60 { seconds } else { seconds / 60 * 60 }))
}
