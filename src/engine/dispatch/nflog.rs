//! The notification log: the last notification of each group to each integration. The dedup stage
//! reads it, peers exchange it, and it survives restarts.
//!
//! In *shadow mode*, tocsin logs what it would have sent. A *derived group* is one that an
//! escalation rule has created.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use foldhash::fast::RandomState;
use xxhash_rust::xxh64::xxh64;

use crate::engine::routing::escalation::may_be_derived;
use crate::engine::stopwatch::Stopwatch;
use crate::model::{
    IntegrationId, LabelSet, LogEntry, LogKey, NotifiedBy, ReceiverData, Timestamp,
};

/// The memory limit for entries without firing alerts. No store limit covers their keys.
const MAX_RESOLVED_BYTES: usize = 32 << 20;
/// The memory that an entry needs besides its key and hashes.
const ENTRY_OVERHEAD_BYTES: usize = 250;

/// The hash that identifies an alert in the log: XXH64 with seed 0 over the sorted labels, with the
/// byte 0xff after each name and value.
#[must_use]
pub fn alert_hash(labels: &LabelSet) -> u64 {
    // Hash one buffer. Many short updates take five times as long, which is 5% of the cost of a new
    // alert.
    let mut text = Vec::new();
    labels.push_separated(&mut text);
    xxh64(&text, 0)
}

/// The contents of a notification, for [`Nflog::log`].
#[derive(Debug, Clone)]
pub struct NotifiedAlerts {
    /// The hashes of the firing alerts.
    pub firing: Arc<[u64]>,
    /// The hashes of the resolved alerts.
    pub resolved: Arc<[u64]>,
    /// Integration-specific state, such as the id of a message to update.
    pub receiver_data: Option<Arc<ReceiverData>>,
    pub by: NotifiedBy,
}

/// The notification log. An entry from shadow mode is stored next to the real one, and hides it
/// until shadow mode ends.
#[derive(Debug, Default)]
pub struct Nflog {
    /// By group key. If an integration has two entries, the later one applies.
    entries: HashMap<Arc<str>, Vec<(IntegrationId, LogEntry)>, RandomState>,
    count: usize,
    /// The alerts that entries of derived groups have listed as firing since the last cleanup. With
    /// it, a flush need not look up each escalation rule's entry.
    escalated: HashSet<u64>,
    /// The memory that counts against `MAX_RESOLVED_BYTES`.
    resolved_bytes: usize,
    pub queries: u64,
    /// Queries that found no entry.
    pub not_found: u64,
    pub(in crate::engine) stopwatch: Stopwatch,
}

impl Nflog {
    /// An expired entry is returned until it is garbage collected.
    #[must_use]
    pub fn get(&self, group_key: &str, integration: &IntegrationId) -> Option<&LogEntry> {
        self.entries
            .get(group_key)?
            .iter()
            .rfind(|(candidate, _)| candidate == integration)
            .map(|(_, entry)| entry)
    }

    /// The group key and the hash of every alert that an entry lists as firing.
    pub(super) fn firing(&self) -> impl Iterator<Item = (&str, u64)> {
        self.entries.iter().flat_map(|(key, entries)| {
            entries.iter().flat_map(|(_, entry)| entry.firing.iter()).map(|hash| (&**key, *hash))
        })
    }

    /// Returns false if no entry of a derived group lists the alert with this hash as firing.
    pub(super) fn may_be_escalated(&self, hash: u64) -> bool {
        self.escalated.contains(&hash)
    }

    /// Like [`Self::get`], but counted and timed for the metrics.
    pub fn query(&mut self, group_key: &str, integration: &IntegrationId) -> Option<LogEntry> {
        self.queries += 1;
        let entry = self.stopwatch.run(|| self.get(group_key, integration).cloned()).flatten();
        self.not_found += u64::from(entry.is_none());
        entry
    }

    /// Logs a notification at `now`, to be kept for `expiry`.
    ///
    /// An existing entry may have a later timestamp, if the clock was set back or a peer's clock is
    /// ahead. The new entry is then dated just after it, so that it wins.
    pub fn log(
        &mut self,
        key: LogKey,
        notified: NotifiedAlerts,
        expiry: Duration,
        now: Timestamp,
    ) -> LogEntry {
        let timestamp = match self.get(&key.group_key, &key.integration) {
            Some(old) if old.timestamp >= now => old.timestamp + Duration::from_nanos(1),
            _ => now,
        };
        let entry = LogEntry {
            timestamp,
            expires_at: now + expiry,
            firing: notified.firing,
            resolved: notified.resolved,
            receiver_data: notified.receiver_data,
            by: notified.by,
            peer: None,
        };
        self.put(key, entry.clone());
        entry
    }

    /// Extends an entry's expiry. Its timestamp advances by one nanosecond, so that peers accept it
    /// as newer.
    pub fn renew(&mut self, key: &LogKey, expiry: Duration, now: Timestamp) -> Option<LogEntry> {
        let mut entry = self.get(&key.group_key, &key.integration)?.clone();
        entry.timestamp = entry.timestamp + Duration::from_nanos(1);
        entry.expires_at = now + expiry;
        self.put(key.clone(), entry.clone());
        Some(entry)
    }

    /// Merges an entry from a peer or a file. The later timestamp wins. Expired entries are
    /// ignored, and so are the estimates of Alertmanager's notifications that journal version 2
    /// stored. Returns true if the log changed.
    pub fn merge(&mut self, key: LogKey, entry: LogEntry, now: Timestamp) -> bool {
        let old = self.get(&key.group_key, &key.integration);
        if entry.expires_at < now
            || entry.by == NotifiedBy::Alertmanager
            || old.is_some_and(|old| old.timestamp >= entry.timestamp)
        {
            return false;
        }
        self.put(key, entry);
        true
    }

    /// Removes the expired entries and returns their number.
    pub fn gc(&mut self, now: Timestamp) -> usize {
        self.retain(|_, entry| entry.expires_at > now)
    }

    /// Removes the entries from shadow mode, whose notifications were never sent.
    pub(super) fn forget_withheld(&mut self) {
        self.retain(|_, entry| entry.by != NotifiedBy::Nobody);
    }

    fn retain(&mut self, should_keep: impl Fn(&str, &LogEntry) -> bool) -> usize {
        let before = self.count;
        self.resolved_bytes = 0;
        self.escalated.clear();
        self.entries.retain(|key, entries| {
            let length = entries.len();
            entries.retain(|(_, entry)| should_keep(key, entry));
            self.resolved_bytes +=
                entries.iter().map(|(_, entry)| resolved_bytes(key, entry)).sum::<usize>();
            if may_be_derived(key) {
                self.escalated.extend(entries.iter().flat_map(|(_, entry)| entry.firing.iter()));
            }
            self.count -= length - entries.len();
            !entries.is_empty()
        });
        before - self.count
    }

    #[cfg(test)]
    #[must_use]
    pub fn len(&self) -> usize {
        self.count
    }

    #[cfg(test)]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// All entries, sorted by key.
    #[must_use]
    pub fn sorted(&self) -> Vec<(LogKey, &LogEntry)> {
        let mut all: Vec<(LogKey, &LogEntry)> = self
            .entries
            .iter()
            .flat_map(|(group_key, entries)| {
                entries.iter().map(|(integration, entry)| {
                    let key = LogKey {
                        group_key: Arc::clone(group_key),
                        integration: integration.clone(),
                    };
                    (key, entry)
                })
            })
            .collect();
        all.sort_by(|(left, _), (right, _)| left.cmp(right));
        all
    }

    fn put(&mut self, key: LogKey, entry: LogEntry) {
        let bytes = resolved_bytes(&key.group_key, &entry);
        if self.resolved_bytes + bytes > MAX_RESOLVED_BYTES {
            self.evict_resolved();
        }
        if may_be_derived(&key.group_key) {
            self.escalated.extend(entry.firing.iter());
        }
        let entries =
            self.entries.entry(Arc::clone(&key.group_key)).or_insert_with(|| Vec::with_capacity(1));
        let should_keep =
            |old: &LogEntry| entry.by == NotifiedBy::Nobody && old.by != NotifiedBy::Nobody;
        for (_, old) in entries.extract_if(.., |(integration, old)| {
            *integration == key.integration && !should_keep(old)
        }) {
            self.count -= 1;
            self.resolved_bytes -= resolved_bytes(&key.group_key, &old);
        }
        entries.push((key.integration, entry));
        self.count += 1;
        self.resolved_bytes += bytes;
    }

    /// Frees a quarter of `MAX_RESOLVED_BYTES`, starting with the longest keys and then the oldest
    /// entries. This is safe, because dedup treats a missing entry like one without firing alerts.
    fn evict_resolved(&mut self) {
        let rank = |key: &str, entry: &LogEntry| (Reverse(key.len() >> 10), entry.timestamp);
        let all = self
            .entries
            .iter()
            .flat_map(|(key, entries)| entries.iter().map(move |(_, entry)| (key, entry)));
        let mut resolved: Vec<_> = all
            .filter(|(_, entry)| entry.firing.is_empty())
            .map(|(key, entry)| (rank(key, entry), resolved_bytes(key, entry)))
            .collect();
        resolved.sort_unstable();
        let mut freed = 0;
        if let Some((last, _)) = resolved.into_iter().find(|(_, bytes)| {
            freed += bytes;
            freed >= MAX_RESOLVED_BYTES / 4
        }) {
            self.retain(|key, entry| !entry.firing.is_empty() || rank(key, entry) > last);
        }
    }
}

fn resolved_bytes(group_key: &str, entry: &LogEntry) -> usize {
    if entry.firing.is_empty() {
        ENTRY_OVERHEAD_BYTES + group_key.len() + size_of_val(&*entry.resolved)
    } else {
        0
    }
}
