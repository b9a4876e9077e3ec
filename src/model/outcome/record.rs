//! What became of a firing on each path, and the one function that answers whether it paged:
//! [`FiringRecord::answer`].
//!
//! A firing has two sides. One is the Alertmanagers', with the backup. Where tocsin sees their pagers,
//! `judge` decides that side, and otherwise forwarding does. The other side is tocsin's own receivers.
//! Beside a backup, those excuse nothing. Without one, the better side answers, but only a pager makes
//! up for a missed page.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::facts::{FiringFacts, PageEvidence};
use super::judge::{Judgment, PageOutcome, Tone};
use crate::model::duration::format_duration;

/// A shorter delay is a retry, or a replica's turn.
pub const LATE_AFTER: Duration = Duration::from_mins(1);

#[derive(Debug, Clone, Default)]
pub struct FiringRecord<'a> {
    pub forwarding: Forwarding,
    /// Each entry's pagers, and the backup. `None` if tocsin cannot see the pagers.
    pub facts: Option<&'a FiringFacts>,
    /// The time from the firing's arrival to the first page in an Alertmanager's log.
    pub paged_after: Option<Duration>,
    pub has_backup: bool,
    pub own: AtReceivers,
}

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

/// What became of a firing at those of tocsin's receivers that [`FiringFacts`] do not cover.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum AtReceivers {
    #[default]
    Absent,
    /// One of these receivers has got it at a pager.
    Notified(Vec<String>),
    /// They have got it only at integrations that `--delivery.pagers` does not name.
    OnlyChat(Vec<String>),
    Pending,
    EndedInGroupWait(Duration),
    NotNotified,
    Unknown,
}

/// Whether a firing paged. The better comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Paged,
    BackupPaged,
    /// By one of tocsin's own receivers.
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

/// The result on one side, and why.
type Side = (Outcome, Tone, String);

impl AtReceivers {
    /// From the receiver of each notification, and whether its integration is a pager.
    pub fn of<'a>(notified: impl IntoIterator<Item = (&'a str, bool)>) -> Self {
        let (mut names, mut has_pager) = (Vec::<String>::new(), false);
        for (name, is_pager) in notified {
            has_pager |= is_pager;
            if names.iter().all(|known| known != name) {
                names.push(name.to_owned());
            }
        }
        match (names.is_empty(), has_pager) {
            (true, _) => Self::Absent,
            (false, true) => Self::Notified(names),
            (false, false) => Self::OnlyChat(names),
        }
    }
}

impl<'a> FiringRecord<'a> {
    #[must_use]
    pub fn answer(&self) -> Answer {
        let upstream = match self.facts.map(FiringFacts::judge) {
            Some(page) => Some((page.outcome().into(), page.tone(), page.words())),
            None if self.paged_after.is_some() => {
                Some((Outcome::Paged, Tone::Green, "Alertmanager notified a pager.".to_owned()))
            }
            None => self.forwarding.side(),
        };
        let sides = Vec::from_iter(upstream.into_iter().chain(self.own_side()));

        let decides_alone =
            (self.has_backup && self.facts.is_some()) || self.is_missed_but_for_chat();
        let deciding = if decides_alone { 1 } else { sides.len() };
        let best = sides.iter().take(deciding).map(|(outcome, tone, _)| (*outcome, *tone)).min();
        let (outcome, tone) = best.unwrap_or((Outcome::Unknown, Tone::Amber));
        let reason = Vec::from_iter(sides.iter().map(|(.., why)| why.as_str())).join(" ");

        let delay = self.delay(outcome);
        let late = delay.map(|it| format!(" {} late", rounded(it))).unwrap_or_default();
        let (name, late_seconds) =
            (format!("{}{late}", outcome.name()), delay.map(|it| it.as_secs()));
        Answer { outcome, name, tone, reason, late_seconds }
    }

    /// The judgment at the pagers, if it is the headline. Beside only local routes, that takes a page
    /// that both sides may have lost.
    #[must_use]
    pub fn leading_page(&self) -> Option<Judgment<'a>> {
        let leads = |facts: &&FiringFacts| match self.own {
            _ if self.has_backup => true,
            AtReceivers::Absent => true,
            AtReceivers::Notified(_) => false,
            AtReceivers::OnlyChat(_) => self.is_missed_but_for_chat(),
            _ => facts.loss().is_some(),
        };
        self.facts.filter(leads).map(FiringFacts::judge)
    }

    fn is_missed_but_for_chat(&self) -> bool {
        matches!(self.own, AtReceivers::OnlyChat(_))
            && self.facts.is_some_and(|facts| facts.judge().outcome() == PageOutcome::Missed)
    }

    /// Returns true if it should have reached someone, and no pager or receiver has got it.
    #[must_use]
    pub fn has_reached_no_one(&self) -> bool {
        let mut pagers = self.facts.iter().flat_map(|facts| &facts.pagers);
        matches!(self.answer().outcome, Outcome::Missed | Outcome::NotForwarded)
            && !matches!(self.own, AtReceivers::OnlyChat(_))
            && pagers.all(|page| page.evidence != PageEvidence::Logged)
    }

    /// How much later than without a fault. A group's next flush is no delay.
    fn delay(&self, outcome: Outcome) -> Option<Duration> {
        let pagers = || self.facts.iter().flat_map(|facts| &facts.pagers);
        let forwarded = self.forwarding.delay();
        let paged = self.paged_after.zip(pagers().map(|page| page.group_wait).min());
        let paged = paged
            .map(|(after, wait)| after.saturating_sub(wait))
            .filter(|delay| *delay > LATE_AFTER && pagers().any(|page| page.obstacle.is_some()));
        match outcome {
            Outcome::Paged => paged.max(forwarded),
            Outcome::ProbablyPaged | Outcome::Forwarded => forwarded,
            _ => None,
        }
    }

    fn own_side(&self) -> Option<Side> {
        let is_alone = self.forwarding == Forwarding::Absent;
        let (route, no_route) =
            if is_alone { ("tocsin", "No route") } else { ("A local route", "No local route") };
        Some(match &self.own {
            AtReceivers::Absent => return None,
            AtReceivers::Notified(names) | AtReceivers::OnlyChat(names)
                if self.has_backup && self.facts.is_none() =>
            {
                (Outcome::Notified, Tone::Green, format!("tocsin notified {}.", names.join(", ")))
            }
            AtReceivers::Notified(names) | AtReceivers::OnlyChat(names) => {
                (Outcome::Notified, Tone::Green, format!("{route} notified {}.", names.join(", ")))
            }
            AtReceivers::Pending => {
                (Outcome::Waiting, Tone::Gray, format!("{no_route} has notified of it yet."))
            }
            AtReceivers::EndedInGroupWait(wait) => {
                let wait = format_duration(*wait);
                let why = format!("{no_route} notified: it ended within group_wait ({wait}).");
                (Outcome::NoPageDue, Tone::Gray, why)
            }
            AtReceivers::NotNotified => {
                (Outcome::NotNotified, Tone::Gray, format!("{no_route} notified of it."))
            }
            AtReceivers::Unknown => {
                let why = "The history does not show whether tocsin notified of it.";
                (Outcome::Unknown, Tone::Amber, why.to_owned())
            }
        })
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

    fn side(self) -> Option<Side> {
        use Outcome::{Forwarded, NoPageDue, NotForwarded, Unknown, Waiting};
        let (outcome, tone, why) = match self {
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
        };
        Some((outcome, tone, why.to_owned()))
    }
}

impl Outcome {
    const fn name(self) -> &'static str {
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
            Self::NotNotified => "No notification seen",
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
