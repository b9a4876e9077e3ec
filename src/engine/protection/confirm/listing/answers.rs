//! The questions to an Alertmanager, and its answers in one round.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use smol_str::SmolStr;

use crate::engine::dispatch::nflog::alert_hash;
use crate::engine::protection::confirm::unknown::UnknownReason;
use crate::model::{LabelSet, Timestamp, UpstreamMute};

/// Which alerts an Alertmanager is to list. It may list more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Question {
    /// All alerts with these `alertname`s. An alert without one has `""`.
    Names(BTreeSet<SmolStr>),
    /// The alert with these labels.
    Alert(LabelSet),
}

/// Why tocsin asks about an alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine::protection::confirm) enum Purpose {
    /// The answer can make it overdue or misrouted.
    Paging,
    /// The answer only changes what `explain` and the other views show.
    Views,
}

/// An alert in one group of `/api/v2/alerts/groups`.
#[derive(Debug, Clone)]
pub struct ListedAlert {
    /// The [`alert_hash`] of its labels.
    pub hash: u64,
    pub starts_at: Timestamp,
    /// The earliest `startsAt` of the group's alerts in the same response.
    pub group_starts_at: Timestamp,
    pub group_receiver: Arc<str>,
    /// The receivers of all the alert's routes.
    pub receivers: Vec<Arc<str>>,
    pub mute: Option<UpstreamMute>,
}

#[derive(Debug)]
pub(in crate::engine::protection::confirm) enum Answer<'a> {
    /// One item for each of the alert's groups. Empty if the Alertmanager does not have the alert.
    Listed(&'a [ListedAlert]),
    Failed(&'a UnknownReason),
    NotAsked,
}

#[derive(Debug, Default)]
pub(in crate::engine::protection::confirm) struct Answers {
    by_name: HashMap<SmolStr, Result<(), UnknownReason>>,
    by_hash: HashMap<u64, Result<(), UnknownReason>>,
    /// Sorted by hash.
    listing: Vec<ListedAlert>,
    has_succeeded: bool,
    /// The first failure that can cost a page.
    pub(in crate::engine::protection::confirm) failure: Option<UnknownReason>,
}

impl Answers {
    pub(in crate::engine::protection::confirm) fn add(
        &mut self,
        question: &Question,
        purpose: Purpose,
        listed: Result<Vec<ListedAlert>, UnknownReason>,
    ) {
        let result = match listed {
            Ok(alerts) => {
                self.listing.extend(alerts);
                self.listing.sort_by_key(|alert| alert.hash);
                self.has_succeeded = true;
                Ok(())
            }
            Err(reason) => {
                if purpose == Purpose::Paging && self.failure.is_none() {
                    self.failure = Some(reason.clone());
                }
                Err(reason)
            }
        };
        match question {
            Question::Names(names) => {
                self.by_name.extend(names.iter().map(|name| (name.clone(), result.clone())));
            }
            Question::Alert(labels) => {
                self.by_hash.insert(alert_hash(labels), result);
            }
        }
    }

    pub(in crate::engine::protection::confirm) fn about(
        &self,
        labels: &LabelSet,
        hash: u64,
    ) -> Answer<'_> {
        match (self.by_hash.get(&hash), self.by_name.get(alertname(labels))) {
            (Some(Ok(())), _) | (_, Some(Ok(()))) => Answer::Listed(self.groups_of(hash)),
            (Some(Err(reason)), _) | (_, Some(Err(reason))) => Answer::Failed(reason),
            (None, None) => match &self.failure {
                // Asking about this alert would have failed too.
                Some(reason) if !self.has_succeeded => Answer::Failed(reason),
                _ => Answer::NotAsked,
            },
        }
    }

    /// The alert's items in all answers.
    pub(in crate::engine::protection::confirm) fn groups_of(&self, hash: u64) -> &[ListedAlert] {
        let rest = &self.listing[self.listing.partition_point(|alert| alert.hash < hash)..];
        &rest[..rest.partition_point(|alert| alert.hash == hash)]
    }
}

pub(in crate::engine::protection::confirm) fn alertname(labels: &LabelSet) -> &str {
    labels.get("alertname").unwrap_or_default()
}
