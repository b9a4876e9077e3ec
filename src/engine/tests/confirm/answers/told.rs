//! Judges `PagesMissed` against a reference Alertmanager that has no faults.
//!
//! A page is *lost* if only the reference sent it. Any other name in a `PagesMissed` is *needless*.

use std::collections::{BTreeMap, BTreeSet};

use super::checker::{AnswerChecker, Totals};
use super::firing::{Firing, GROUP_INTERVAL, GROUP_WAIT, LAG, mentions, second};
use super::verdict::{Objection, Verdict, Violation};
use crate::engine::tests::sim::{START, Sent, secs};
use crate::engine::tests::world::{Alertmanager, DEADLINE, MINUTE, STEP, World, labels_of};
use crate::model::{Alert, PageOutcome, PageStage, Timestamp};

/// From the end of a firing until its outcome is final.
const RETRY_TIME: u64 = GROUP_WAIT + GROUP_INTERVAL;

pub(super) struct ToldChecker<'a> {
    pub(super) answers: &'a AnswerChecker,
    pub(super) world: &'a World,
    pub(super) reference: &'a Alertmanager,
}

impl ToldChecker<'_> {
    /// Every firing must have ended, and the backup must have had time to get the last batch.
    pub(super) fn check(&self, totals: &mut Totals) -> Vec<Objection> {
        let named = match self.named_firings() {
            Ok(named) => named,
            Err(objection) => return vec![objection],
        };

        let mut objections = Vec::new();
        for (index, firing) in self.answers.firings.iter().enumerate() {
            let is_named = named.contains(&index);
            match if is_named { self.judge_named(firing) } else { self.judge_unnamed(firing) } {
                Verdict::Held(what) | Verdict::Exempt(what) => totals.count(what),
                Verdict::Violated(kind) => {
                    let kind = self.answers.narrow(self.world, firing, kind);
                    objections.push(kind.with(self.describe(index)));
                }
            }
        }
        objections
    }

    /// Includes the alert's other firings, because a batch may have been matched to the wrong one.
    fn describe(&self, index: usize) -> String {
        let mut lines = vec![self.answers.describe(self.world, index, "found")];
        let firings = &self.answers.firings;
        for it in firings.iter().filter(|it| it.name == firings[index].name) {
            let reason = self.answers.facts(it).judge().reason;
            lines.push(format!("fired from {} to {:?}: {reason:?}", it.began_at, it.ended_at));
        }
        for batch in batches(self.world) {
            lines.push(format!("told at {}: {:?}", second(batch.starts_at), batch.annotations));
        }
        lines.join("\n")
    }

    fn judge_named(&self, firing: &Firing) -> Verdict {
        if self.is_lost(firing) {
            Verdict::Held("lost and told")
        } else if let Some(why) = self.why_needless(firing) {
            Verdict::Exempt(why)
        } else if firing.longest_due == 0 && firing.outage_at.is_some() {
            Verdict::Violated(Violation::NamedWhileMutedInOutage)
        } else {
            Verdict::Violated(Violation::NamedWithoutFault)
        }
    }

    fn judge_unnamed(&self, firing: &Firing) -> Verdict {
        if !self.is_lost(firing) {
            Verdict::Held("neither lost nor named")
        } else if let Some(why) = self.why_untold(firing) {
            Verdict::Exempt(why)
        } else if self.ended_between_flushes(firing) {
            Verdict::Violated(Violation::UntoldBetweenFlushes)
        } else {
            Verdict::Violated(Violation::LostAndUntold)
        }
    }

    /// An outage moves the group's flushes, so only the reference's flush met this short firing.
    /// If tocsin has recorded an obstacle, it knew better, and has another reason for not telling.
    fn ended_between_flushes(&self, firing: &Firing) -> bool {
        let facts = self.answers.facts(firing);
        firing.outage_at.is_some()
            && firing.longest_due <= GROUP_INTERVAL
            && !firing.was_rejected(self.world)
            && facts.judge().outcome() != PageOutcome::Missed
            && facts.pagers.iter().all(|page| page.obstacle.is_none())
    }

    fn is_lost(&self, firing: &Firing) -> bool {
        self.reference_page(firing).is_some() && !self.was_delivered(firing)
    }

    fn reference_page(&self, firing: &Firing) -> Option<u64> {
        firing.sent_at(&mentions(self.reference.sim.sent.iter(), firing.name))
    }

    fn was_delivered(&self, firing: &Firing) -> bool {
        firing.was_known(&firing.at_pager(self.world))
            || firing.was_known(&firing.at_backup(self.world))
    }

    fn why_untold(&self, firing: &Firing) -> Option<&'static str> {
        let (world, ended_at) = (self.world, firing.ended_at?);
        let is_paged_since = |&(at, fires): &(u64, bool)| {
            fires && (ended_at..ended_at + RETRY_TIME + LAG).contains(&at)
        };
        let has_failed = firing.was_rejected(world) || firing.has_timed_out(world);
        let facts = self.answers.facts(firing);
        let is_missed = facts.judge().outcome() == PageOutcome::Missed;
        let seems_muted = facts.pagers.iter().any(|page| matches!(page.stage, PageStage::Muted(_)));
        let was_muted_within = |time| firing.excused_at.is_some_and(|at| at + time >= ended_at);

        if was_muted_within(STEP) || self.was_silenced(firing, ended_at) {
            Some("untold: muted when it ended")
        } else if seems_muted && was_muted_within(DEADLINE + MINUTE) {
            // tocsin can notice the end of a mute a deadline late.
            Some("untold: the end of its mute went unseen")
        } else if firing.at_backup(world).iter().any(is_paged_since) {
            Some("untold: it has paged the backup since")
        } else if is_missed {
            None
        } else if !has_failed && firing.outage_at.is_none() {
            Some("untold: it met no flush, and no outage")
        } else if !self.answers.has_log {
            Some("untold: there is no log")
        } else if firing.was_locked_out {
            Some("untold: a lockout hid the fault")
        } else {
            None
        }
    }

    /// `excused_at` misses a silence that begins in the step in which the firing ends.
    fn was_silenced(&self, firing: &Firing, at: u64) -> bool {
        let delivery = self.reference.sim.engine.delivery();
        !delivery.status(&labels_of(firing.name), START + secs(at)).silenced_by.is_empty()
    }

    fn why_needless(&self, firing: &Firing) -> Option<&'static str> {
        let world = self.world;
        if !firing.has_met_fault(world) {
            // Even the reference stays silent if the alert's last resolve was muted.
            let is_unsent = firing.sent_at(&firing.at_pager(world)).is_none();
            let is_overdue = firing.is_in_old_log && is_unsent && firing.longest_due >= DEADLINE;
            is_overdue.then_some("needless: overdue behind an old log entry")
        } else if self.was_delivered(firing) {
            let is_hidden = firing.disturbed_at.is_some()
                || firing.sent_at(&firing.at_pager(world)).is_none()
                || firing.has_hidden_page(world, self.answers.has_log);
            is_hidden.then_some("needless: a page or an open incident went unseen")
        } else if firing.longest_due == 0 {
            (!firing.was_read).then_some("needless: muted between two reads")
        } else if firing.outage_at.is_some() {
            Some("needless: the reference skipped it, in an outage")
        } else {
            Some("needless: the reference skipped it, beside another fault")
        }
    }

    /// A batch only counts the firings of each name, so the likeliest ones stand for them.
    fn named_firings(&self) -> Result<BTreeSet<usize>, Objection> {
        let (mut named, mut previous_at) = (BTreeSet::new(), 0);
        for alert in batches(self.world) {
            let raised_at = second(alert.starts_at);
            let is_in_batch =
                |at: u64| at + RETRY_TIME <= raised_at && at + RETRY_TIME + 2 * LAG >= previous_at;

            for name in names(alert) {
                let candidates = self.answers.firings.iter().enumerate().filter(|(index, it)| {
                    it.name == name
                        && it.ended_at.is_some_and(is_in_batch)
                        && !named.contains(index)
                });
                let likeliest = candidates.min_by_key(|(_, it)| {
                    let outcome = self.answers.facts(it).judge().outcome();
                    let is_settled = !matches!(outcome, PageOutcome::Missed | PageOutcome::Unknown);
                    let is_required =
                        self.judge_unnamed(it) == Verdict::Violated(Violation::LostAndUntold);
                    (is_settled, !is_required, !self.is_lost(it), self.why_needless(it).is_none())
                });
                let (index, _) = likeliest.ok_or_else(|| {
                    Violation::NamedWithoutFiring.with(format!("{name} at {raised_at}s"))
                })?;
                named.insert(index);
            }
            previous_at = raised_at;
        }
        Ok(named)
    }
}

/// Each `PagesMissed` that the backup got as firing.
pub(super) fn batches(world: &World) -> impl Iterator<Item = &Alert> {
    let all = world.sidecar.pages_missed.iter().map(|it| &it.notification);
    all.filter(|it| !it.is_resolved(&it.alerts[0])).map(|it| &*it.alerts[0])
}

/// The name of each firing in a batch.
pub(super) fn names(batch: &Alert) -> Vec<&str> {
    let mut names = Vec::new();
    for line in batch.annotations.get("description").unwrap().lines() {
        let (name, rest) = line.split_once(" fired ").unwrap().0.split_once(' ').unwrap();
        let more = rest.split(' ').find_map(|word| word.parse::<usize>().ok());
        names.extend(vec![name; 1 + more.unwrap_or_default()]);
    }
    names
}

/// The name of each firing in all batches.
pub(in crate::engine::tests) fn told_names(world: &World) -> Vec<&str> {
    batches(world).flat_map(names).collect()
}

/// Each batch opens one incident, at least 15m after the previous one, and closes it.
pub(super) fn check_incidents(sent: &[Sent]) -> Result<(), Objection> {
    let (mut is_open, mut opened_at) = (BTreeMap::new(), Timestamp::ZERO);
    for Sent { at, notification, .. } in sent {
        let fires = !notification.is_resolved(&notification.alerts[0]);
        let is_known = is_open.insert(&notification.group_key, fires).is_some();
        if !fires {
            continue;
        }
        if is_known || *at < opened_at + secs(15 * MINUTE) {
            return Err(Violation::RepeatedPagesMissed.with(format!("at {}s", second(*at))));
        }
        opened_at = *at;
    }

    if let Some((key, _)) = is_open.into_iter().find(|(_, fires)| *fires) {
        return Err(Violation::UnresolvedPagesMissed.with(format!("{key:?}")));
    }
    Ok(())
}
