//! Creates, updates and expires silences, and notes the edits that a backup must hand over.

use std::collections::BTreeSet;
use std::slice::from_ref;
use std::sync::Arc;
use std::time::Duration;

use smol_str::SmolStr;

use super::EngineTask;
use crate::daemon::actor::mailbox::SilenceResult;
use crate::daemon::backup::alertmanagers::{self, Caller, ChangeStatus};
use crate::daemon::telemetry::notices;
use crate::engine::{
    DeliveryInput, Input, Root, SilenceError, SilenceNote, SilenceOrigin, SilenceTable,
};
use crate::model::{Silence, SilenceState, Timestamp};

impl EngineTask {
    pub(super) fn set_silence(
        &mut self,
        now: Timestamp,
        mut silence: Box<Silence>,
        caller: Caller,
    ) -> SilenceResult {
        let message = if silence.id.is_empty() { "create silence" } else { "update silence" };
        // The handover may have finished while the user was editing the original.
        if self.hands_over_silences()
            && let Some(current) = self.silences().current(&silence.id, now)
        {
            silence.id = current.id.clone();
        }
        if !self.may_change(&silence.id, caller, now) {
            return SilenceResult { position: None, id: Err(SilenceError::Anonymous) };
        }

        let old = self.silence(&silence.id);
        let is_handed_over = if silence.id.is_empty() {
            self.hands_over_silences() && !silence.is_acknowledgement()
        } else {
            old.is_some() && self.is_shared_upstream(&silence.id)
        };
        let mut new_id = SmolStr::new(uuid::Uuid::new_v4().to_string());
        let is_local = old.as_ref().is_some_and(|old| self.is_local_change(old, now));
        // Until the Alertmanager has an edit, a new silence stands in for the copy.
        if is_handed_over || is_local {
            silence.id = SmolStr::default();
        }
        if is_handed_over && !silence.is_acknowledgement() {
            new_id = alertmanagers::new_silence_id(caller);
        }

        let mut records = Vec::new();
        let set = Input::SilenceSet { silence, new_id };
        let id = self.change_silence(now, set, message, &mut records);
        let Some(new) = id.as_ref().ok().and_then(|id| self.silence(id)) else {
            return SilenceResult { position: self.deps.journal.append_all(records), id };
        };

        let mut inputs = Vec::new();
        if let Some(old) = old.as_ref().filter(|old| old.id != new.id) {
            let replaces = vec![(new.id.clone(), old.id.clone())];
            inputs.push(DeliveryInput::SilenceNote(SilenceNote {
                replaces,
                ..SilenceNote::default()
            }));
        }
        if is_handed_over {
            self.deps.upstream.edits.record(old.as_deref(), Some(&new), caller, now);
            inputs.extend(old.iter().flat_map(|old| self.inherit_owners(old, &new)));
        } else if let Some(old) = old.as_ref().filter(|_| is_local) {
            self.deps.upstream.edits.record_local(old, Some(&new), now);
        }
        let replaced = old.filter(|_| is_handed_over || is_local);
        inputs.extend(replaced.and_then(|old| self.supersede(&old, now)));
        for input in inputs {
            drop(self.change_silence(now, Input::Delivery(input), message, &mut records));
        }
        SilenceResult { position: self.deps.journal.append_all(records), id }
    }

    /// An edit that keeps the matchers keeps the silence with its entries, also those that have
    /// already taken it over.
    fn inherit_owners(&self, old: &Silence, new: &Silence) -> Option<DeliveryInput> {
        let owners = self.silences().owners();
        let entries =
            BTreeSet::from_iter(owners.lineage.since(&old.id).iter().flat_map(|id| owners.of(id)));
        let inherits = new.matcher_sets == old.matcher_sets
            && !new.is_acknowledgement()
            && !entries.is_empty()
            && entries != owners.entries();
        inherits.then(|| DeliveryInput::SilenceOwners(vec![(new.id.clone(), entries)]))
    }

    /// The input that ends `old` in tocsin, unless it has ended.
    fn supersede(&self, old: &Silence, now: Timestamp) -> Option<DeliveryInput> {
        let plan = self.deps.engine.delivery().plan();
        let expires_at = now + plan.map_or(Duration::ZERO, |plan| plan.options().retention);
        let silence = Box::new(alertmanagers::superseded(old, now));
        let is_live = old.state_at(now) != SilenceState::Expired;
        is_live.then_some(DeliveryInput::PeerSilence { silence, expires_at })
    }

    /// Expires a silence. With a backup, that includes what it has become since, such as the copies
    /// that the Alertmanagers have made of it.
    pub(super) fn expire_silence(
        &mut self,
        now: Timestamp,
        id: SmolStr,
        caller: Caller,
    ) -> SilenceResult {
        let ids = if self.hands_over_silences() {
            self.silences().owners().lineage.since(&id)
        } else {
            vec![id.clone()]
        };
        if !ids.iter().all(|id| self.may_change(id, caller, now)) {
            return SilenceResult { position: None, id: Err(SilenceError::Anonymous) };
        }

        let (mut records, mut result) = (Vec::new(), Err(SilenceError::NotFound));
        for id in ids {
            let old = self.silence(&id);
            let is_live =
                old.as_ref().is_some_and(|old| old.state_at(now) != SilenceState::Expired);
            if self.is_shared_upstream(&id) {
                self.deps.upstream.edits.record(old.as_deref(), None, caller, now);
            } else if let Some(old) = old.filter(|old| is_live && self.is_local_change(old, now)) {
                self.deps.upstream.edits.record_local(&old, None, now);
            }
            if is_live || result.is_err() {
                let expiry = Input::SilenceExpired(id);
                result = self.change_silence(now, expiry, "expire silence", &mut records);
            }
        }
        SilenceResult { position: self.deps.journal.append_all(records), id: result }
    }

    /// Applying an anonymous change only here would leave tocsin and Alertmanager in disagreement.
    fn may_change(&self, id: &str, caller: Caller, now: Timestamp) -> bool {
        caller == Caller::Identified
            || self.silence(id).is_none_or(|old| old.state_at(now) == SilenceState::Expired)
            || !self.silences().owners().needs_credentials(id)
    }

    /// Returns true if the Alertmanagers must learn of a change to this silence.
    fn is_shared_upstream(&self, id: &str) -> bool {
        self.hands_over_silences() && self.silences().owners().origin(id) != SilenceOrigin::Local
    }

    /// Returns true for a copy that its Alertmanager may still have in effect, and whose changes
    /// stay in tocsin.
    fn is_local_change(&self, old: &Silence, now: Timestamp) -> bool {
        let plan = self.deps.engine.delivery().plan();
        plan.is_some_and(|plan| !plan.has(Root::Main))
            && self.silences().owners().origin(&old.id).is_copy()
            && (old.state_at(now) != SilenceState::Expired
                || self.deps.upstream.change_status(from_ref(&old.id)) == ChangeStatus::Local)
    }

    fn silences(&self) -> &SilenceTable {
        self.deps.engine.delivery().silences().table()
    }

    fn hands_over_silences(&self) -> bool {
        self.deps.engine.delivery().plan().is_some_and(|plan| plan.has_backup())
    }

    fn silence(&self, id: &str) -> Option<Arc<Silence>> {
        self.silences().get(id).cloned()
    }

    /// Applies one step of an edit, and adds its record to `records`. They must share a commit: a new
    /// silence that a crash has left without the link to its predecessor would never be handed over.
    fn change_silence(
        &mut self,
        now: Timestamp,
        input: Input,
        message: &str,
        records: &mut Vec<Vec<u8>>,
    ) -> Result<SmolStr, SilenceError> {
        let handled = self.deps.engine.handle(now, input);
        self.publish_changes();
        records.extend(handled.record);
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
        change.map(|change| change.id)
    }
}
