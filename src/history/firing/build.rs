//! Builds a firing's record from the evidence.

use std::sync::Arc;
use std::time::Duration;

use super::evidence::FiringEvidence;
use super::own_path;
use super::record::{AtPagers, FiringRecord};
use crate::engine::ForwardStatus;
use crate::history::records::{NotificationOutcome as Stored, NotificationRecord};
use crate::model::{Forwarding, PagesMissed};

impl FiringEvidence<'_> {
    pub(crate) fn record(&self) -> FiringRecord {
        let (local, backup) = own_path::local_and_backup(self);
        FiringRecord {
            is_firing: self.end().is_none(),
            is_complete: self.missing.is_none(),
            forwarding: self.forwarding(),
            silence: self.silence.cloned(),
            pagers: self.at_pagers(),
            local,
            backup,
        }
    }

    fn forwarding(&self) -> Forwarding {
        let is_pages_missed = self.labels.and_then(PagesMissed::of).is_some();
        if is_pages_missed || self.rules.is_some_and(|rules| !rules.forwards()) {
            return Forwarding::Absent;
        }

        // The engine fills the gaps of the history.
        let statuses = self.current.iter().flat_map(|(live, alert)| live.at_alertmanagers(alert));
        let current = statuses.filter_map(|(_, status)| match status {
            ForwardStatus::Accepted => Some(Forwarding::Accepted(Duration::ZERO)),
            ForwardStatus::Rejected(_) => Some(Forwarding::Rejected),
            ForwardStatus::Pending | ForwardStatus::NotSent => None,
        });
        let recorded = self.forwarded.filter(|it| it.is_accepted());
        let known = recorded.or_else(|| current.chain(self.forwarded).min());

        // A resolve that arrives alone, as after a job's success, had no firing to lose.
        // A resolve's `endsAt` may be before the firing's arrival.
        let [fired, resolved] = self.times.received_at;
        let was_seen_firing =
            self.end().is_some_and(|end| end > self.times.accepted_at || fired < resolved);
        Forwarding::settle(known, self.is_pending, was_seen_firing && self.missing.is_none())
    }

    fn at_pagers(&self) -> Option<AtPagers> {
        let facts = match self.receiver {
            None => self.facts.cloned(),
            name => self.facts.and_then(|facts| facts.at_receiver(name)).map(Arc::new),
        };
        let paged_after = self.paged_after();

        let is_seen = facts.is_some() || paged_after.is_some() || self.logs.is_some();
        is_seen.then(|| AtPagers { facts, paged_after, logs: self.logs.cloned().map(Box::new) })
    }

    /// Suppose that a silence mutes an alert for 6m, until Alertmanager crashes and loses it. The page
    /// that follows is not 6m late. So the time counts from the first state after the last mute.
    fn paged_after(&self) -> Option<Duration> {
        let is_at_pager = |row: &&NotificationRecord| {
            row.firing
                && row.outcome.is_upstream()
                && self.is_asked_about(&row.receiver)
                && self.is_pager(&row.receiver, &row.integration)
        };

        let mut due_since = Some(self.times.accepted_at);
        for row in self.notifications.iter().rev().filter(is_at_pager) {
            match row.outcome {
                Stored::UpstreamNotified | Stored::UpstreamConfirmed => {
                    return Some(row.at.since(due_since.unwrap_or(row.at)));
                }
                Stored::UpstreamSilenced | Stored::UpstreamInhibited | Stored::UpstreamMuted => {
                    due_since = None;
                }
                Stored::UpstreamUnknown => {}
                _ => due_since = due_since.or(Some(row.at)),
            }
        }
        None
    }
}
