//! What counts as a page, for `explain`, `report` and the web UI's strips alike.
//!
//! A *page* is a delivered notification that had a firing alert, and went to a pager or to the
//! backup. A receiver with several integrations is paged once per flush.

use std::time::Duration;

use super::format::upstream::integration_kind;
use super::records::{NotificationOutcome, NotificationRecord};
use crate::engine::Pagers;
use crate::model::Timestamp;

/// A log has a separate time for each integration. Entries this close belong to one flush.
const MAX_SPREAD: Duration = Duration::from_secs(10);

/// One integration's part of a page.
#[derive(Debug, Clone)]
pub struct Page {
    /// The time of the flush, or of the log entry.
    pub at: Timestamp,
    pub receiver: String,
    pub integration: String,
    pub sender: Sender,
    pub is_backup: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Sender {
    #[default]
    Tocsin,
    Peer,
    Alertmanager,
}

impl Sender {
    /// `why` is the recorded reason, which only tocsin's own notifications have.
    pub(crate) fn of(outcome: NotificationOutcome, why: &str) -> Self {
        match why {
            _ if outcome.is_upstream() => Self::Alertmanager,
            "" => Self::Peer,
            _ => Self::Tocsin,
        }
    }
}

/// What tells the parts of one page from those of another.
pub(crate) struct PagePart<'a> {
    pub(crate) at: Timestamp,
    pub(crate) receiver: &'a str,
    pub(crate) integration: &'a str,
    pub(crate) sender: Sender,
    pub(crate) is_backup: bool,
    /// A hash of the firing alerts.
    pub(crate) alerts: u64,
}

impl PagePart<'_> {
    /// Returns true if it is the backup's, or for one of the `pagers`.
    pub(crate) fn is_to(&self, pagers: &Pagers) -> bool {
        self.is_backup || is_pager(pagers, self.receiver, self.integration)
    }
}

/// `integration` is as the history stores it, such as `webhook[0]`.
pub(crate) fn is_pager(pagers: &Pagers, receiver: &str, integration: &str) -> bool {
    integration_kind(integration).is_none_or(|kind| pagers.contains(receiver, kind))
}

impl Page {
    /// `None` unless the row is a delivered notification that had the alert as firing.
    pub(crate) fn of(row: &NotificationRecord) -> Option<Self> {
        let is_delivered =
            row.was_delivered() || row.outcome == NotificationOutcome::UpstreamNotified;
        (row.firing && is_delivered).then(|| Self {
            at: row.flushed_at,
            receiver: row.receiver.clone(),
            integration: row.integration.clone(),
            sender: Sender::of(row.outcome, &row.why),
            is_backup: row.backup,
        })
    }

    /// A page is looked up for one alert, so the others make no difference.
    pub(crate) fn part(&self) -> PagePart<'_> {
        let &Self { at, ref receiver, ref integration, sender, is_backup } = self;
        PagePart { at, receiver, integration, sender, is_backup, alerts: 0 }
    }
}

/// Keeps one of `parts` for each page. Among those of one time, the first is preferred.
pub(crate) fn one_per_page<'a, T>(
    mut parts: Vec<&'a T>,
    describe: impl Fn(&'a T) -> PagePart<'a>,
) -> Vec<&'a T> {
    // The backup's page is never the same as an Alertmanager's.
    let content = |part: &'a T| {
        let PagePart { alerts, receiver, sender, .. } = describe(part);
        (alerts, receiver, sender == Sender::Tocsin)
    };
    // An Alertmanager in tocsin's cluster has each notification recorded twice: as a peer's, and by
    // confirmation.
    let channel = |part: &'a T| {
        let PagePart { integration, sender, .. } = describe(part);
        (integration, sender)
    };

    parts.sort_by_cached_key(|part| (content(part), describe(part).at));
    let mut pages = Vec::new();
    for mut rest in parts.chunk_by(|one, other| content(one) == content(other)) {
        while let Some(first) = rest.first() {
            let end = describe(first).at + MAX_SPREAD;
            let (flush, later) = rest.split_at(rest.partition_point(|it| describe(it).at <= end));
            rest = later;

            // As many pages as the busiest integration got.
            let before = pages.len();
            for (index, part) in flush.iter().enumerate() {
                let earlier = flush[..index].iter().filter(|one| channel(one) == channel(part));
                if earlier.count() == pages.len() - before {
                    pages.push(*part);
                }
            }
        }
    }
    pages
}
