//! Creates, updates and expires silences, and notes the edits that a backup must hand over.

use std::sync::Arc;
use std::time::Duration;

use smol_str::SmolStr;

use super::EngineTask;
use crate::daemon::actor::mailbox::SilenceResult;
use crate::daemon::backup::alertmanagers::{self};
use crate::daemon::telemetry::notices;
use crate::engine::{DeliveryInput, Input, SilenceError};
use crate::model::{Silence, SilenceState, Timestamp};

impl EngineTask {
    pub(super) fn set_silence(
        &mut self,
        now: Timestamp,
        mut silence: Box<Silence>,
    ) -> SilenceResult {
        let message = if silence.id.is_empty() { "create silence" } else { "update silence" };
        let random_id = || SmolStr::new(uuid::Uuid::new_v4().to_string());
        // The handover may have finished while the user was editing the original.
        let has_expired = |old: Arc<Silence>| old.state_at(now) == SilenceState::Expired;
        if self.silence(&silence.id).is_some_and(has_expired)
            && let Some(copy) = self.copies(&silence.id, now).into_iter().next()
        {
            silence.id = copy;
        }

        let old = self.silence(&silence.id).filter(|old| !old.is_acknowledgement());
        if !self.hands_over_silences() || (old.is_none() && !silence.id.is_empty()) {
            return self.change_silence(
                now,
                Input::SilenceSet { silence, new_id: random_id() },
                message,
            );
        }

        // An edit creates a new silence, because the old one may expire upstream before the
        // handover.
        silence.id = SmolStr::default();
        let new_id = if silence.is_acknowledgement() {
            random_id()
        } else {
            alertmanagers::new_silence_id()
        };
        let mut result = self.change_silence(now, Input::SilenceSet { silence, new_id }, message);
        let Ok(id) = &result.id else { return result };

        self.deps.upstream.edits.record(old.as_deref(), self.silence(id).as_deref(), now);
        if let Some(input) = old.as_ref().and_then(|old| self.inherited_owners(old, id)) {
            result.position = self.change_silence(now, input, message).position.or(result.position);
        }

        if let Some(old) = old.filter(|old| old.state_at(now) != SilenceState::Expired) {
            let silence = Box::new(alertmanagers::superseded(&old, now));
            let expires_at = now
                + self
                    .deps
                    .engine
                    .delivery()
                    .plan()
                    .map_or(Duration::ZERO, |plan| plan.options().retention);
            let input = Input::Delivery(DeliveryInput::PeerSilence { silence, expires_at });
            result.position = self.change_silence(now, input, message).position.or(result.position);
        }

        result
    }

    /// An edit that keeps the matchers keeps the silence with its entries.
    fn inherited_owners(&self, old: &Silence, new_id: &SmolStr) -> Option<Input> {
        let silences = self.deps.engine.delivery().silences().table();
        silences.get(new_id).filter(|new| new.matcher_sets == old.matcher_sets)?;
        let owners = vec![(new_id.clone(), silences.owners().of(&old.id)?)];
        Some(Input::Delivery(DeliveryInput::SilenceOwners(owners)))
    }

    /// Expires a silence, and the copies that the Alertmanagers have made of it.
    pub(super) fn expire_silence(&mut self, now: Timestamp, id: SmolStr) -> SilenceResult {
        let copies = self.copies(&id, now);
        let mut result = self.expire_one(now, id);
        for copy in copies {
            result.position = self.expire_one(now, copy).position.or(result.position);
        }
        result
    }

    /// The IDs of the unexpired copies of a silence that this tocsin has handed over.
    fn copies(&self, id: &str, now: Timestamp) -> Vec<SmolStr> {
        if !alertmanagers::is_handover_id(id) {
            return Vec::new();
        }
        let is_copy = |silence: &Silence| {
            silence.id != id
                && silence.state_at(now) != SilenceState::Expired
                && self.deps.upstream.edits.original_id(silence, now).as_deref() == Some(id)
        };
        let silences = self.deps.engine.delivery().silences().iter();
        silences.filter(|(silence, _)| is_copy(silence)).map(|(copy, _)| copy.id.clone()).collect()
    }

    fn expire_one(&mut self, now: Timestamp, id: SmolStr) -> SilenceResult {
        if self.hands_over_silences() {
            self.deps.upstream.edits.record(self.silence(&id).as_deref(), None, now);
        }
        self.change_silence(now, Input::SilenceExpired(id), "expire silence")
    }

    fn hands_over_silences(&self) -> bool {
        self.deps.engine.delivery().plan().is_some_and(|plan| plan.has_backup())
    }

    fn silence(&self, id: &str) -> Option<Arc<Silence>> {
        self.deps.engine.delivery().silences().get(id).cloned()
    }

    fn change_silence(&mut self, now: Timestamp, input: Input, message: &str) -> SilenceResult {
        let handled = self.deps.engine.handle(now, input);
        self.publish_changes();
        let position = handled.record.map(|record| self.deps.journal.append(record));
        let change = handled.silence.unwrap_or(Err(SilenceError::NotFound));
        if let Ok(change) = &change
            && let Some(silence) = self.silence(&change.id)
        {
            if silence.ends_at > now {
                notices::log_matcher_mistakes(&silence);
            }
            if self.hands_over_silences() && !self.deps.log_silences {
                notices::log_backup_silence(&silence, now);
            }
        }
        if self.deps.log_silences
            && let Ok(change) = &change
        {
            notices::log_silences(message, &change.changed);
        }
        SilenceResult { position, id: change.map(|change| change.id) }
    }
}
