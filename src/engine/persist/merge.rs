//! Merges the state of a journal that was set aside into the current one.
//!
//! The *journal* is the engine's state on disk. If tocsin cannot read it at startup, it sets the
//! files aside and starts empty. Once a later startup can read them, their silences and pending
//! alerts would otherwise stay lost.
//!
//! The current state always wins. It also forgets things (resolved alerts, expired silences), so an
//! item that it lacks is restored only if the current state cannot have known and forgotten a newer
//! version of it. The exception is a firing that no Alertmanager has accepted, because a late page
//! is better than a lost one.

use std::time::Duration;

use crate::engine::engine::Engine;
use crate::engine::store::alerts::{AlertSlot, Capacity, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::model::{Alert, AlertId, Change, Timestamp};

/// How many items were restored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Merged {
    pub alerts: usize,
    pub silences: usize,
    pub log_entries: usize,
}

impl Engine {
    /// Adds what is safe to restore from `old`. `retention` is `--data.retention`. No record
    /// describes the change, so a snapshot must follow.
    pub fn merge(&mut self, old: &Self, now: Timestamp, retention: Duration) -> Merged {
        let mut merged = Merged::default();
        let ran_since = self.polled_at.since(old.polled_at);

        // A silence that was expired here would otherwise come back once its retention has passed.
        if ran_since < retention {
            self.delivery.silences.merge_origins(&old.delivery.silences);
            for (silence, expires_at) in old.delivery.silences.iter() {
                merged.silences +=
                    usize::from(self.delivery.silences.merge((**silence).clone(), expires_at, now));
            }
        }

        for (key, entry) in old.delivery.nflog.sorted() {
            merged.log_entries += usize::from(self.delivery.nflog.merge(key, entry.clone(), now));
        }

        let limits = self.limits.clone();
        let is_safe = |(slot, stored): &(AlertSlot, &StoredAlert)| match stored.phase {
            Change::Firing if old.ledger.is_pending(*slot) && !old.ledger.is_accepted(*slot) => {
                let is_recent = now.since(stored.alert.updated_at) < limits.retry_resolved_for;
                is_recent && (stored.alert.timeout || stored.fires(Audience::Routes, now))
            }
            Change::Firing => {
                stored.fires(Audience::Routes, now) && ran_since < limits.keep_resolved_for
            }
            Change::Resolved => {
                let is_pending = old.ledger.is_pending(*slot)
                    || old.delivery.holds(stored.id, &stored.alert.labels);
                is_pending && now.since(stored.resolved_at()) < limits.retry_resolved_for
            }
        };

        for (_, stored) in old.alerts.slots().filter(is_safe) {
            if self.alerts.get(&stored.alert.labels).is_some() {
                continue;
            }
            // The alert keeps its `updated_at`, so that it counts as read from disk, and not as
            // just received.
            let alert = self.alerts.hashed(Alert::clone(&stored.state(Audience::Inhibition)));
            if let Some((accepted, _)) =
                self.accept(alert, stored.path.clone(), None, Capacity::UNLIMITED)
            {
                self.alerts.set_claims(vec![(accepted.id, stored.claim.clone())]);
                self.copy_notified(old, stored, accepted.id);
                merged.alerts += 1;
            }
        }

        self.polled_at = self.polled_at.max(old.polled_at);
        self.delivery.drop_actions();
        merged
    }

    /// Copies which integrations tocsin has notified. A backup sends a resolve only to those.
    fn copy_notified(&mut self, old: &Self, stored: &StoredAlert, id: AlertId) {
        let labels = &stored.alert.labels;
        for slot in old.delivery.slots_of(labels) {
            let Some(from) = old.delivery.dispatcher.group(slot) else { continue };
            let Some(known) = from.member(stored.id) else { continue };
            for slot in self.delivery.slots_of(labels) {
                let Some(group) = self.delivery.dispatcher.group_mut(slot) else { continue };
                let is_same = group.key == from.key && group.receiver == from.receiver;
                if let Some(member) = group.member_mut(id).filter(|_| is_same) {
                    (member.notified, member.firing) = (known.notified, known.firing);
                }
            }
        }
    }
}
