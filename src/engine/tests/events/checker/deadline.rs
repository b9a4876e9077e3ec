//! How long the faults of a run may delay a page.

use super::story::Story;
use super::{GROUP_INTERVAL, GROUP_WAIT, PEER_WAIT, RECONNECT, RESEND_TIME};
use crate::engine::tests::events::script::breaks_contact;
use crate::engine::tests::sim::Answer;
use crate::engine::tests::world::{
    Condition, DEADLINE, Disturbance, Episode, FALLBACK_AFTER, MINUTE, Part,
};

impl Story<'_> {
    /// When a firing can first page.
    pub(super) fn unmuted_at(&self, firing: usize) -> u64 {
        self.sender.firings[firing].pushes[0].max(self.sender.mute.map_or(0, |(_, until)| until))
    }

    /// When another sender first pushes to the alert's group.
    fn shared_since(&self) -> Option<u64> {
        let mut others = self.script.senders.iter().filter(|it| it.name != self.sender.name);
        let other = others.find(|it| it.group == self.sender.group)?;
        Some(other.firings.first().map_or(0, |it| it.pushes[0]))
    }

    /// A fault that touches a firing moves its deadline to the first flush after the repair.
    pub(super) fn delayed_until(&self, firing: usize, due_at: u64) -> Option<u64> {
        let pushed_at = self.sender.firings[firing].pushes[0];
        let unmuted_at = self.unmuted_at(firing);
        let may_join_group = unmuted_at > pushed_at
            || self.shared_since().is_some()
            || (firing > 0 && !self.pager.has_closed_by(pushed_at));
        let resend = if self.sender.is_direct { RESEND_TIME } else { RECONNECT };
        let mut wait = PEER_WAIT + if may_join_group { GROUP_INTERVAL } else { GROUP_WAIT };
        // From then on, a working Alertmanager has the firing, and does not mute it.
        let mut ready_at = None;

        // An earlier fault that still lasts can delay the recovery from a later one.
        let faults = &self.script.faults;
        for Episode { disturbance, replica, period } in faults.iter().flat_map(|_| faults) {
            let is_link =
                disturbance.part() == Part::Link || *disturbance == Disturbance::FailsToStart;
            let is_over = period.end + resend < pushed_at;
            let is_unsent = ready_at.is_some_and(|at| period.start <= at);
            let touches = match disturbance {
                _ if period.start > ready_at.map_or(due_at, |at| at + wait) => false,
                // Its last request still hangs.
                Disturbance::Pager(Answer::Never) if may_join_group => {
                    period.end + GROUP_INTERVAL >= pushed_at
                }
                Disturbance::Pager(_) => period.end >= pushed_at,
                Disturbance::UnreadableLog | Disturbance::UnreadableCounters => false,
                Disturbance::Tocsin(_) | Disturbance::ChangedEntry | Disturbance::ClockSetBack => {
                    is_unsent
                }
                _ if replica.is_some() => ready_at.is_some(),
                _ if is_link && !is_over => {
                    is_unsent || period.start <= pushed_at || unmuted_at > pushed_at
                }
                // An earlier fault may have shifted the group's flushes.
                _ if is_link => {
                    may_join_group
                        && (self.sender.is_direct
                            || self.shared_since().is_none_or(|at| at >= period.start))
                }
                _ => !is_over || may_join_group,
            };
            if touches {
                ready_at = ready_at.max(Some(unmuted_at.max(period.end + resend)));
                if disturbance.part() == Part::Pager {
                    wait = PEER_WAIT + GROUP_INTERVAL;
                }
            }
        }
        Some((ready_at? + wait).min(self.backup_deadline(firing).unwrap_or(u64::MAX)))
    }

    /// The backup does not wait for the repair of a long fault. A mute or a second fault can delay it.
    fn backup_deadline(&self, firing: usize) -> Option<u64> {
        let pushed_at = self.sender.firings[firing].pushes[0];
        if !self.script.has_backup || self.sender.is_direct || self.unmuted_at(firing) > pushed_at {
            return None;
        }

        let fault @ Episode { disturbance, period, .. } =
            self.faults(pushed_at, u64::MAX).next()?;
        let deadline = if disturbance.part() == Part::Pager {
            pushed_at + DEADLINE + 2 * MINUTE
        } else if *disturbance == Disturbance::Link(Condition::Delayed) {
            // One request in four beats the timeout, so the Alertmanager may never count as down.
            return None;
        } else if breaks_contact(fault) && disturbance.downtime().is_none() {
            pushed_at.max(period.start + FALLBACK_AFTER) + MINUTE + 15
        } else {
            return None;
        };
        (period.end > deadline && self.faults(pushed_at, deadline).count() == 1).then_some(deadline)
    }
}
