//! Combines what the Alertmanagers of an entry list about one alert at one receiver.
//!
//! Replicas can disagree, because a silence or an inhibiting alert reaches them at different times.
//! tocsin would page for a muted alert if it believed the first replica that lists it unmuted. So
//! one mute is enough, and "unmuted" holds only as of the oldest list.
//!
//! Suppose that an alert's deadline is 10:07:30. Replica `a` lists it unmuted at 10:08, but replica
//! `b` has not responded since 10:07. `b` may have paged meanwhile, so `listed_at` is 10:07, and
//! the alert is not overdue. It becomes overdue once `b` lists it too, or counts as down at 10:09.

use std::sync::Arc;
use std::time::Duration;

use super::finding::Finding;
use crate::confirm::pagers::ReadFailure;
use crate::confirm::round::Round;
use crate::model::{LabelSet, Timestamp, UpstreamMute};

#[derive(Debug)]
pub(in crate::confirm) enum ListingSummary {
    /// The Alertmanager with this push URL mutes the alert.
    Muted(Arc<str>, UpstreamMute),
    /// At least one Alertmanager responded that it does not mute the alert, and none that it does.
    Unmuted(Unmuted),
    /// No Alertmanager showed whether it mutes the alert.
    NoEvidence(Option<ReadFailure>),
    /// No Alertmanager was asked, because the alert is part of a storm that pages no one.
    NotAsked,
}

#[derive(Debug, Default)]
pub(in crate::confirm) struct Unmuted {
    /// The alert's earliest `startsAt`. `None` if no Alertmanager lists it.
    pub(in crate::confirm) starts_at: Option<Timestamp>,
    /// How long before this alert the oldest listed alert of its groups began.
    pub(in crate::confirm) group_age: Duration,
    /// Why another Alertmanager gave no evidence.
    pub(in crate::confirm) unknown: Option<ReadFailure>,
    /// Whether `unknown` keeps the alert from becoming overdue. It does if that Alertmanager has
    /// responded in this round. If the read failed, its last list holds `listed_at` back instead.
    pub(in crate::confirm) is_in_doubt: bool,
    /// The time by which every Alertmanager that is not down had last listed its alerts.
    pub(in crate::confirm) listed_at: Timestamp,
}

impl ListingSummary {
    /// Without a `receiver`, the summary is about an alert that has no route to a pager. `copied`
    /// is what tocsin's copy of the mute rules shows, if that may stand in for an Alertmanager that
    /// cannot list the alert.
    pub(in crate::confirm) fn of(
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
    pub(in crate::confirm) fn doubt(&mut self, other_entry: &ReadFailure) {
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
