//! Whom to wake for a lost page: the first root's receivers that would have got the firing if it had
//! kept firing. [`FiringFacts::losses`] decides whether a page was lost.
//!
//! That is known only minutes after the firing's end. Suppose that an alert is acknowledged at
//! 10:01 and ends at 10:02, and its outcome is final at 10:07:30. By then the acknowledgement may
//! be gone, and `PagesMissed` would wake someone who already knows. So the selection has two steps:
//!
//! 1. When the firing ends, it becomes a *candidate*, unless it is paged, muted or acknowledged.
//! 2. When its outcome is final, a candidate whose page was lost is queued for each receiver.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use super::batch::{Batch, Miss};
use crate::engine::backup::outcome::open::FiringKey;
use crate::engine::backup::pagers::mutes::muting_interval;
use crate::engine::engine::Engine;
use crate::model::{FiringFacts, PageEvidence, PageLoss, PageReason, PagerFacts, Timestamp};

impl Engine {
    /// Makes a firing a candidate, unless it needs no page. This runs as the firing ends, because
    /// its last push (`pushed_at`), its acknowledgement and its inhibitor may be gone by the time
    /// that its outcome is final.
    pub(in crate::engine::backup) fn note_candidate(
        &mut self,
        key: FiringKey,
        facts: &FiringFacts,
        fired: Range<Timestamp>,
        pushed_at: Timestamp,
    ) {
        if !facts.may_page() {
            return;
        }

        let (id, delivery) = (key.alert(), &self.delivery);
        let Some(stored) = self.alerts.get_by_id(id) else { return };

        // A rule's alert that has timed out may have ended right after its last push.
        let fired_for = if stored.is_event() { fired.end } else { pushed_at }.since(fired.start);
        let needs_no_page = |page: &PagerFacts| match page.evidence {
            PageEvidence::Logged => true,
            PageEvidence::Lost(_) => fired_for < page.group_wait,
            _ => false,
        };
        if !facts.pagers.is_empty() && facts.pagers.iter().all(needs_no_page) {
            return;
        }

        let labels = &stored.alert.labels;
        let inhibits = |plan| delivery.inhibitor.muted_by(plan, labels, fired.end, &mut Vec::new());
        let is_held = delivery.silences.known_mute(id, labels, fired.end).is_some()
            || delivery.plan.as_deref().and_then(inhibits).is_some()
            || self.is_acknowledged(fired.end, id);
        if !is_held && !self.has_reached_local_route(id) {
            self.backup.missed.candidates.insert(key);
        }
    }

    /// Queues a firing whose outcome is final, if the backup must be told of it.
    pub(in crate::engine::backup) fn queue_if_missed(
        &mut self,
        now: Timestamp,
        key: FiringKey,
        facts: &FiringFacts,
        fired: Range<Timestamp>,
    ) {
        // A replay lacks some of the evidence, so it takes the queues from the journal.
        if !self.backup.missed.candidates.remove(&key) || self.is_replaying {
            return;
        }
        self.keep_unreported(key, facts);

        let (id, delivery) = (key.alert(), &self.delivery);
        let (Some(plan), Some(stored)) = (&delivery.plan, self.alerts.get_by_id(id)) else {
            return;
        };
        let labels = &stored.alert.labels;
        // A silence may have been copied or compared only after the end.
        if !plan.reports_missed_pages()
            || plan.backup.as_ref().is_some_and(|policy| policy.is_dropped_everywhere(labels))
            || delivery.silences.known_mute(id, labels, fired.end).is_some()
        {
            return;
        }

        // The most serious loss, at a pager for which the alert was neither muted nor rerouted.
        let wanted = facts.losses().filter(|(_, judgment)| judgment.is_wanted());
        let Some((loss, judgment)) = wanted.min_by_key(|(loss, _)| *loss) else { return };
        let kept = self.backup.outcomes.as_ref().and_then(|open| open.summaries.get(&key));
        let summary: &str = match judgment.reason {
            // Nothing else on the page points to the routes.
            PageReason::NoRoute(_) => &judgment.sentences(),
            _ => kept.map_or_else(|| stored.alert.summary(), AsRef::as_ref),
        };
        let is_certain = loss == PageLoss::Certain;
        let miss = Miss {
            labels,
            summary,
            starts_at: key.pushed_start(),
            fired: fired.clone(),
            is_certain,
        };

        // Each receiver gets the miss once, even if several routes lead to it.
        let mut receivers = BTreeSet::new();
        for route in plan.routes.matching(labels) {
            let Some(to) = plan.integrations_of(route).next() else { continue };
            // After a newer page, the end of this firing would read as that page's resolve.
            let is_outdated = self
                .backup
                .outcomes
                .as_ref()
                .is_some_and(|it| it.has_paged_since(key, &to.receiver));
            let is_muted = muting_interval(plan, route, fired.end).is_some();
            if is_outdated || is_muted || !receivers.insert(&to.receiver) {
                continue;
            }

            let queue = self.backup.missed.queues.entry(Arc::clone(&to.receiver)).or_default();
            queue.add(Batch::new(&miss, route), fired.end + facts.retry_time(), now);
            self.backup.missed.is_unrecorded = true;
        }
    }
}
