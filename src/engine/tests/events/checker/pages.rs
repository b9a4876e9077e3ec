//! If an Alertmanager that never failed would have paged, the pager or the backup is paged in time.

use super::story::{Notices, Story};
use super::{GROUP_INTERVAL, PEER_WAIT, RECONNECT, Verdict, Violation};
use crate::engine::tests::world::Part;

/// A firing for which the reference has opened an incident.
pub(super) struct DuePage {
    firing: usize,
    pub(super) pushed_at: u64,
    due_at: u64,
    /// `None` if no fault has touched it, so that it must be on time.
    delayed_until: Option<u64>,
    /// When the alert fires again after its sender has ended it. Later pages are not this one.
    replaced_at: u64,
}

impl DuePage {
    fn is_in(&self, notices: &Notices) -> bool {
        let deadline = self.delayed_until.unwrap_or(self.due_at + PEER_WAIT + 1);
        notices.pages().any(|it| {
            (self.pushed_at..=deadline).contains(&it.at) && it.flushed_at <= self.replaced_at
        })
    }
}

impl Story<'_> {
    pub(super) fn due_pages(&self) -> Vec<DuePage> {
        let firings = &self.sender.firings;
        let mut all = Vec::new();
        for opening in self.reference.openings() {
            let firing = self.sender.firing_at(opening.at);
            let (pushed_at, due_at) = (firings[firing].pushes[0], opening.at);
            let end = self.sender.end(firing).unwrap_or(u64::MAX);
            let mut later = firings[firing + 1..].iter().map(|it| it.pushes[0]);
            let replaced_at = later.find(|at| *at >= end).unwrap_or(u64::MAX);
            let delayed_until = self.delayed_until(firing, due_at);
            all.push(DuePage { firing, pushed_at, due_at, delayed_until, replaced_at });
        }
        all
    }

    pub(super) fn is_delivered(&self, page: &DuePage) -> bool {
        page.is_in(&self.pager) || page.is_in(&self.backup)
    }

    pub(super) fn judge_page(&self, page: &DuePage) -> Verdict {
        if page.is_in(&self.pager) {
            return Verdict::Held("paged");
        }
        if page.is_in(&self.backup) {
            return Verdict::Held("paged by the backup");
        }
        if self.joins_open_incident(page) {
            return Verdict::Exempt("no page, since a fault had kept its last incident open");
        }

        if self.sender.alternates && page.firing > 0 {
            // A tocsin that lacks the last resolve sends the old start, which flushes the group at once.
            let delayed_until = Some(page.delayed_until.unwrap_or(page.due_at) + GROUP_INTERVAL);
            if (DuePage { delayed_until, ..*page }).is_in(&self.pager) {
                return Verdict::Exempt("late page, since only the other tocsin had the resolve");
            }
        }

        if self.has_missed_own_flush(page) {
            return Verdict::Exempt("late page, since another alert of its push flushed the group");
        }

        let Some(deadline) = page.delayed_until else {
            return Verdict::Violated(Violation::LostPage);
        };
        if self.sender.end(page.firing).is_some_and(|end| end <= deadline) {
            return Verdict::Exempt("no page, since its sender ended it before the deadline");
        }
        let unmuted_at = self.unmuted_at(page.firing);
        if !self.script.has_backup
            && self.sender.validity.is_none()
            && unmuted_at > page.pushed_at
            && self
                .faults(page.pushed_at.saturating_sub(RECONNECT), unmuted_at)
                .any(|it| it.period.end < unmuted_at)
        {
            return Verdict::Exempt("no page, since a forwarder resent it during its mute");
        }
        if self.has_misleading_counters(page) {
            return Verdict::Exempt("no page, since the counters showed another's success");
        }
        Verdict::Violated(Violation::LostPage)
    }

    /// Alertmanager flushes an old alert's group at once, and may do so before it has read the rest
    /// of the request. The other alerts of a delayed push then wait for the next flush.
    fn has_missed_own_flush(&self, page: &DuePage) -> bool {
        let Some(deadline) = page.delayed_until.filter(|_| self.sender.has_start) else {
            return false;
        };
        let sibling = |name: String| Notices::new(&self.observed.pager, &self.sender.group, &name);
        let next_flush = DuePage { delayed_until: Some(deadline + GROUP_INTERVAL), ..*page };
        next_flush.is_in(&self.pager)
            && self.sender.alert_names().any(|name| name != self.name && page.is_in(&sibling(name)))
    }

    fn joins_open_incident(&self, page: &DuePage) -> bool {
        // Without a closing, the last firing was muted, and only a fault can have paged for it.
        let closing = self.reference.closings().filter(|it| it.at <= page.due_at).last();
        let last = closing.map(|it| self.sender.firing_at(it.at - 1));
        let Some(last) = last.or_else(|| page.firing.checked_sub(1)) else { return false };

        let stays_open = |it: &Notices| it.is_open_at(page.pushed_at) && it.is_open_at(page.due_at);
        let has_fault = |from| self.faults(from, page.due_at).next().is_some();
        let last_pushed_at = self.sender.firings[last].pushes[0];

        let is_touched = page.delayed_until.is_some() || has_fault(last_pushed_at);
        (is_touched && stays_open(&self.pager))
            || (has_fault(page.pushed_at) && stays_open(&self.backup))
    }

    /// Returns true if the pager failed when the page was due and delivered another soon, and no
    /// log says which.
    fn has_misleading_counters(&self, page: &DuePage) -> bool {
        let expiry = self.sender.expiry(&self.sender.firings[page.firing]);
        !self.script.has_log
            && Some(expiry) <= page.delayed_until
            && self.faults(page.due_at, page.due_at).any(|it| it.disturbance.part() == Part::Pager)
            && self
                .observed
                .pager
                .iter()
                .any(|it| (page.pushed_at..expiry + GROUP_INTERVAL).contains(&it.at))
    }
}
