//! Merges the notification logs of an entry's Alertmanagers, and passes each log entry to the
//! alerts that it lists.
//!
//! A log holds only the last notification of each group and integration, and names alerts by a hash
//! of their labels. Replicas share their logs by gossip, so one can lag. Suppose that replica `a`
//! has logged a resolve at 10:05, while `b` still has the page from 10:00. If the alert fires again
//! at 10:06, the entry from `b` would seem to confirm it. So only a group's newest log entry is
//! *current*, and an older one confirms no later firing.
//!
//! `log_evidence` decides what a log entry means for one firing.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

use super::deadline;
use super::expectation::group_labels;
use super::firing::ForwardedFiring;
use super::groups::LogActivity;
use super::log_evidence::{LogMention, MentionKind, is_outdated};
use super::round::Round;
use super::unreceived::UnreceivedLog;
use crate::engine::backup::need::overdue::EntryHash;
use crate::engine::backup::need::stored_evidence::StaleEntryGuard;
use crate::engine::backup::pagers::paging::Paging;
use crate::engine::dispatch::last_notification::LastNotification;
use crate::engine::routing::plan::Plan;
use crate::model::{IntegrationId, LogEntry, LogKey, Timestamp, UpstreamNotification};

/// The log entries of a round, each with the push URL of the first Alertmanager that had it.
type RoundEntries = BTreeMap<(LogKey, Timestamp), (Arc<str>, LogEntry)>;

#[derive(Debug, Default)]
pub(super) struct Logs {
    read: RoundEntries,
    /// The timestamp of each group's newest log entry. A peer may still hold an older one.
    newest: HashMap<LogKey, Timestamp>,
    /// The timestamp of each integration's newest log entry for a request that was really sent.
    pub(super) last_deliveries: BTreeMap<IntegrationId, Timestamp>,
    /// As `last_deliveries`, for requests with a firing alert other than a dead man's switch.
    pub(super) last_pages: BTreeMap<IntegrationId, Timestamp>,
    pub(super) activity: LogActivity,
    pub(super) unreceived: UnreceivedLog,
}

/// A log entry of this round.
struct ReadEntry {
    /// The push URL of the Alertmanager that had it.
    url: Arc<str>,
    key: LogKey,
    entry: LogEntry,
    /// Whether its group has no newer entry.
    is_current: bool,
    /// Whether no earlier round has seen this log entry, or a newer one of its group.
    is_new: bool,
}

/// The firings, sorted by their hash in the log. Relabeling can give two of them the same hash.
struct FiringsByHash<'a> {
    firings: Vec<&'a mut ForwardedFiring>,
}

impl Logs {
    /// Drops the entries of a round that could not use them.
    pub(super) fn begin(&mut self) {
        self.read.clear();
    }

    pub(super) fn add(&mut self, url: &Arc<str>, log: Vec<(LogKey, LogEntry)>) {
        for (key, entry) in log {
            self.read.entry((key, entry.timestamp)).or_insert_with(|| (Arc::clone(url), entry));
        }
    }

    /// Tells `stale_guard` about this round's log entries, and learns which of them were replaced
    /// long ago.
    pub(super) fn recall_replaced(&mut self, set: EntryHash, stale_guard: &mut StaleEntryGuard) {
        for (key, at) in self.read.keys() {
            if let Some(replaced_at) = stale_guard.replaced_at(set, key, *at) {
                self.newest.insert(key.clone(), replaced_at);
            }
        }
    }

    /// The hashes of the alerts that this round's entries list as firing.
    pub(super) fn listed_as_firing(&self) -> impl Iterator<Item = u64> {
        self.read.values().flat_map(|(_, entry)| entry.firing.iter().copied())
    }

    /// Applies this round's entries. Returns the notifications that are news for the history.
    pub(super) fn apply(
        &mut self,
        mut firings: Vec<&mut ForwardedFiring>,
        plans: &[Arc<Plan>],
        paging: &Paging,
        round: &Round<'_>,
    ) -> Vec<UpstreamNotification> {
        firings.sort_by_key(|firing| firing.hash);
        let mut index = FiringsByHash { firings };

        let seen = std::mem::take(&mut self.newest);
        let read = std::mem::take(&mut self.read);
        for (key, at) in read.keys() {
            // Later entries of a key come last.
            self.newest.insert(key.clone(), seen.get(key).map_or(*at, |seen| *seen.max(at)));
        }

        self.summarize(&read, &index, plans, paging);
        self.unreceived.settle(|hash| index.has(hash));

        let mut notifications = Vec::new();
        for ((key, at), (url, entry)) in read {
            let is_current = self.newest.get(&key) == Some(&at);
            let is_new = seen.get(&key).is_none_or(|seen| *seen < at);
            // After a startup, the rule engines need some time to resend their alerts.
            if is_new && at >= round.running_since + round.fallback_after {
                let unknown = entry.firing.iter().copied().filter(|hash| !index.has(*hash));
                self.unreceived.suspect(&key, at, unknown.collect());
            }
            let read = ReadEntry { url, key, entry, is_current, is_new };
            notifications.extend(index.apply(read, plans, round));
        }

        for firing in index.firings {
            firing.is_unread = false;
            for delivery in &mut firing.deliveries {
                delivery.end_of_logs(round);
            }
        }
        notifications
    }

    /// Rebuilds `activity`, `last_deliveries` and `last_pages` from this round's log entries.
    fn summarize(
        &mut self,
        read: &RoundEntries,
        index: &FiringsByHash<'_>,
        plans: &[Arc<Plan>],
        paging: &Paging,
    ) {
        // Before a switch's first push, only its group key identifies it.
        let switches = paging.flags().switch_names().map(|name| format!("alertname={name:?}"));
        let switches: Vec<String> = switches.collect();

        self.last_pages.clear();
        self.last_deliveries.clear();
        self.activity = LogActivity::default();
        for ((key, at), (_, entry)) in read {
            // An Alertmanager acts on its own entry, even if a peer had a newer one.
            self.activity.add(key, entry, index.firing_until(entry));

            // Without `send_resolved`, Alertmanager logs a resolve and sends nothing. An entry
            // without any alert shows no request either.
            let has_sent_resolve =
                !entry.resolved.is_empty() && sends_resolved(plans, &key.integration);
            if !entry.firing.is_empty() || has_sent_resolve {
                let last = self.last_deliveries.entry(key.integration.clone()).or_default();
                *last = (*last).max(*at);
            }

            let is_switch = switches.iter().any(|label| key.group_key.contains(label.as_str()));
            if !is_switch && entry.firing.iter().any(|hash| !index.is_exempt(*hash, paging)) {
                let last = self.last_pages.entry(key.integration.clone()).or_default();
                *last = (*last).max(*at);
            }
        }
    }
}

impl FiringsByHash<'_> {
    fn positions(&self, hash: u64) -> Range<usize> {
        self.firings.partition_point(|firing| firing.hash < hash)
            ..self.firings.partition_point(|firing| firing.hash <= hash)
    }

    /// The latest end of the alerts that the entry lists as firing.
    fn firing_until(&self, entry: &LogEntry) -> Timestamp {
        let listed = entry.firing.iter().flat_map(|hash| &self.firings[self.positions(*hash)]);
        listed.map(|it| it.forwarded.alert.ends_at).fold(entry.timestamp, Timestamp::max)
    }

    fn has(&self, hash: u64) -> bool {
        !self.positions(hash).is_empty()
    }

    fn is_exempt(&self, hash: u64, paging: &Paging) -> bool {
        self.firings[self.positions(hash)]
            .iter()
            .any(|it| paging.is_exempt(&it.forwarded.alert.labels))
    }

    /// Passes an entry to the alerts that it lists. Returns what the history lacks of it.
    fn apply(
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
                // A tocsin also lists alerts that it has only kept from an earlier entry.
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

                let is_unreported = read.is_new || firing.is_unread;
                let is_news = match kind {
                    MentionKind::Notified => is_unreported,
                    MentionKind::Earlier | MentionKind::Outdated => is_confirmed && is_unreported,
                    MentionKind::Resolved => {
                        read.is_new && at >= firing.fired_at.min(round.running_since)
                    }
                };
                if is_news {
                    let list = if is_firing { &mut firing_alerts } else { &mut resolved_alerts };
                    list.push(Arc::clone(&firing.forwarded.alert));
                    first_news.get_or_insert(position);
                }
            }
        }

        let first = &mut *self.firings[first_news?];
        let LogKey { group_key, integration } = read.key;
        let delivery = first.at(&integration);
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

fn sends_resolved(plans: &[Arc<Plan>], integration: &IntegrationId) -> bool {
    let receivers = plans.iter().filter_map(|plan| plan.receiver(&integration.receiver));
    receivers.flat_map(|it| &it.integrations).any(|(id, sends)| id == integration && *sends)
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
    let accepted_at = firing.forwarded.accepted_at;
    let Some(delivery) = firing.at(&read.key.integration) else { return false };

    let length = deadline::length(&delivery.expected, round);
    let lists_others = read.entry.firing.iter().any(|other| *other != hash);
    if kind == MentionKind::Earlier
        && is_before_pause
        && is_outdated(resolved_for, length, &delivery.expected, lists_others)
    {
        // The old page must not confirm a new incident, or a lost page would go unnoticed.
        kind = MentionKind::Outdated;
    }

    let mention = LogMention { url: Arc::clone(&read.url), at: read.entry.timestamp, kind };
    delivery.observe(mention, read.is_current, accepted_at, round);
    delivery.is_confirmed(round)
}
