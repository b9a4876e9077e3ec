//! Whom to wake for a lost page: the receivers of the backup, or else of the local routes, that
//! would have got the firing if it had kept firing. They are sent tocsin's alert `PagesMissed`.
//! [`FiringFacts::losses`] decides whether a page was lost.
//!
//! That is known only minutes after the firing's end. Suppose that an alert is acknowledged at
//! 10:01 and ends at 10:02, and its outcome is final at 10:07:30. By then the acknowledgement may
//! be gone, and `PagesMissed` would wake someone who already knows. So the selection has two steps:
//!
//! 1. When the firing ends, it becomes a *candidate*, unless it is paged, muted or acknowledged.
//! 2. When its outcome is final, a candidate whose page was lost is queued for each receiver.
//!
//! A firing's *facts* are what is recorded of its routes and deliveries. Its *outcome*, such as
//! Paged or Missed, is judged from them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use super::batch::{Batch, Miss};
use super::closed::Notice;
use crate::engine::backup::outcome::open::FiringKey;
use crate::engine::backup::pagers::mutes::muting_interval;
use crate::engine::engine::Engine;
use crate::engine::routing::plan::Plan;
use crate::model::{
    Alert, AlertId, FiringFacts, Judgment, LabelSet, PageEvidence, PageLoss, PageReason,
    PagerFacts, Timestamp,
};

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

        let id = key.alert();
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

        if self.is_held(id, &stored.alert.labels, fired.end) {
            return;
        }

        // A local pager's page is enough for the check, but does not excuse the backup.
        let is_paged_locally = self.has_reached_local_pager(id);
        if !is_paged_locally {
            self.backup.missed.untold.ended.insert(key);
        }
        if !is_paged_locally || self.has_backup() {
            self.backup.missed.candidates.insert(key);
        }
    }

    /// Returns true if the alert is silenced, inhibited or acknowledged in tocsin.
    pub(super) fn is_held(&self, id: AlertId, labels: &LabelSet, at: Timestamp) -> bool {
        let delivery = &self.delivery;
        let inhibits = |plan| {
            delivery.inhibitor.muted_in(
                plan,
                Plan::root_for_misses(plan),
                labels,
                at,
                &mut Vec::new(),
            )
        };
        delivery.silences.known_mute(id, labels, at).is_some()
            || delivery.plan.as_deref().and_then(inhibits).is_some()
            || self.is_acknowledged(at, id)
    }

    /// A silence may have been copied or compared only after the end.
    pub(super) fn is_excused_after_end(
        &self,
        id: AlertId,
        labels: &LabelSet,
        ended_at: Timestamp,
    ) -> bool {
        let policy = self.delivery.plan.as_ref().and_then(|plan| plan.backup.as_ref());
        policy.is_some_and(|policy| policy.is_dropped_everywhere(labels))
            || self.delivery.silences.known_mute(id, labels, ended_at).is_some()
    }

    /// Queues a firing whose outcome is final, if the backup must be told of it.
    pub(in crate::engine::backup) fn queue_if_missed(
        &mut self,
        now: Timestamp,
        key: FiringKey,
        facts: &FiringFacts,
        fired: Range<Timestamp>,
    ) {
        let is_untold = self.backup.missed.untold.ended.remove(&key);
        // A replay lacks some of the evidence, so it takes the queues from the journal.
        if !self.backup.missed.candidates.remove(&key) || self.is_replaying {
            return;
        }

        let Some(stored) = self.alerts.get_by_id(key.alert()) else { return };
        let alert = Arc::clone(&stored.alert);
        if self.is_excused_after_end(key.alert(), &alert.labels, fired.end) {
            return;
        }

        let notices = self.queue(now, key, facts, &alert, fired.clone());
        if is_untold {
            self.keep_untold(key, facts, &alert.labels, fired.end, &notices);
        }
    }

    /// Returns the receivers for which the firing was queued.
    fn queue(
        &mut self,
        now: Timestamp,
        key: FiringKey,
        facts: &FiringFacts,
        alert: &Alert,
        fired: Range<Timestamp>,
    ) -> BTreeMap<Arc<str>, Notice> {
        let mut notices = BTreeMap::new();
        let Some((loss, judgment)) = loss_to_tell(facts) else { return notices };
        let receivers = self.receivers_to_tell(key, facts, &alert.labels, fired.end);
        let final_at = now.min(fired.end + facts.retry_time());

        let original = self.backup.outcomes.as_ref().and_then(|open| open.summaries.get(&key));
        let summary: &str = match judgment.reason {
            // Nothing else on the page points to the routes.
            PageReason::NoRoute(_) => &judgment.sentences(),
            _ => original.map_or_else(|| alert.summary(), AsRef::as_ref),
        };
        let (labels, is_certain) = (&alert.labels, loss == PageLoss::Certain);
        let miss = Miss { labels, summary, starts_at: key.pushed_start(), fired, is_certain };

        for (receiver, route) in receivers {
            let queue = self.backup.missed.queues.entry(Arc::clone(&receiver)).or_default();
            queue.add(Batch::new(&miss, route), final_at, now);
            self.backup.missed.is_unrecorded = true;
            notices.insert(receiver, Notice::Queued(final_at));
        }
        notices
    }

    /// The receivers whose `PagesMissed` reports this firing, each with its first route.
    pub(super) fn receivers_to_tell(
        &self,
        key: FiringKey,
        facts: &FiringFacts,
        labels: &LabelSet,
        ended_at: Timestamp,
    ) -> BTreeMap<Arc<str>, usize> {
        let mut receivers = BTreeMap::new();
        let plan = self.delivery.plan.as_ref().filter(|plan| plan.reports_missed_pages());
        let Some(plan) = plan.filter(|_| loss_to_tell(facts).is_some()) else { return receivers };
        for route in plan.routes.matching(labels) {
            if let Some(to) = plan.integrations_of(route).next()
                && !self.is_skipped(plan, route, key, ended_at)
            {
                receivers.entry(Arc::clone(&to.receiver)).or_insert(route);
            }
        }
        receivers
    }

    /// Returns true if there is a backup, and none of its routes wants to be told of this firing.
    pub(super) fn backup_declines(&self, key: FiringKey, labels: &LabelSet, at: Timestamp) -> bool {
        self.delivery.plan.as_ref().filter(|plan| plan.has_backup()).is_some_and(|plan| {
            let mut routes = plan.routes.matching(labels).into_iter();
            routes.all(|route| plan.discards(route) || self.is_skipped(plan, route, key, at))
        })
    }

    /// Returns true if the route is muted, or has paged for a later firing of the alert. The end of
    /// this firing would read as that page's resolve.
    fn is_skipped(&self, plan: &Plan, route: usize, key: FiringKey, at: Timestamp) -> bool {
        let to = self.backup.outcomes.as_ref().zip(plan.integrations_of(route).next());
        to.is_some_and(|(open, to)| open.has_paged_since(key, &to.receiver))
            || muting_interval(plan, route, at).is_some()
    }
}

/// The most serious loss, at a pager for which the alert was neither muted nor rerouted.
fn loss_to_tell(facts: &FiringFacts) -> Option<(PageLoss, Judgment<'_>)> {
    facts.losses().filter(|(_, judgment)| judgment.is_wanted()).min_by_key(|(loss, _)| *loss)
}
