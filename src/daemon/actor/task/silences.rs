//! Creates, updates and expires silences, and notes the edits that a fallback must hand over.

use std::sync::Arc;
use std::time::Duration;

use smol_str::SmolStr;

use super::EngineTask;
use crate::daemon::actor::mailbox::SilenceResult;
use crate::daemon::telemetry::notices;
use crate::daemon::upstream::{self};
use crate::engine::{DeliveryEvent, Event, SilenceError};
use crate::model::{Silence, SilenceState, Timestamp};

impl EngineTask {
    pub(super) fn set_silence(
        &mut self,
        now: Timestamp,
        mut silence: Box<Silence>,
    ) -> SilenceResult {
        let message = if silence.id.is_empty() { "create silence" } else { "update silence" };
        let random_id = || SmolStr::new(uuid::Uuid::new_v4().to_string());
        let old = self.silence(&silence.id).filter(|old| !old.is_acknowledgement());
        if !self.hands_over_silences() || (old.is_none() && !silence.id.is_empty()) {
            return self.change_silence(
                now,
                Event::SilenceSet { silence, new_id: random_id() },
                message,
            );
        }
        // An edit creates a new silence, because the old one may expire upstream before the
        // handover.
        silence.id = SmolStr::default();
        let new_id =
            if silence.is_acknowledgement() { random_id() } else { upstream::new_silence_id() };
        let mut result = self.change_silence(now, Event::SilenceSet { silence, new_id }, message);
        let Ok(id) = &result.id else { return result };
        self.deps.upstream.edits.record(old.as_deref(), self.silence(id).as_deref(), now);
        if let Some(old) = old.filter(|old| old.state_at(now) != SilenceState::Expired) {
            let silence = Box::new(upstream::superseded(&old, now));
            let expires_at = now
                + self
                    .deps
                    .engine
                    .delivery()
                    .plan()
                    .map_or(Duration::ZERO, |plan| plan.options().retention);
            let event = Event::Delivery(DeliveryEvent::PeerSilence { silence, expires_at });
            result.position = self.change_silence(now, event, message).position.or(result.position);
        }
        result
    }

    pub(super) fn expire_silence(&mut self, now: Timestamp, id: SmolStr) -> SilenceResult {
        if self.hands_over_silences() {
            self.deps.upstream.edits.record(self.silence(&id).as_deref(), None, now);
        }
        self.change_silence(now, Event::SilenceExpired(id), "expire silence")
    }

    fn hands_over_silences(&self) -> bool {
        self.deps
            .engine
            .delivery()
            .plan()
            .is_some_and(|plan| plan.options().fallback_after.is_some())
    }

    fn silence(&self, id: &str) -> Option<Arc<Silence>> {
        self.deps.engine.delivery().silences().get(id).cloned()
    }

    fn change_silence(&mut self, now: Timestamp, event: Event, message: &str) -> SilenceResult {
        let handled = self.deps.engine.handle(now, event);
        self.publish_changes();
        let position = handled.record.map(|record| self.deps.journal.append(record));
        let change = handled.silence.unwrap_or(Err(SilenceError::NotFound));
        if let Ok(change) = &change
            && let Some(silence) = self.silence(&change.id)
            && silence.ends_at > now
        {
            notices::log_matcher_mistakes(&silence);
        }
        if self.deps.log_silences
            && let Ok(change) = &change
        {
            notices::log_silences(message, &change.changed);
        }
        SilenceResult { position, id: change.map(|change| change.id) }
    }
}
