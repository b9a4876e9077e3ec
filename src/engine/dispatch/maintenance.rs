//! Periodic garbage collection of silences and log entries.
//!
//! As in Alertmanager, it runs every `--data.maintenance-interval`. A notification log entry is the
//! only evidence that an incident is open, so two kinds outlast their expiry: all entries just
//! after a startup, and those of the backup's open incidents.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. An alert is
//! *restored* if it was read from disk at startup, and has not been pushed since.

use std::sync::Arc;
use std::time::Duration;

use super::group::AggregationGroup;
use super::local_delivery::LocalDelivery;
use super::member::GroupMember;
use super::pipeline::set_notifies::entry_lifetime;
use crate::model::{LogKey, Timestamp};

impl LocalDelivery {
    pub(super) fn maintain(&mut self, now: Timestamp) {
        self.silences.gc(now);
        let next = now + self.options().maintenance_interval.max(Duration::from_secs(1));
        self.maintenance_at = Some(next);
        self.renew_backup_entries(now, next);
        // After long downtime, expired entries are the only evidence of which restored alerts were
        // notified.
        if now > self.grace.ends_at() {
            self.nflog.gc(now);
            self.firings.gc(now, &self.nflog);
        }
    }

    /// Renews the log entries of open backup incidents that would expire before `next`. An alert
    /// that is left to Alertmanager again causes no repeats, so nothing else keeps its entry.
    fn renew_backup_entries(&mut self, now: Timestamp, next: Timestamp) {
        let retention = self.options().retention;
        let is_open = |group: &&AggregationGroup| {
            group.role().is_backup() && group.members.iter().any(GroupMember::is_known)
        };
        for group in self.dispatcher.groups().filter(is_open) {
            for (integration, _) in &group.receiver.integrations {
                if self
                    .nflog
                    .get(&group.key, integration)
                    .is_none_or(|entry| entry.expires_at > next)
                {
                    continue;
                }
                let key =
                    LogKey { group_key: Arc::clone(&group.key), integration: integration.clone() };
                let expiry = next.since(now) + entry_lifetime(&group.options, retention);
                if let Some(entry) = self.nflog.renew(&key, expiry, now) {
                    self.outbox.gossip_entry(key, entry);
                }
            }
        }
    }
}
