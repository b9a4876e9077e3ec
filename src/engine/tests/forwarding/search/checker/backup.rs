//! The backup is paged during a long fault, and only because of a fault.

use super::Harm;
use super::story::{Notice, Receiver, Story};
use crate::engine::tests::forwarding::search::script::{Kind, Role};
use crate::engine::tests::world::{
    Condition, DEADLINE, Disturbance, Episode, FALLBACK_AFTER, MINUTE, Part,
};

/// How long tocsin may take to read the evidence of a page.
const READ_TIME: u64 = MINUTE + 15;

/// Returns true if no Alertmanager accepts or keeps tocsin's alerts during this fault.
fn breaks_contact(fault: &Episode) -> bool {
    let what = fault.disturbance;
    let is_unreachable = what.condition().is_some_and(Condition::fails_pushes)
        || matches!(what, Disturbance::Freeze(_) | Disturbance::NotDiscovered);
    fault.replica.is_none() && (is_unreachable || what.stops_alertmanager())
}

impl Story<'_> {
    pub(super) fn backup_pages(&self) -> Vec<(Harm, u64)> {
        let needless = self.received.openings().filter(|it| !self.is_needed(*it));
        needless
            .map(|it| (Harm::NeedlessBackupPage, it.at))
            .chain(self.late_backup_page())
            .collect()
    }

    /// The backup does not wait for the repair of a long fault. A mute or a second fault can delay it.
    fn late_backup_page(&self) -> Option<(Harm, u64)> {
        let ([fault], Role::Plain) = (&self.script.episodes[..], self.source.role) else {
            return None;
        };
        let (Episode { disturbance, period, .. }, firing) = (fault, &self.firings[0]);
        let deadline = match disturbance {
            Disturbance::Pager(_) if fault.replica.is_none() => {
                firing.start + DEADLINE + 2 * MINUTE
            }
            // One request in four beats the timeout, so the Alertmanager may never count as down.
            Disturbance::Link(Condition::Delayed) => return None,
            _ if breaks_contact(fault) && disturbance.downtime().is_none() => {
                firing.start.max(period.start + FALLBACK_AFTER) + READ_TIME
            }
            _ => return None,
        };

        let pager = self.at(Receiver::Pager);
        let is_due = pager.due_pages().any(|(index, due)| index == 0 && due.at <= deadline)
            && self.source.kind != Kind::Bypass
            && deadline < period.end.min(firing.end);
        (is_due && [&pager, self].iter().all(|it| it.paged_at(0).is_none_or(|at| at > deadline)))
            .then_some((Harm::LateBackupPage, deadline))
    }

    fn is_needed(&self, opening: Notice) -> bool {
        let (at, firing) = (opening.flushed_at, self.firing_before(opening.flushed_at + 1));
        // A removed rule's alert fires until it times out, however short its firing was.
        let is_muted = self.source.role != Role::Plain
            && !matches!(self.source.role, Role::Silenced { until } if until < at)
            && self.cannot_page(firing)
            && self.reference.page_in(&(firing.start..at)).is_none();
        // An event without `endsAt` fires until someone has it.
        let has_ended = firing.end < at && matches!(self.source.kind, Kind::Job);
        if is_muted || has_ended {
            return false;
        }

        // Without the log, only a later success shows that the pager works again.
        let has_log = self.script.setup.is_clustered;
        if !has_log && self.faults(0, at).any(|it| it.disturbance.part() == Part::Pager) {
            return true;
        }

        let paged_at =
            self.at(Receiver::Pager).received.page_in(&(firing.start..at)).map(|it| it.at);
        let since = match paged_at {
            Some(_) if has_log => at.saturating_sub(self.recovery()),
            _ => firing.start.saturating_sub(self.recovery()),
        };
        self.faults(since, at).next().is_some()
    }
}
