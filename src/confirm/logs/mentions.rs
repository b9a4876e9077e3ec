//! Finds the firings that an entry of the notification log lists, and passes the entry to each.
//!
//! A log entry names alerts only by a hash of their labels, so its time must show which firing it
//! means. If an alert fires from 10:05, an entry from 10:06 is its page, and one from 10:00 is that
//! of an earlier firing.
//!
//! Every round reads the whole log again. So the history gets an entry only for the firings to
//! which it is new.

use std::ops::Range;
use std::sync::Arc;

use crate::confirm::deadline;
use crate::confirm::expectation::group_labels;
use crate::confirm::firing::ForwardedFiring;
use crate::confirm::log_evidence::{LogMention, MentionKind, is_outdated};
use crate::confirm::round::Round;
use crate::engine::dispatch::last_notification::LastNotification;
use crate::engine::{Paging, Plan};
use crate::model::{LogEntry, LogKey, Timestamp, UpstreamNotification};

/// A log entry of this round.
pub(super) struct ReadEntry {
    /// The push URL of the Alertmanager that had it.
    pub(super) url: Arc<str>,
    pub(super) key: LogKey,
    pub(super) entry: LogEntry,
    /// Whether its group has no newer entry.
    pub(super) is_current: bool,
    /// Whether no earlier round has seen this log entry, or a newer one of its group.
    pub(super) is_new: bool,
}

/// The firings, sorted by their hash in the log. Relabeling can give two of them the same hash.
pub(super) struct FiringsByHash<'a> {
    firings: Vec<&'a mut ForwardedFiring>,
}

impl<'a> FiringsByHash<'a> {
    pub(super) fn new(mut firings: Vec<&'a mut ForwardedFiring>) -> Self {
        firings.sort_by_key(|firing| firing.hash);
        Self { firings }
    }

    /// Tells every firing that the round has no more log entries.
    pub(super) fn end_of_logs(self, round: &Round<'_>) {
        for firing in self.firings {
            firing.is_unread = false;
            for delivery in &mut firing.deliveries {
                delivery.end_of_logs(round);
            }
        }
    }

    fn positions(&self, hash: u64) -> Range<usize> {
        self.firings.partition_point(|firing| firing.hash < hash)
            ..self.firings.partition_point(|firing| firing.hash <= hash)
    }

    /// The latest end of the alerts that the entry lists as firing.
    pub(super) fn firing_until(&self, entry: &LogEntry) -> Timestamp {
        let listed = entry.firing.iter().flat_map(|hash| &self.firings[self.positions(*hash)]);
        listed.map(|it| it.forwarded.alert.ends_at).fold(entry.timestamp, Timestamp::max)
    }

    pub(super) fn has(&self, hash: u64) -> bool {
        !self.positions(hash).is_empty()
    }

    pub(super) fn is_exempt(&self, hash: u64, paging: &Paging) -> bool {
        self.firings[self.positions(hash)]
            .iter()
            .any(|it| paging.is_exempt(&it.forwarded.alert.labels))
    }

    /// Passes an entry to the alerts that it lists. Returns what the history lacks of it.
    pub(super) fn apply(
        &mut self,
        read: ReadEntry,
        plans: &[Arc<Plan>],
        round: &Round<'_>,
    ) -> Option<UpstreamNotification> {
        let at = read.entry.timestamp;
        let last = LastNotification::of(Some(&read.entry));
        let mut first_news = None;
        let mut firing_alerts = Vec::new();
        let mut resolved_alerts = Vec::new();

        for hash in read.entry.firing.iter().chain(read.entry.resolved.iter()) {
            let is_firing = match last.notified_at(*hash) {
                None => false,
                Some(notified_at) if notified_at == at => true,
                // The entry is a tocsin's, and only carries this alert over from an earlier one.
                Some(_) => continue,
            };

            for position in self.positions(*hash) {
                let firing = &mut *self.firings[position];
                let kind = if !is_firing {
                    MentionKind::Resolved
                } else if at >= firing.fired_at {
                    MentionKind::Notified
                } else {
                    MentionKind::Earlier
                };
                let is_confirmed = observe(firing, &read, kind, round);

                if is_news(firing, &read, kind, is_confirmed, round) {
                    let list = if is_firing { &mut firing_alerts } else { &mut resolved_alerts };
                    list.push(Arc::clone(&firing.forwarded.alert));
                    first_news.get_or_insert(position);
                }
            }
        }

        let first = &mut *self.firings[first_news?];
        let LogKey { group_key, integration } = read.key;
        let delivery = first.delivery_to(&integration);
        let sends_resolved = delivery.is_none_or(|delivery| delivery.expected.sends_resolved);
        Some(UpstreamNotification {
            url: read.url,
            at,
            group_labels: group_labels(plans, &first.labels, &group_key),
            group_key,
            integration,
            firing: firing_alerts,
            resolved: resolved_alerts,
            sends_resolved,
        })
    }
}

/// Passes an entry to the firing's state at its integration. Returns true if that is confirmed.
fn observe(
    firing: &mut ForwardedFiring,
    read: &ReadEntry,
    mut kind: MentionKind,
    round: &Round<'_>,
) -> bool {
    let (hash, resolved_for) = (firing.hash, firing.resolved_for());
    let is_before_pause = firing.pause.as_ref().is_some_and(|it| read.entry.timestamp < it.end);
    let is_before_start = read.entry.timestamp < firing.forwarded.alert.starts_at;
    let accepted_at = firing.accepted_at();
    let Some(delivery) = firing.delivery_to(&read.key.integration) else { return false };

    let length = deadline::length(&delivery.expected, round);
    let lists_others = read.entry.firing.iter().any(|other| *other != hash);
    if kind == MentionKind::Earlier
        && is_before_pause
        && is_outdated(resolved_for, length, &delivery.expected, lists_others)
    {
        // The old page must not confirm a new incident, or a lost page would go unnoticed.
        kind = MentionKind::Outdated;
    }

    let mention =
        LogMention { url: Arc::clone(&read.url), at: read.entry.timestamp, kind, is_before_start };
    delivery.observe(mention, read.is_current, accepted_at, round);
    delivery.is_confirmed(round)
}

/// Returns true if the history should show this log entry for the firing.
fn is_news(
    firing: &ForwardedFiring,
    read: &ReadEntry,
    kind: MentionKind,
    is_confirmed: bool,
    round: &Round<'_>,
) -> bool {
    let is_unreported = read.is_new || firing.is_unread;
    match kind {
        MentionKind::Notified => is_unreported,
        // An earlier firing's page matters only if it confirms this one.
        MentionKind::Earlier | MentionKind::Outdated => is_unreported && is_confirmed,
        // The first read of a log can show resolves from long ago.
        MentionKind::Resolved => {
            read.is_new && read.entry.timestamp >= firing.fired_at.min(round.running_since)
        }
    }
}
