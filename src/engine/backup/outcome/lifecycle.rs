//! Follows each firing from its arrival until its outcome is final.
//!
//! The outcome is not known when the alert ends, because Alertmanager retries a failed notification
//! until the group's next flush. To count the firing at once would report a missed page that then
//! arrives. Suppose that an alert fires from 10:00 to 10:02, with default timers:
//!
//! | Time | Function | The firing |
//! |---|---|---|
//! | 10:00 | `open_firing` | Is *open*, in the phase `Firing` |
//! | 10:02 | `end_firing` | Is `Ended` |
//! | The next read of the Alertmanagers | `track_facts` | Is `Read` |
//! | The first read from 10:07:30 | `close_firing` | Is counted, and queued for `PagesMissed` if its page was lost |
//!
//! The last wait is `group_wait` plus `group_interval`. A firing that every pager has confirmed
//! skips it. One that is delivered late stays open until Alertmanager has had time to flush it. The
//! backup, which tocsin pages when Alertmanager does not, does not wait for that: it gets
//! `PagesMissed`, tocsin's alert about lost pages, while the outage lasts.
//!
//! A firing's *facts* are what is recorded of its routes and deliveries. Its *outcome*, such as
//! Paged or Missed, is judged from them. A *round* is one read of the Alertmanagers' notification
//! logs and counters. A firing is *delivered late* if tocsin sends it again after the outage in
//! which it ended.

use std::sync::Arc;
use std::time::Duration;

use super::open::{FactChanges, FiringKey, OpenFiring, OpenFirings, Span};
use crate::engine::action::Action;
use crate::engine::backup::missed::closed::Untold;
use crate::engine::engine::Engine;
use crate::engine::forwarding::ledger::RecordedOutcome;
use crate::engine::report::RecordedFacts;
use crate::engine::store::alerts::Origin;
use crate::engine::store::ends::Audience;
use crate::model::{
    Alert, AlertId, AtBackup, Change, ChangeOutcome, Destination, FiringFacts, FiringPhase,
    LostEvidence, PageStage, PagerFacts, Timestamp, UpstreamMute, hash_labels,
    truncate_for_display,
};

/// Beyond this, a flapping alert's oldest firing is closed early.
const MAX_OPEN_PER_ALERT: usize = 16;

impl Engine {
    /// Turns the recording of outcomes on or off. If on, every firing alert gets an open firing.
    pub(in crate::engine::backup) fn set_has_outcomes(&mut self, now: Timestamp, is_on: bool) {
        self.backup.outcomes = is_on.then(OpenFirings::default);
        self.backup.missed.candidates.clear();
        self.backup.missed.untold = Untold::default();

        let firing =
            self.alerts.slots().filter(|(_, stored)| self.delivery.grace.is_firing(*stored, now));
        for slot in Vec::from_iter(firing.map(|(slot, _)| slot)) {
            let Some(stored) = self.alerts.at(slot) else { continue };
            let (id, alert) = (stored.id, stored.state(Audience::Routes));
            let accepted_at = self.ledger.is_accepted(slot).then_some(alert.starts_at.min(now));
            self.open_firing(now, id, &alert, accepted_at);
        }
    }

    /// Called after the journal's replay, which has counted the firings of the previous process
    /// again.
    pub(in crate::engine::backup) fn reset_outcome_counts(&mut self) {
        self.backup.outcomes.iter_mut().for_each(|open| open.counts.clear());
    }

    /// Makes the next `review_outcomes` visit every firing.
    pub(in crate::engine::backup) fn review_all_outcomes(&mut self) {
        self.backup.outcomes.iter_mut().for_each(|open| open.needs_full_review = true);
    }

    /// Reviews every firing if the silences have changed. A new silence or acknowledgement may
    /// withhold the backup's page, once it has been compared with the alerts.
    pub(in crate::engine::backup) fn review_outcomes_after_silences(&mut self) {
        let Some(open) = &mut self.backup.outcomes else { return };
        let version = self.delivery.silences.table().next();
        if std::mem::replace(&mut open.silences_version, version) != version {
            open.needs_full_review = true;
            self.review_outcomes(self.polled_at);
        }
    }

    /// Opens a firing. An alert that resumes with its old `startsAt`, as after a timeout, continues
    /// its last one.
    pub(in crate::engine::backup) fn open_firing(
        &mut self,
        now: Timestamp,
        id: AlertId,
        alert: &Alert,
        accepted_at: Option<Timestamp>,
    ) {
        let Some(open) = &mut self.backup.outcomes else { return };
        let key = FiringKey::new(id, alert.starts_at.max(Timestamp::ZERO));
        let resumed = open.all.extract_if(key.onward(), |_, _| true).last();
        let (span, mut facts) = match resumed {
            Some((old_key, old)) => {
                self.backup.missed.candidates.remove(&old_key);
                self.backup.missed.untold.ended.remove(&old_key);
                open.muted_at.remove(&old_key);
                open.summaries.remove(&old_key);
                (Span { ended_at: None, ..old.span }, FiringFacts::clone(&old.facts))
            }
            None => {
                let span = Span { began_at: alert.starts_at.min(now), accepted_at, ended_at: None };
                // Until forwarding has worked once, the engine has placeholders for the entries'
                // relabeling. The next read then routes the alert.
                let copied_rules =
                    self.backup.copied_rules.as_ref().filter(|_| !self.is_unproven());
                let routed = copied_rules.map(|it| it.paging.facts(&alert.labels));
                (span, routed.unwrap_or_default())
            }
        };

        facts.phase = FiringPhase::Firing;
        facts.backup = self.backup_while_firing(now, id, &facts);

        let Some(open) = &mut self.backup.outcomes else { return };
        let facts = open.share(facts);
        open.all.insert(key, OpenFiring { span, facts: Arc::clone(&facts) });
        let excess = open.of(id).nth_back(MAX_OPEN_PER_ALERT).map(|(key, _)| *key);
        self.report_facts(now, key, facts);
        if let Some(oldest) = excess {
            self.close_firing(now, oldest);
        }
    }

    /// Records that the alert's latest firing ended `at` this time. Its last push was
    /// `pushed_at`. This must run before the groups
    /// and the backup's state learn of the end, because they then forget the firing.
    pub(in crate::engine::backup) fn end_firing(
        &mut self,
        now: Timestamp,
        id: AlertId,
        at: Timestamp,
        pushed_at: Timestamp,
    ) {
        let Some(open) = &mut self.backup.outcomes else { return };
        let Some(key) = open.of(id).next_back().map(|(key, _)| *key) else { return };
        let Some(firing) = open.all.get_mut(&key).filter(|it| it.span.ended_at.is_none()) else {
            return;
        };

        let fired = firing.span.began_at..at.min(now);
        firing.span.ended_at = Some(fired.end);
        let mut facts =
            FiringFacts { phase: FiringPhase::Ended, ..FiringFacts::clone(&firing.facts) };

        // This is the last chance to see what explains a missing page: a mute, or that only tocsin
        // is cut off from Alertmanager.
        if matches!(facts.backup, AtBackup::Absent | AtBackup::Idle | AtBackup::Expected(_)) {
            facts.backup = self.backup_while_firing(now, id, &facts);
        }
        facts.backup = self.backup_after_end(id, at, &facts.backup);

        self.note_candidate(key, &facts, fired, pushed_at);
        self.set_facts(now, key, facts);
    }

    /// Keeps the summary of a firing that `PagesMissed` may name, if its `resolve` has another.
    pub(in crate::engine::backup) fn keep_summary(
        &mut self,
        id: AlertId,
        firing: &Alert,
        resolve: &Alert,
    ) {
        let Some(open) = &mut self.backup.outcomes else { return };
        let key = open.of(id).next_back().map(|(key, _)| *key);
        if let Some(key) = key.filter(|key| self.backup.missed.candidates.contains(key))
            && firing.summary() != resolve.summary()
        {
            open.summaries.insert(key, truncate_for_display(firing.summary()).into());
        }
    }

    /// Notes the first acceptance of each firing that an Alertmanager has just accepted.
    pub(in crate::engine::backup) fn note_accepted(
        &mut self,
        now: Timestamp,
        recorded: &[RecordedOutcome],
    ) {
        let Some(open) = &mut self.backup.outcomes else { return };
        for one in recorded {
            if (one.change, one.outcome) == (Change::Firing, ChangeOutcome::Delivered)
                && let Some(firing) = open.latest_mut(one.id)
            {
                firing.span.accepted_at.get_or_insert(now);
            }
        }
    }

    /// Notes the ended firings that an Alertmanager was not sent late, because they were muted.
    pub(in crate::engine::backup) fn note_muted(
        &mut self,
        to: &Destination,
        muted: impl IntoIterator<Item = (AlertId, UpstreamMute)>,
    ) {
        let Some(open) = &mut self.backup.outcomes else { return };
        for (id, by) in muted {
            let latest = open.of(id).next_back().map(|(key, _)| *key);
            if let Some(key) = latest {
                open.muted_at.entry(key).or_default().insert(to.set, by);
            }
        }
    }

    /// Applies the result of a round of reads.
    pub(in crate::engine::backup) fn track_facts(&mut self, now: Timestamp, changes: &FactChanges) {
        for (read, keys) in &changes.changed {
            for &key in keys {
                // A replay may lack the review that had found the timeout before this read.
                if read.phase != FiringPhase::Firing {
                    self.end_if_timed_out(now, key.alert());
                }
                let Some(old) = self.open(key) else { continue };
                let facts = self.merge_read(now, key.alert(), &old, read);
                self.set_facts(now, key, facts);
            }
        }

        for &key in &changes.closed {
            let Some(open) = self.open(key).filter(|it| it.facts.phase == FiringPhase::Read) else {
                continue;
            };
            if self.has_backup() && self.may_be_late(now, key.alert()) {
                let fired = open.span.began_at..open.span.ended_at.unwrap_or(now);
                self.queue_if_missed(now, key, &open.facts.without_late_delivery(), fired);
            } else {
                self.close_firing(now, key);
            }
        }
    }

    fn may_be_late(&self, now: Timestamp, id: AlertId) -> bool {
        let stored = self.alerts.slot_of_id(id).zip(self.alerts.get_by_id(id));
        stored.is_some_and(|(slot, stored)| self.ledger.may_deliver_late(now, slot, stored))
    }

    /// Combines what a round has `read` with what the engine knows better. The firing may have ended
    /// or resumed during the round, and its state at the backup may have changed.
    fn merge_read(
        &self,
        now: Timestamp,
        id: AlertId,
        old: &OpenFiring,
        read: &FiringFacts,
    ) -> FiringFacts {
        let mut facts = FiringFacts { backup: old.facts.backup.clone(), ..read.clone() };
        if old.span.ended_at.is_none() {
            facts.phase = FiringPhase::Firing;
            facts.backup = self.backup_while_firing(now, id, &facts);
        } else if read.phase == FiringPhase::Firing {
            facts.phase = FiringPhase::Ended;
        } else if old.facts.phase == FiringPhase::Ended && read.phase == FiringPhase::Read {
            self.apply_lockout(id, old.span, &mut facts);
        }
        facts
    }

    /// Brings the backup's facts up to date, and ends the firings that have timed out.
    pub(in crate::engine::backup) fn review_outcomes(&mut self, now: Timestamp) {
        let touched = std::mem::take(&mut self.delivery.outbox.touched);
        let Some(open) = &mut self.backup.outcomes else { return };
        let keys: Vec<FiringKey> = if std::mem::take(&mut open.needs_full_review) {
            open.forget_unused_facts();
            open.all.keys().copied().collect()
        } else {
            touched.into_iter().flat_map(|id| open.of(id)).map(|(key, _)| *key).collect()
        };

        for key in keys {
            let id = key.alert();
            let (Some(old), Some(stored)) = (self.open(key), self.alerts.get_by_id(id)) else {
                continue;
            };

            let backup = match old.span.ended_at {
                Some(at) => self.backup_after_end(id, at, &old.facts.backup),
                None if self.delivery.grace.is_firing(stored, now) => {
                    self.backup_while_firing(now, id, &old.facts)
                }
                None => {
                    self.end_if_timed_out(now, id);
                    continue;
                }
            };

            if backup != old.facts.backup {
                self.set_facts(now, key, FiringFacts { backup, ..FiringFacts::clone(&old.facts) });
            }
        }
    }

    fn end_if_timed_out(&mut self, now: Timestamp, id: AlertId) {
        let grace = self.delivery.grace;
        if let Some(stored) = self.alerts.get_by_id(id).filter(|it| !grace.is_firing(*it, now)) {
            self.end_firing(now, id, grace.end_of(stored), stored.alert.updated_at);
        }
    }

    /// Closes all firings of an alert that is about to leave the store.
    pub(in crate::engine::backup) fn close_firings(&mut self, now: Timestamp, id: AlertId) {
        let open = self.backup.outcomes.iter().flat_map(|open| open.of(id));
        for key in Vec::from_iter(open.map(|(key, _)| *key)) {
            self.close_firing(now, key);
        }
    }

    /// Makes the firing's outcome final: counts it, and logs and queues a lost page.
    fn close_firing(&mut self, now: Timestamp, key: FiringKey) {
        let Some(OpenFiring { span, facts }) = self.open(key) else { return };
        let mut facts = facts.without_late_delivery();
        if facts.phase != FiringPhase::Read {
            facts.phase = FiringPhase::Read;
            let lasted = span.ended_at.unwrap_or(now).since(span.began_at);
            for page in &mut facts.pagers {
                *page = closed_unread(page, lasted);
            }
        }
        if matches!(facts.backup, AtBackup::Due(_) | AtBackup::Expected(_)) {
            facts.backup = AtBackup::Idle;
        }

        let outcome = facts.judge().outcome();
        let stored = self.alerts.get_by_id(key.alert());
        let is_counted = stored.is_none_or(|it| it.origin != Origin::Backup);
        if let Some(stored) = stored
            && facts.loss().is_some()
        {
            let name = stored.alert.name().into();
            self.delivery.outbox.push(Action::LogMissed(name, Arc::new(facts.clone())));
        }
        self.queue_if_missed(now, key, &facts, span.began_at..span.ended_at.unwrap_or(now));

        self.set_facts(now, key, facts);
        if let Some(open) = &mut self.backup.outcomes {
            open.all.remove(&key);
            open.muted_at.remove(&key);
            open.summaries.remove(&key);
            *open.counts.entry(outcome).or_default() += u64::from(is_counted);
        }
    }

    fn open(&self, key: FiringKey) -> Option<OpenFiring> {
        self.backup.outcomes.as_ref()?.all.get(&key).cloned()
    }

    /// Stores the facts. The history gets only the changes that a view would show.
    fn set_facts(&mut self, now: Timestamp, key: FiringKey, facts: FiringFacts) {
        let Some(open) = &mut self.backup.outcomes else { return };
        let new = open.share(facts);
        let Some(firing) = open.all.get_mut(&key) else { return };
        let old = std::mem::replace(&mut firing.facts, Arc::clone(&new));
        if old != new && open.reads_differently(&old, &new) {
            self.report_facts(now, key, new);
        }
    }

    fn report_facts(&mut self, now: Timestamp, key: FiringKey, facts: Arc<FiringFacts>) {
        self.revision += 1;
        if let Some(stored) = self.alerts.get_by_id(key.alert()) {
            let alert = hash_labels(&stored.alert.labels);
            self.delivery.outbox.reports.record_facts(RecordedFacts {
                at: now,
                alert,
                starts_at: key.pushed_start(),
                facts,
            });
        }
    }
}

/// For a firing that is closed before the Alertmanagers have been read since its end.
fn closed_unread(old: &PagerFacts, lasted: Duration) -> PagerFacts {
    let stage = match &old.stage {
        PageStage::GroupWait if lasted >= old.group_wait => PageStage::GroupInterval,
        stage => stage.clone(),
    };
    PagerFacts { stage, evidence: old.evidence.after_gap(LostEvidence::NotWatched), ..old.clone() }
}
