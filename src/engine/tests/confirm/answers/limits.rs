//! Recognizes the violations that the manual states as limits, so that each can have a ceiling.

use super::checker::AnswerChecker;
use super::firing::{
    Firing, GROUP_INTERVAL, hung_requests, is_pager, requests, second, undelivered_requests,
};
use super::verdict::Violation::{
    self, DoubtedWithoutFault, HiddenHang, HiddenRepair, InheritedDoubt, LostAndUntold,
    MispredictedFlush, UnloggedLatePage, UntoldPossibleLockout, Untrue,
};
use crate::engine::tests::world::{DEADLINE, MINUTE, World};
use crate::model::PageOutcome::{Missed, NoPageDue};
use crate::model::{LostEvidence, Obstacle, PageEvidence, PageReason, PageStage};

impl AnswerChecker {
    /// Returns the limit that explains a violation, or else the violation itself.
    pub(super) fn narrow(&self, world: &World, firing: &Firing, kind: Violation) -> Violation {
        match kind {
            Untrue(NoPageDue) | LostAndUntold if self.is_hang_hidden(world, firing) => HiddenHang,
            Untrue(NoPageDue) if self.is_flush_mispredicted(world, firing) => MispredictedFlush,
            Untrue(Missed) if self.is_late_page_unlogged(world, firing) => UnloggedLatePage,
            LostAndUntold if self.may_be_lockout(firing) => UntoldPossibleLockout,
            DoubtedWithoutFault if self.has_log => kind,
            DoubtedWithoutFault if self.inherits_doubt(firing) => InheritedDoubt,
            DoubtedWithoutFault if self.is_repair_hidden(world, firing) => HiddenRepair,
            _ => kind,
        }
    }

    /// A short firing's request hung, and its timeout was never counted or read.
    fn is_hang_hidden(&self, world: &World, firing: &Firing) -> bool {
        let hung_at = firing.sent_at(&requests(hung_requests(world), firing.name));
        firing.longest_due <= GROUP_INTERVAL
            && hung_at.is_some_and(|at| self.was_disturbed(at, at + GROUP_INTERVAL + MINUTE))
    }

    /// Earlier failures had moved the flushes of a short firing's group.
    fn is_flush_mispredicted(&self, world: &World, firing: &Firing) -> bool {
        self.has_log
            && matches!(self.facts(firing).judge().reason, PageReason::EndedBetweenFlushes)
            && (firing.was_rejected(world) || firing.has_timed_out(world))
            && has_pager_failed_before(world, firing.began_at)
    }

    /// It met an outage, and only the pager got it, after its end.
    fn is_late_page_unlogged(&self, world: &World, firing: &Firing) -> bool {
        let paged_at = firing.sent_at(&firing.at_pager(world));
        !self.has_log
            && paged_at.zip(firing.ended_at).is_some_and(|(paged, ended)| paged >= ended)
            && firing.sent_at(&firing.at_backup(world)).is_none()
            && self.facts(firing).pagers.iter().all(|it| it.obstacle == Some(Obstacle::Outage))
    }

    /// No Alertmanager accepted a short firing, and no poll showed that Prometheus had failed too.
    fn may_be_lockout(&self, firing: &Firing) -> bool {
        firing.outage_at.is_some()
            && firing.longest_due <= GROUP_INTERVAL
            && self.facts(firing).pagers.iter().any(|page| {
                page.stage == PageStage::NotAccepted
                    && page.evidence == PageEvidence::Lost(LostEvidence::NotWatched)
                    && !page.has_log
            })
    }

    /// It began just after a firing of which the counters had left a doubt, and has the same evidence.
    fn inherits_doubt(&self, firing: &Firing) -> bool {
        let mut firings = self.firings.iter().filter(|it| it.name == firing.name);
        let Some(previous) = firings.find(|it| it.next_at == Some(firing.began_at)) else {
            return false;
        };

        let is_in_doubt = |firing| {
            let mut pagers = self.facts(firing).pagers.iter();
            pagers.any(|it| matches!(it.evidence, PageEvidence::Lost(_) | PageEvidence::Mixed))
        };
        previous.ended_at.is_some_and(|at| firing.began_at <= at + DEADLINE)
            && is_in_doubt(previous)
            && is_in_doubt(firing)
    }

    /// The pager had failed, and its last delivery was never read.
    fn is_repair_hidden(&self, world: &World, firing: &Firing) -> bool {
        firing.last_delivery_before(world).is_some_and(|at| {
            has_pager_failed_before(world, at) && self.was_disturbed(at, at + MINUTE)
        })
    }

    fn was_disturbed(&self, from: u64, until: u64) -> bool {
        self.disturbances.range(from..=until).next().is_some()
    }
}

fn has_pager_failed_before(world: &World, time: u64) -> bool {
    let mut failures = undelivered_requests(world);
    failures.any(|it| is_pager(&it.notification.integration.receiver) && second(it.at) < time)
}
