//! Applies silence changes from users and peers, and gossips them.
//!
//! Besides its own silences, tocsin has *copies* of the Alertmanagers', so that they also mute its
//! own receivers.

use std::sync::Arc;
use std::time::Duration;

use smol_str::SmolStr;

use super::local_delivery::LocalDelivery;
use crate::engine::action::{Action, Notice};
use crate::engine::mute::silence::{SilenceChange, SilenceError};
use crate::engine::report::Report;
use crate::model::{Silence, Timestamp};

impl LocalDelivery {
    /// Creates or updates a silence, and gossips the change.
    pub fn set_silence(
        &mut self,
        silence: Silence,
        new_id: SmolStr,
        now: Timestamp,
    ) -> Result<SilenceChange, SilenceError> {
        let options = self.options();
        let change = self.silences.set(silence, new_id.clone(), now, &options)?;
        self.gossip(&change, options.retention);
        if let Some(silence) = change.changed.last() {
            let silence = Arc::clone(silence);
            let is_new = change.id == new_id;
            self.check_after(&silence, now);
            self.outbox.reports.note_event(now, || Report::SilenceSet { silence, is_new });
        }
        Ok(change)
    }

    /// Expires a silence, and gossips the change.
    pub fn expire_silence(
        &mut self,
        id: &str,
        now: Timestamp,
    ) -> Result<SilenceChange, SilenceError> {
        let retention = self.options().retention;
        let change = self.silences.expire(id, now, retention)?;
        self.gossip(&change, retention);
        Ok(change)
    }

    /// The end of a silence's retention.
    pub(in crate::engine) fn retention_end(&self, silence: &Silence) -> Timestamp {
        silence.ends_at + self.options().retention
    }

    fn gossip(&mut self, change: &SilenceChange, retention: Duration) {
        for silence in &change.changed {
            self.outbox.reports.note(silence.updated_at, || Report::Silence(Arc::clone(silence)));
            self.outbox
                .push(Action::GossipSilence(Arc::clone(silence), silence.ends_at + retention));
        }
    }

    pub(super) fn merge_silence(
        &mut self,
        silence: Silence,
        expires_at: Timestamp,
        now: Timestamp,
    ) -> bool {
        let id = silence.id.clone();
        if !self.silences.is_newer(&silence, expires_at, now) {
            return false;
        }
        if let Err(error) = self.silences.check_capacity(&silence, now) {
            self.outbox.push(Action::Notice(Notice::SilenceRejected { id, error }));
            return false;
        }

        let mut compiled = silence.matcher_sets.compiled().sets.iter();
        if let Some(error) = compiled.find_map(|set| set.as_ref().err()) {
            let error = SilenceError::Invalid(error.to_string());
            self.outbox.push(Action::Notice(Notice::SilenceRejected { id: id.clone(), error }));
        }

        if self.silences.get(&id).is_none() {
            self.silences.adopt_if_copy(&silence);
        }
        let changed = self.silences.merge(silence, expires_at, now);
        if changed && let Some(silence) = self.silences.get(&id).cloned() {
            self.counts.silences_propagated += 1;
            self.check_after(&silence, now);
            self.outbox.reports.note(now, || Report::Silence(Arc::clone(&silence)));
            if self.silences.table().owners().is_shared(&id) {
                self.outbox.push(Action::GossipSilence(silence, expires_at));
            }
        }
        changed
    }

    /// Removes the copies of the Alertmanagers' silences, which no poll would keep up to date.
    pub(super) fn forget_copies(&mut self, now: Timestamp) {
        let owners = self.silences.table().owners();
        let copies = owners.by_id.keys().filter(|id| owners.origin(id).is_copy());
        for id in Vec::from_iter(copies.cloned()) {
            self.forget_silence(&id, now);
        }
    }

    /// Removes a silence without leaving an expired version. That version would win against the
    /// real silence, on every peer, if it reappeared.
    pub(super) fn forget_silence(&mut self, id: &str, now: Timestamp) -> bool {
        let Some(silence) = self.silences.forget(id) else { return false };
        self.outbox.reports.note(now, || {
            let starts_at = silence.starts_at.min(now);
            let ends_at = silence.ends_at.min(now);
            Report::Silence(Arc::new(Silence {
                starts_at,
                ends_at,
                updated_at: now,
                ..Silence::clone(&silence)
            }))
        });
        true
    }
}
