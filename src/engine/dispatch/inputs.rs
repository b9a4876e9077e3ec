//! Applies an input to the built-in Alertmanager: a receiver's response, a peer's silence or log
//! entry, a change of the cluster, or a step of the clock.
//!
//! Each function returns whether durable state has changed, because only such inputs are written to
//! the journal. An alert is *restored* if it was read from disk at startup, and has not been pushed
//! since.

use std::sync::Arc;

use super::local_delivery::LocalDelivery;
use crate::engine::action::Action;
use crate::engine::cluster::Cluster;
use crate::engine::input::DeliveryInput;
use crate::model::{DeliveryId, LogEntry, LogKey, Timestamp};

impl LocalDelivery {
    /// Applies an input. Returns true if durable state changed.
    pub fn handle(&mut self, now: Timestamp, input: DeliveryInput) -> bool {
        let changed = match input {
            DeliveryInput::Finished { delivery, outcome } => {
                return self.finished(now, delivery, outcome);
            }
            DeliveryInput::PeerSilence { silence, expires_at } => {
                self.merge_silence(*silence, expires_at, now)
            }
            DeliveryInput::SilenceGone(id) => self.forget_silence(&id, now),
            DeliveryInput::SilenceOwners(owners) => self.silences.set_owners(owners),
            DeliveryInput::SilenceNote(note) => self.silences.note(note),
            // `Engine::apply_to_store` has applied these already, because they need the alert
            // store.
            DeliveryInput::Overdue(_)
            | DeliveryInput::Evidence(_)
            | DeliveryInput::FailingPagers(_) => self.needs.is_some(),
            DeliveryInput::TimeoutsConfirmed(_)
            | DeliveryInput::DirectPath(_)
            | DeliveryInput::HasOutcomes(_)
            | DeliveryInput::Facts(_) => true,
            DeliveryInput::PeerEntry { key, entry } => self.merge_entry(key, entry, now),
            DeliveryInput::ClusterChanged(cluster) => self.set_cluster(now, cluster),
            DeliveryInput::ReceiversReloaded => self.restart_retries(now),
            DeliveryInput::Stopping => !std::mem::replace(&mut self.outbox.is_closed, true),
            DeliveryInput::ClockSetBack(by) => {
                self.set_clock_back(now, by);
                true
            }
            DeliveryInput::Gap(length) => {
                self.gap(now, length);
                true
            }
            DeliveryInput::Started { cluster, stopped_at } => {
                self.start(now, stopped_at, cluster);
                true
            }
        };

        if changed {
            self.run_scheduler(now);
        }
        changed
    }

    pub(in crate::engine) fn key_of(&self, delivery: DeliveryId) -> Option<LogKey> {
        let (slot, run_index) = self.outbox.find(delivery)?;
        let group = self.dispatcher.group(slot)?;
        let run = group.flush.as_ref()?.runs.get(usize::from(run_index))?;
        Some(LogKey { group_key: Arc::clone(&group.key), integration: run.integration.clone() })
    }

    fn merge_entry(&mut self, key: LogKey, entry: LogEntry, now: Timestamp) -> bool {
        let changed = self.nflog.merge(key.clone(), entry.clone(), now);
        if changed {
            for hash in entry.resolved.iter() {
                self.firings.end(&key.group_key, *hash, entry.timestamp.min(now), &self.nflog);
            }
            self.forget_resolved(&key, &entry, now);
            self.dispatcher.scheduler.peer_notified(&key);
            self.counts.entries_propagated += 1;
            self.outbox.push(Action::GossipEntry(key, entry));
        }
        changed
    }

    /// Clears `notified` for the restored alerts that a peer has sent as resolved.
    fn forget_resolved(&mut self, key: &LogKey, entry: &LogEntry, now: Timestamp) {
        let grace = self.grace;
        if entry.resolved.is_empty() || now >= grace.ends_at() {
            return;
        }
        let groups = self.dispatcher.groups.iter_mut().flatten();
        for group in groups.filter(|group| group.key == key.group_key) {
            let Some(bit) = group.receiver.bit_of(&key.integration) else { continue };
            let members = group.members.iter_mut();
            members
                .filter(|member| {
                    entry.resolved.contains(&member.hash) && grace.is_restored(&member.alert, now)
                })
                .for_each(|member| member.notified.remove(bit));
        }
    }

    fn set_cluster(&mut self, now: Timestamp, cluster: Cluster) -> bool {
        if self.cluster == cluster {
            return false;
        }
        self.cluster = cluster;
        if cluster.settled {
            self.dispatcher.settled(now);
        }
        true
    }
}
