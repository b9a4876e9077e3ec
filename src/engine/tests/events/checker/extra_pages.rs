//! An alert pages only while it fires, and the backup only because of a fault.

use std::collections::BTreeSet;

use super::story::{Notice, Story};
use super::{RECONNECT, RECOVERY, Verdict, Violation};
use crate::engine::tests::events::script::breaks_contact;
use crate::engine::tests::events::sender::{Mute, RESOLVE_TIMEOUT};
use crate::engine::tests::world::{Condition, DEADLINE, Disturbance, Episode, MINUTE, Part};

/// How long tocsin may take to read the evidence of a page.
const READ_TIME: u64 = MINUTE + 15;

fn hides_evidence(fault: &Episode) -> bool {
    fault.disturbance.only_hides_evidence()
        || fault.disturbance.condition().is_some_and(Condition::fails_reads)
}

impl Story<'_> {
    pub(super) fn judge_extra_pages(&self) -> Vec<Verdict> {
        let (mut verdicts, mut used_faults) = (Vec::new(), BTreeSet::new());
        for opening in self.pager.openings() {
            // A flush precedes the pushes of its second, unless one of them causes it.
            let at = opening.flushed_at;
            if self.sender.last_push(at) != Some(at) && !self.sender.fires_at(at - 1) {
                verdicts.push(self.judge_late_page(opening, &mut used_faults));
            }
        }
        verdicts
    }

    /// Each fault excuses one page after the alert's end. `used_faults` has their start times.
    fn judge_late_page(&self, opening: Notice, used_faults: &mut BTreeSet<u64>) -> Verdict {
        let (sender, at) = (self.sender, opening.flushed_at);
        let firing = &sender.firings[sender.firing_at(at)];
        if self.is_delivered_late(opening, used_faults) {
            let is_repeat =
                self.pager.pages().any(|it| (firing.pushes[0]..opening.at).contains(&it.at));
            return if is_repeat {
                Verdict::Exempt("paged again, since a fault hid whether it had been flushed")
            } else {
                Verdict::Held("paged late")
            };
        }

        if let Some(resolved_at) = firing.resolve.filter(|it| *it <= at) {
            let mut delays = self.interruptions(resolved_at, 0).into_iter();
            if delays.any(|Episode { disturbance, period, .. }| {
                (disturbance.part() == Part::Link || matches!(disturbance, Disturbance::Freeze(_)))
                    && at <= period.end + RECONNECT
                    && used_faults.insert(period.start)
            }) {
                return Verdict::Exempt("paged while its resolve could not arrive");
            }
            let mut faults = self.faults(at.saturating_sub(RECOVERY), at);
            if sender.alternates
                && faults.any(|it| it.period.end <= at && used_faults.insert(it.period.start))
            {
                return Verdict::Exempt("paged again, since only the other tocsin had the resolve");
            }
            return Verdict::Violated(Violation::PagedAfterResolve);
        }

        let pushed_at = sender.last_push(at).unwrap_or(0);
        let mut faults = self.interruptions(pushed_at, RESOLVE_TIMEOUT + RECONNECT).into_iter();
        let was_resent = sender.validity.is_none()
            && faults.any(|it| {
                breaks_contact(it)
                    && (it.period.end..=it.period.end + RECOVERY).contains(&at)
                    && used_faults.insert(it.period.start)
            });
        if !was_resent {
            Verdict::Violated(Violation::PagedAfterTimeout)
        } else if self.was_always_muted(opening) {
            self.judge_muted_page()
        } else if self.pager.pages().any(|it| (firing.pushes[0]..opening.at).contains(&it.at)) {
            Verdict::Exempt("paged again, since tocsin lost contact before its timeout")
        } else {
            Verdict::Held("paged after its timeout, as a kept event")
        }
    }

    /// Returns true if a forwarder's fault has touched a firing that its sender has ended since.
    fn is_delivered_late(&self, opening: Notice, used_faults: &mut BTreeSet<u64>) -> bool {
        let (sender, at) = (self.sender, opening.flushed_at);
        let (index, firings) = (sender.firing_at(at), &sender.firings);
        let Some(end) = sender.end(index).filter(|end| *end <= at) else { return false };

        let pushed_at = firings[index].pushes[0];
        let mut faults = self.interruptions(pushed_at, end - pushed_at + RECOVERY).into_iter();
        !self.script.has_backup
            && faults.any(|it| {
                it.disturbance.part() != Part::Pager
                    && (it.period.start..=it.period.end + RECOVERY).contains(&at)
                    && used_faults.insert(it.period.start)
            })
    }

    fn was_always_muted(&self, opening: Notice) -> bool {
        let firing = &self.sender.firings[self.sender.firing_at(opening.flushed_at)];
        self.sender.mute.is_some_and(|(_, until)| until > self.sender.expiry(firing))
    }

    fn judge_muted_page(&self) -> Verdict {
        if !self.script.has_backup {
            return Verdict::Exempt("paged after its mute, which a forwarder does not know");
        }
        let is_inhibited = matches!(self.sender.mute, Some((Mute::Inhibition, _)));
        if is_inhibited && self.faults(0, MINUTE).any(breaks_contact) {
            return Verdict::Exempt("paged, since tocsin had never read the inhibition rules");
        }
        Verdict::Violated(Violation::PagedAlthoughMuted)
    }

    /// Without the log, only a later success shows that the pager works again.
    fn may_still_be_failing(&self, at: u64) -> bool {
        let successes = self.observed.pager.iter().map(|it| it.at).filter(|it| it + READ_TIME < at);
        let mut faults = self.faults(successes.max().unwrap_or(0), at);
        !self.script.has_log && faults.any(|it| it.disturbance.part() == Part::Pager)
    }

    pub(super) fn judge_backup_pages(&self) -> Vec<Verdict> {
        self.backup.openings().map(|opening| self.judge_backup_page(opening)).collect()
    }

    fn judge_backup_page(&self, opening: Notice) -> Verdict {
        if self.was_always_muted(opening) {
            return self.judge_muted_page();
        }

        let (sender, at) = (self.sender, opening.flushed_at);
        let firing = &sender.firings[sender.firing_at(at)];
        let is_resolved = firing.resolve.is_some_and(|it| it < at);
        if is_resolved && !sender.alternates {
            return Verdict::Violated(Violation::BackupPagedAfterResolve);
        }

        let pushed_at = firing.pushes[0];
        let page = self.pager.pages().find(|it| (pushed_at..at).contains(&it.at));
        let Some(page) = page else {
            let since = at.saturating_sub(DEADLINE + READ_TIME);
            let is_delayed =
                since <= pushed_at && self.delayed_until(sender.firing_at(at), at).is_some();
            if is_delayed || self.faults(pushed_at.max(since), at).next().is_some() {
                return Verdict::Held("the backup stood in after a fault");
            }
            if self.may_still_be_failing(at) {
                return Verdict::Exempt(
                    "backup page, since the counters showed no success after a failure",
                );
            }
            if is_resolved {
                return Verdict::Exempt("backup page, since only the other tocsin had the resolve");
            }
            return Verdict::Violated(Violation::NeedlessBackupPage);
        };

        let confirmed_at = if self.script.has_log { page.at + READ_TIME } else { at };
        let unconfirmed_until = confirmed_at.max(sender.last_push(at).unwrap_or(0));
        let mut faults = self.faults(at.saturating_sub(READ_TIME), unconfirmed_until.min(at));
        if faults.any(|it| breaks_contact(it) || hides_evidence(it) || !self.script.has_log) {
            return Verdict::Exempt(
                "backup page too, since a fault hid the page or stopped a repeat",
            );
        }
        Verdict::Violated(Violation::NeedlessBackupPage)
    }
}
