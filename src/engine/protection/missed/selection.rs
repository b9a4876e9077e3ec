//! Selects the missed firings that the backup would have got if they had kept firing.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::batch::Batch;
use crate::engine::engine::Engine;
use crate::engine::protection::outcome::open::FiringKey;
use crate::engine::protection::pagers::mutes::muting_interval;
use crate::model::{FiringFacts, PageEvidence, PageOutcome, PageStage, Timestamp};

impl Engine {
    /// Called as a firing ends, because its acknowledgement and its inhibitor may be gone by the
    /// time that its outcome is final.
    pub(in crate::engine) fn note_candidate(
        &mut self,
        key @ (id, _): FiringKey,
        facts: &FiringFacts,
        ended_at: Timestamp,
    ) {
        let is_paged = !facts.pagers.is_empty()
            && facts.pagers.iter().all(|at| at.evidence == PageEvidence::Logged);
        if is_paged || !facts.may_page() || self.old_rules().tells_no_missed_pages() {
            return;
        }

        let delivery = &self.delivery;
        let (Some(plan), Some(stored)) = (&delivery.plan, self.alerts.get_by_id(id)) else {
            return;
        };
        let labels = &stored.alert.labels;
        let is_held = delivery.silences.known_mute(id, ended_at).is_some()
            || delivery.inhibitor.muted_by(plan, labels, ended_at, &mut Vec::new()).is_some()
            || self.is_acknowledged(ended_at, id);
        if !is_held {
            self.missed.candidates.insert(key);
        }
    }

    /// Queues a firing whose outcome is final, if the backup must be told of it.
    pub(in crate::engine) fn queue_if_missed(
        &mut self,
        now: Timestamp,
        key @ (id, starts_at): FiringKey,
        facts: &FiringFacts,
        ended_at: Timestamp,
    ) {
        // A replay lacks some of the evidence, so it takes the queues from the journal.
        if !self.missed.candidates.remove(&key) || self.is_replaying() || !needed_backup(facts) {
            return;
        }
        let delivery = &self.delivery;
        let (Some(plan), Some(stored)) = (&delivery.plan, self.alerts.get_by_id(id)) else {
            return;
        };
        let labels = &stored.alert.labels;
        // A silence may have been copied or compared only after the end.
        if plan.fallback.as_ref().is_none_or(|policy| policy.is_dropped_everywhere(labels))
            || delivery.silences.known_mute(id, ended_at).is_some()
        {
            return;
        }

        let (reason, final_at) = (facts.judge().words(), ended_at + facts.retry_time());
        let mut receivers = BTreeSet::new();
        for route in plan.routes.matching(labels) {
            let Some(to) = plan.integrations_of(route).next() else { continue };
            if muting_interval(plan, route, ended_at).is_none() && receivers.insert(&to.receiver) {
                let queue = self.missed.queues.entry(Arc::clone(&to.receiver)).or_default();
                queue.add(Batch::new(labels, starts_at, &reason, route), final_at, now);
                self.missed.is_unrecorded = true;
            }
        }
    }
}

/// Returns true if the firing is Missed at a pager that was still due to get it when it ended.
fn needed_backup(facts: &FiringFacts) -> bool {
    let mut due = facts.clone();
    due.pagers.retain(|at| !matches!(at.stage, PageStage::Muted(_) | PageStage::Rerouted));
    !due.pagers.is_empty() && due.judge().outcome() == PageOutcome::Missed
}
