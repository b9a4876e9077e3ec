//! What the lists of all Alertmanagers of an entry show about one alert at one receiver.

use std::sync::Arc;
use std::time::Duration;

use super::pagers::ReadFailure;
use super::round::Round;
use super::source::Finding;
use crate::model::{LabelSet, Timestamp, UpstreamMute};

#[derive(Debug)]
pub(super) enum ListingSummary {
    /// The Alertmanager with this push URL mutes the alert.
    Muted(Arc<str>, UpstreamMute),
    /// At least one Alertmanager responded that it does not mute the alert, and none that it does.
    Unmuted(Unmuted),
    /// No Alertmanager showed whether it mutes the alert.
    NoEvidence(Option<ReadFailure>),
    /// They were not asked, because the alert is part of a storm that pages no one.
    NotAsked,
}

#[derive(Debug, Default)]
pub(super) struct Unmuted {
    /// The alert's earliest `startsAt`. `None` if no Alertmanager lists it.
    pub(super) starts_at: Option<Timestamp>,
    /// How much earlier the oldest listed alert of its groups began.
    pub(super) group_age: Duration,
    /// Why another Alertmanager gave no evidence.
    pub(super) unknown: Option<ReadFailure>,
    /// Whether that one has responded to this round's questions. After a failed read, its last
    /// listing still counts instead.
    pub(super) is_in_doubt: bool,
    /// The time by which every Alertmanager that is not down had last listed its alerts.
    pub(super) listed_at: Timestamp,
}

impl ListingSummary {
    /// Without a `receiver`, the survey is about a misrouted alert. `copied` is the finding of the
    /// copied rules, if they may stand in for an Alertmanager that cannot list the alert.
    pub(super) fn of(
        labels: &LabelSet,
        hash: u64,
        receiver: Option<&str>,
        copied: impl Fn() -> Option<Finding>,
        round: &Round<'_>,
    ) -> Self {
        let mut unmuted = Unmuted { listed_at: round.began_at, ..Unmuted::default() };
        let mut has_evidence = false;
        let mut is_skipped = false;

        for &(url, source) in &round.sources {
            let mut finding = source.finding(labels, hash, receiver);
            if matches!(finding, Finding::Unlistable(_))
                && let Some(copied) = copied()
            {
                finding = copied;
            } else {
                unmuted.listed_at = unmuted.listed_at.min(source.listed_at);
            }

            match finding {
                // One mute is enough: the others may not have the silence or the inhibitor yet.
                Finding::Muted(cause) => return Self::Muted(Arc::clone(url), cause),
                Finding::Listed { starts_at, group_age } => {
                    unmuted.group_age = unmuted.group_age.max(group_age);
                    has_evidence = true;
                    let earliest = unmuted.starts_at.unwrap_or(starts_at).min(starts_at);
                    unmuted.starts_at = Some(earliest);
                }
                Finding::NotListed => has_evidence = true,
                Finding::Unknown(reason) | Finding::Unlistable(reason) => {
                    unmuted.is_in_doubt |= source.listed_at == round.began_at;
                    unmuted.unknown = Some((Arc::clone(url), reason));
                }
                Finding::NotAsked => is_skipped = true,
            }
        }

        if has_evidence {
            Self::Unmuted(unmuted)
        } else if is_skipped {
            Self::NotAsked
        } else {
            Self::NoEvidence(unmuted.unknown)
        }
    }

    /// Adds that another entry cannot be read. It may route a misrouted alert to a pager.
    pub(super) fn doubt(&mut self, other_entry: &ReadFailure) {
        let unknown = match self {
            Self::Muted(..) | Self::NotAsked => return,
            Self::Unmuted(unmuted) => {
                unmuted.is_in_doubt = true;
                &mut unmuted.unknown
            }
            Self::NoEvidence(unknown) => unknown,
        };
        if unknown.is_none() {
            *unknown = Some(other_entry.clone());
        }
    }
}
