//! tocsin closes no incident that would have stayed open without it, and the last state is true.

use super::story::{Notice, Story};
use super::{GROUP_INTERVAL, PEER_WAIT, RECONNECT, RECOVERY, RESEND_TIME, Verdict, Violation};
use crate::engine::tests::events::script::breaks_contact;
use crate::engine::tests::events::sender::{DAY, RESOLVE_TIMEOUT};
use crate::engine::tests::world::{Condition, Disturbance, Episode, MINUTE};

/// How long tocsin repeats a resolve.
const RESOLVE_WINDOW: u64 = 15 * MINUTE;
const LOSES_RESPONSES: Disturbance = Disturbance::Link(Condition::LosesResponses);
const OUTDATED_RESOLVE: Verdict =
    Verdict::Exempt("ended by an old resolve, which only the other tocsin had");

impl Story<'_> {
    /// The notices that closed the pager's incident although the alert had fired ever since its page.
    pub(super) fn false_resolves(&self) -> impl Iterator<Item = Notice> {
        self.pager.closings().filter(|closing| {
            let page = self.pager.pages().filter(|it| it.at <= closing.at).last().unwrap();
            let since = page.flushed_at.min(closing.flushed_at);
            (since..=closing.flushed_at).all(|time| self.sender.fires_at(time))
        })
    }

    pub(super) fn judge_false_resolves(&self) -> Vec<Verdict> {
        let judge = |closing: Notice| {
            let mut faults = self.faults(closing.flushed_at.saturating_sub(RECOVERY), closing.at);
            let closes_anyway = faults.any(|Episode { period, .. }| {
                let mut others = self.without_tocsin.closings();
                others.any(|it| (period.start..=period.end + RECOVERY).contains(&it.flushed_at))
            });
            if closes_anyway {
                Verdict::Exempt("false resolve, which the same fault causes without tocsin")
            } else if self.timed_out_behind_retries(closing) {
                Verdict::Exempt("false resolve, since every response was lost until it timed out")
            } else if self.may_get_outdated_resolve(closing.flushed_at) {
                OUTDATED_RESOLVE
            } else {
                Verdict::Violated(Violation::FalseResolve)
            }
        };
        self.false_resolves().map(judge).collect()
    }

    /// tocsin retries the late events until it gets a response, and the other alerts wait.
    fn timed_out_behind_retries(&self, closing: Notice) -> bool {
        let (sender, at) = (self.sender, closing.flushed_at);
        let validity = sender.validity.unwrap_or(RESOLVE_TIMEOUT);
        let mut faults = self.faults(at.saturating_sub(RECONNECT), at.saturating_sub(validity));
        !sender.is_direct && faults.any(|it| it.disturbance == LOSES_RESPONSES)
    }

    /// Without responses, a tocsin that has only the last resolve cannot see that the alert fires again.
    fn may_get_outdated_resolve(&self, at: u64) -> bool {
        let sender = self.sender;
        let mut resolves =
            sender.firings[..sender.firing_at(at)].iter().filter_map(|it| it.resolve);
        let Some(resolved_at) = resolves.next_back() else { return false };
        let mut delays = self.interruptions(resolved_at, RESEND_TIME).into_iter();
        sender.alternates
            && delays.any(|Episode { disturbance, period, .. }| {
                *disturbance == LOSES_RESPONSES
                    && (period.start..=period.end + RECOVERY).contains(&at)
            })
    }

    pub(super) fn judge_last_state(&self) -> Option<Verdict> {
        let (sender, observed) = (self.sender, self.observed);
        let last = sender.firings.last()?;
        if sender.validity.is_none() && observed.firing_in_tocsin.contains(&self.name) {
            return Some(Verdict::Violated(Violation::StillWaitsForBackup));
        }

        let Some(resolved_at) = last.resolve else {
            let is_lost = !observed.firing_in_replicas.iter().all(|it| it.contains(&self.name));
            if self.judge_false_resolves().contains(&OUTDATED_RESOLVE) {
                return None;
            }
            return (sender.validity == Some(DAY) && is_lost)
                .then_some(Verdict::Violated(Violation::MissingAtReplica));
        };
        if !self.pager.is_open_at(u64::MAX) {
            return Some(Verdict::Held("resolved"));
        }
        Some(self.judge_lost_resolve(resolved_at))
    }

    fn judge_lost_resolve(&self, resolved_at: u64) -> Verdict {
        let faults = self.interruptions(resolved_at, GROUP_INTERVAL + PEER_WAIT);
        for Episode { disturbance, period, .. } in faults.iter().copied() {
            if disturbance.restarts_alertmanager()
                && period.start > resolved_at
                && period.end + RECONNECT >= resolved_at + RESOLVE_WINDOW
            {
                return Verdict::Exempt("left open by a restart over 15m after its resolve");
            }
            if *disturbance == LOSES_RESPONSES && period.contains(&resolved_at) {
                return Verdict::Exempt("left open, since a late copy looked like a newer firing");
            }
        }

        let pushed_at = self.sender.firings[self.sender.firing_at(resolved_at)].pushes[0];
        if let [first, later @ ..] = &faults[..]
            && breaks_contact(first)
            && first.period.start <= pushed_at
            && later.iter().any(|it| it.disturbance.restarts_alertmanager())
            && self.pager.pages().all(|it| it.at < pushed_at)
        {
            return Verdict::Exempt("left open, since an unaccepted firing's resolve is sent once");
        }

        let is_reopened = self.pager.openings().any(|it| it.flushed_at > resolved_at);
        let is_resent =
            is_reopened || faults.iter().any(|it| it.disturbance.restarts_alertmanager());
        if self.sender.alternates && is_resent {
            return Verdict::Exempt("left open, since only the other tocsin had the resolve");
        }
        Verdict::Violated(Violation::LostResolve)
    }
}
