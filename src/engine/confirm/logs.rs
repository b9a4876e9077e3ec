//! The notification logs of one entry's Alertmanagers, applied to its alerts.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

use super::expectation::group_labels;
use super::firing::ForwardedFiring;
use super::tracked::{Evidence, EvidenceKind, Round};
use super::unreceived::UnreceivedLog;
use crate::engine::dispatch::last_notification::LastNotification;
use crate::engine::routing::plan::Plan;
use crate::model::{LogEntry, LogKey, Timestamp, UpstreamNotification};

#[derive(Debug, Default)]
pub(super) struct Logs {
    /// The entries of this round, each with the push URL of the first Alertmanager that had it.
    read: BTreeMap<(LogKey, Timestamp), (Arc<str>, LogEntry)>,
    /// The timestamp of each group's newest entry. A peer may still hold an older one.
    newest: HashMap<LogKey, Timestamp>,
    /// By hash: when each alert was explicitly resolved. It outlasts the alert in the store for as
    /// long as an entry lists the alert as firing.
    resolved_at: HashMap<u64, Timestamp>,
    pub(super) unreceived: UnreceivedLog,
}

/// The alerts of an entry, sorted by their hash in the log. Relabelling can give two the same.
struct Index<'a> {
    firings: Vec<&'a mut ForwardedFiring>,
}

impl Logs {
    pub(super) fn add(&mut self, url: &Arc<str>, log: Vec<(LogKey, LogEntry)>) {
        for (key, entry) in log {
            self.read.entry((key, entry.timestamp)).or_insert_with(|| (Arc::clone(url), entry));
        }
    }

    /// Notes when an alert resolves, and tells its next firing how long ago that was. A client may
    /// backdate a resolve, so `fired_until` is when the alert was last seen firing.
    pub(super) fn track_resolve(
        &mut self,
        firing: &mut ForwardedFiring,
        fired_until: Option<Timestamp>,
    ) {
        if firing.forwarded.is_resolved {
            let earliest = fired_until.unwrap_or_default();
            let at = self.resolved_at.entry(firing.hash).or_insert(earliest);
            *at = firing.forwarded.alert.ends_at.max(*at);
        } else if let Some(at) = self.resolved_at.remove(&firing.hash) {
            firing.resolved_for = firing.fired_at.since(at);
        }
    }

    /// Applies this round's entries. Returns the notifications that are news for the history.
    pub(super) fn apply(
        &mut self,
        mut firings: Vec<&mut ForwardedFiring>,
        plans: &[Arc<Plan>],
        round: &Round<'_>,
    ) -> Vec<UpstreamNotification> {
        firings.sort_by_key(|firing| firing.hash);
        let mut index = Index { firings };
        let seen = std::mem::take(&mut self.newest);
        let read = std::mem::take(&mut self.read);
        for (key, at) in read.keys() {
            // Later entries of a key come last.
            self.newest.insert(key.clone(), seen.get(key).map_or(*at, |seen| *seen.max(at)));
        }
        let listed = read.values().flat_map(|(_, entry)| entry.firing.iter());
        let listed: HashSet<_> =
            listed.filter(|hash| self.resolved_at.contains_key(hash)).collect();
        self.resolved_at.retain(|hash, _| listed.contains(hash) || index.has(*hash));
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
            let notification = index.apply(url, key, &entry, (is_current, is_new), round);
            notifications.extend(notification.map(|(first, mut notification)| {
                let labels = &index.firings[first].labels;
                notification.group_labels = group_labels(plans, labels, &notification.group_key);
                notification
            }));
        }
        for firing in index.firings {
            firing.is_unread = false;
            firing.subjects.iter_mut().for_each(|tracked| tracked.drop_replaced(round));
        }
        notifications
    }
}

impl Index<'_> {
    fn positions(&self, hash: u64) -> Range<usize> {
        self.firings.partition_point(|firing| firing.hash < hash)
            ..self.firings.partition_point(|firing| firing.hash <= hash)
    }

    fn has(&self, hash: u64) -> bool {
        !self.positions(hash).is_empty()
    }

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
            for position in self.positions(*hash) {
                let firing = &mut *self.firings[position];
                let kind = match notified_at {
                    Some(at) if at >= firing.fired_at => EvidenceKind::Notified,
                    Some(_) => EvidenceKind::Listed,
                    None => EvidenceKind::Resolved,
                };
                let evidence = Evidence { url: Arc::clone(&url), at, kind };
                let confirms = observe(firing, &key, entry, (evidence, is_current), round);
                let is_news = match kind {
                    EvidenceKind::Notified => is_new || firing.is_unread,
                    EvidenceKind::Listed | EvidenceKind::Outdated => {
                        confirms && (is_new || firing.is_unread)
                    }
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
        let tracked = self.firings[first?].at(&integration);
        let notification = UpstreamNotification {
            sends_resolved: tracked.is_none_or(|tracked| tracked.expected.sends_resolved),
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

/// Passes an entry to the firing's state at its integration. Returns true if that is confirmed.
fn observe(
    firing: &mut ForwardedFiring,
    key: &LogKey,
    entry: &LogEntry,
    (mut evidence, is_current): (Evidence, bool),
    round: &Round<'_>,
) -> bool {
    let (hash, resolved_for, accepted_at) =
        (firing.hash, firing.resolved_for, firing.forwarded.accepted_at);
    let Some(tracked) = firing.at(&key.integration) else { return false };
    // Without `send_resolved`, the receiver's incident stays open while other alerts fire.
    if evidence.kind == EvidenceKind::Listed
        && resolved_for > tracked.window(round)
        && (tracked.expected.sends_resolved || entry.firing.iter().all(|other| *other == hash))
    {
        evidence.kind = EvidenceKind::Outdated;
    }
    tracked.observe(evidence, is_current, accepted_at);
    tracked.is_confirmed(round)
}
