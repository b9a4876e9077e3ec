//! Merges the notification logs of an entry's Alertmanagers, and passes each log entry to the
//! alerts that it lists.
//!
//! A log holds only the last notification of each group and integration, and names alerts by a hash
//! of their labels. Replicas share their logs by gossip, so one can lag. Suppose that replica `a`
//! has logged a resolve at 10:05, while `b` still has the page from 10:00. If the alert fires again
//! at 10:06, the entry from `b` would seem to confirm it. So only a group's newest log entry is
//! *current*, and an older one confirms no later firing.
//!
//! `mentions` finds the firings that a log entry lists, and `log_evidence` decides what it means
//! for each.

mod mentions;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use self::mentions::{FiringsByHash, ReadEntry};
use super::firing::ForwardedFiring;
use super::groups::LogActivity;
use super::round::Round;
use super::unreceived::UnreceivedLog;
use crate::engine::backup::need::overdue::EntryHash;
use crate::engine::backup::need::stored_evidence::StaleEntryGuard;
use crate::engine::{Paging, Plan};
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
    /// Which groups have been notified, and when.
    pub(super) activity: LogActivity,
    /// The notifications of alerts that tocsin has not received.
    pub(super) unreceived: UnreceivedLog,
}

impl Logs {
    /// Drops the entries of a round that could not use them.
    pub(super) fn begin(&mut self) {
        self.read.clear();
    }

    /// Takes one Alertmanager's log. An entry that several replicas have counts once.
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

    /// This round's log entries, each with the push URL of an Alertmanager that had it.
    pub(super) fn entries(&self) -> impl Iterator<Item = (&Arc<str>, &LogKey, &LogEntry)> {
        self.read.iter().map(|((key, _), (url, entry))| (url, key, entry))
    }

    /// The hashes of the alerts that this round's entries list as firing.
    pub(super) fn listed_as_firing(&self) -> impl Iterator<Item = u64> {
        self.read.values().flat_map(|(_, entry)| entry.firing.iter().copied())
    }

    /// Applies this round's entries. Returns the notifications that are news for the history.
    pub(super) fn apply(
        &mut self,
        firings: Vec<&mut ForwardedFiring>,
        plans: &[Arc<Plan>],
        paging: &Paging,
        round: &Round<'_>,
    ) -> Vec<UpstreamNotification> {
        let mut index = FiringsByHash::new(firings);

        // Each group's newest entry is in this round's logs, or was in an earlier round's.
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
            if is_new && at >= round.running_since + round.margins.warm_up {
                let unknown = entry.firing.iter().copied().filter(|hash| !index.has(*hash));
                self.unreceived.suspect(&key, at, unknown.collect());
            }
            let read = ReadEntry { url, key, entry, is_current, is_new };
            notifications.extend(index.apply(read, plans, round));
        }

        index.end_of_logs(round);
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
        // A dead man's switch is no page. Before its first push, only its group key identifies it.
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

pub(super) fn sends_resolved(plans: &[Arc<Plan>], integration: &IntegrationId) -> bool {
    let receivers = plans.iter().filter_map(|plan| plan.receiver(&integration.receiver));
    receivers.flat_map(|it| &it.integrations).any(|(id, sends)| id == integration && *sends)
}
