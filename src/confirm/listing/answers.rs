//! The requests for an Alertmanager's `/api/v2/alerts/groups`, and their results in one round.
//!
//! tocsin asks by `alertname`, and keeps the result for each name. An alert that is missing from a
//! response must not be confused with one that was never asked about, or whose request failed.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use smol_str::SmolStr;

use crate::confirm::unknown::UnknownReason;
use crate::model::{LabelSet, Timestamp, UpstreamMute};

/// Which alerts an Alertmanager is to list. It may list more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Question {
    /// The values of `alertname`. An alert without one has `""`.
    pub names: BTreeSet<SmolStr>,
}

/// Why tocsin asks about an alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::confirm) enum Purpose {
    /// The answer can make the alert overdue or misrouted.
    Paging,
    /// The answer only changes what `explain` and the other views show.
    Views,
}

/// An alert in one group of `/api/v2/alerts/groups`.
#[derive(Debug, Clone)]
pub struct ListedAlert {
    /// The hash of its labels, as in the notification log.
    pub hash: u64,
    pub starts_at: Timestamp,
    /// The earliest `startsAt` of the group's alerts in the same response.
    pub group_starts_at: Timestamp,
    pub group_receiver: Arc<str>,
    /// The receivers of all the alert's routes.
    pub receivers: Vec<Arc<str>>,
    pub mute: Option<UpstreamMute>,
}

/// What became of the question about one name.
#[derive(Debug)]
pub(in crate::confirm) enum Answer {
    Listed,
    Failed(UnknownReason),
    /// The name has too many alerts, or two requests in a row have failed.
    Unlistable(UnknownReason),
}

#[derive(Debug, Default)]
pub(in crate::confirm) struct Answers {
    /// By `alertname`.
    by_name: HashMap<SmolStr, Answer>,
    /// The alerts of all responses, sorted by hash.
    listing: Vec<ListedAlert>,
    /// The first failed request about an alert that can page.
    pub(in crate::confirm) failure: Option<UnknownReason>,
}

impl Answers {
    pub(super) fn set(&mut self, name: &SmolStr, answer: Answer) {
        self.by_name.insert(name.clone(), answer);
    }

    pub(super) fn add(&mut self, alerts: Vec<ListedAlert>) {
        self.listing.extend(alerts);
        self.listing.sort_by_key(|alert| alert.hash);
    }

    pub(super) fn note_failure(&mut self, purpose: Purpose, reason: &UnknownReason) {
        if purpose == Purpose::Paging && self.failure.is_none() {
            self.failure = Some(reason.clone());
        }
    }

    /// `None` if the round has not asked about the name.
    pub(in crate::confirm) fn about(&self, name: &str) -> Option<&Answer> {
        self.by_name.get(name)
    }

    /// Why names were not listed.
    pub(in crate::confirm) fn gaps(&self) -> impl Iterator<Item = &UnknownReason> {
        self.by_name.values().filter_map(|answer| match answer {
            Answer::Listed => None,
            Answer::Failed(reason) | Answer::Unlistable(reason) => Some(reason),
        })
    }

    /// The alert's items in all answers.
    pub(in crate::confirm) fn groups_of(&self, hash: u64) -> &[ListedAlert] {
        let rest = &self.listing[self.listing.partition_point(|alert| alert.hash < hash)..];
        &rest[..rest.partition_point(|alert| alert.hash == hash)]
    }
}

pub(in crate::confirm) fn alertname(labels: &LabelSet) -> &str {
    labels.get("alertname").unwrap_or_default()
}
