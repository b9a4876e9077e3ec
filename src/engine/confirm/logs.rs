//! The notification logs of one entry's Alertmanagers, applied to its alerts.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::expectation::group_labels;
use super::firing::Firing;
use super::tracked::{Evidence, EvidenceKind, Round};
use crate::engine::dispatch::last_notification::LastNotification;
use crate::engine::routing::plan::Plan;
use crate::model::{LogEntry, LogKey, Timestamp, UpstreamNotification};

#[derive(Debug, Default)]
pub(super) struct Logs {
    /// The entries of this round, each with the push URL of the first Alertmanager that had it.
    read: BTreeMap<(LogKey, Timestamp), (Arc<str>, LogEntry)>,
    /// The timestamp of each group's newest entry. A peer may still hold an older one.
    newest: HashMap<LogKey, Timestamp>,
}

/// The alerts of an entry, indexed by their hash in the log. Relabelling can give two the same.
struct Index<'a> {
    firings: Vec<&'a mut Firing>,
    by_hash: HashMap<u64, Vec<usize>>,
}

impl Logs {
    pub(super) fn add(&mut self, url: &Arc<str>, log: Vec<(LogKey, LogEntry)>) {
        for (key, entry) in log {
            self.read.entry((key, entry.timestamp)).or_insert_with(|| (Arc::clone(url), entry));
        }
    }

    /// Applies this round's entries. Returns the notifications that are news for the history.
    pub(super) fn apply(
        &mut self,
        firings: Vec<&mut Firing>,
        plans: &[Arc<Plan>],
        round: &Round<'_>,
    ) -> Vec<UpstreamNotification> {
        let mut index = Index { firings, by_hash: HashMap::new() };
        for (position, firing) in index.firings.iter().enumerate() {
            index.by_hash.entry(firing.hash).or_default().push(position);
        }
        let seen = std::mem::take(&mut self.newest);
        let read = std::mem::take(&mut self.read);
        for (key, at) in read.keys() {
            // Later entries of a key come last.
            self.newest.insert(key.clone(), seen.get(key).map_or(*at, |seen| *seen.max(at)));
        }
        let mut notifications = Vec::new();
        for ((key, at), (url, entry)) in read {
            let is_current = self.newest.get(&key) == Some(&at);
            let is_new = seen.get(&key).is_none_or(|seen| *seen < at);
            let notification = index.apply(url, key, &entry, (is_current, is_new), round);
            notifications.extend(notification.map(|(first, mut notification)| {
                let labels = &index.firings[first].labels;
                notification.group_labels = group_labels(plans, labels, &notification.group_key);
                notification
            }));
        }
        for firing in index.firings {
            firing.is_unread = false;
            firing.subjects.values_mut().for_each(|tracked| tracked.drop_replaced(round));
        }
        notifications
    }
}

impl Index<'_> {
    /// Returns what the history lacks of the entry, with the position of one of its alerts.
    fn apply(
        &mut self,
        url: Arc<str>,
        key: LogKey,
        entry: &LogEntry,
        (is_current, is_new): (bool, bool),
        round: &Round<'_>,
    ) -> Option<(usize, UpstreamNotification)> {
        let (at, last) = (entry.timestamp, LastNotification::of(Some(entry)));
        let (mut first, mut firing_alerts, mut resolved) = (None, Vec::new(), Vec::new());
        for hash in entry.firing.iter().chain(entry.resolved.iter()) {
            let notified_at = last.notified_at(*hash);
            // A tocsin also lists alerts that it has only kept from an earlier entry.
            if notified_at.is_some_and(|notified_at| notified_at != at) {
                continue;
            }
            for &position in self.by_hash.get(hash).into_iter().flatten() {
                let firing = &mut *self.firings[position];
                let kind = match notified_at {
                    Some(at) if at >= firing.fired_at => EvidenceKind::Notified,
                    Some(_) => EvidenceKind::Listed,
                    None => EvidenceKind::Resolved,
                };
                let confirms = firing.at(&key.integration).is_some_and(|tracked| {
                    tracked.observe(
                        Evidence { url: Arc::clone(&url), at, kind },
                        is_current,
                        round,
                    );
                    tracked.is_confirmed(round)
                });
                let is_news = match kind {
                    EvidenceKind::Notified => is_new || firing.is_unread,
                    EvidenceKind::Listed => confirms && (is_new || firing.is_unread),
                    EvidenceKind::Resolved => {
                        is_new && at >= firing.fired_at.min(round.running_since)
                    }
                };
                if is_news {
                    let list =
                        if notified_at.is_some() { &mut firing_alerts } else { &mut resolved };
                    list.push(Arc::clone(&firing.forwarded.alert));
                    first.get_or_insert(position);
                }
            }
        }
        let LogKey { group_key, integration } = key;
        let notification = UpstreamNotification {
            url,
            at,
            group_key,
            group_labels: Default::default(),
            integration,
            firing: firing_alerts,
            resolved,
        };
        Some((first?, notification))
    }
}
