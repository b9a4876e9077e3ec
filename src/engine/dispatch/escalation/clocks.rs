//! Measures how long each alert of a group has gone unanswered, for the escalation rules.
//!
//! Suppose that a rule has `after: 15m`, and an alert is paged at 03:00. Its *clock* starts then,
//! and the alert escalates at 03:15. A mute, an acknowledgement or a resolve clears the clock, so
//! the 15m start over if the alert needs attention again.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::{AlertId, EscalateWhen, Escalation, Timestamp};

/// Snapshots store this type, so the order of its fields is part of the journal format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Clocks {
    /// Since when each alert has been firing, unmuted and unacknowledged at every flush. Sorted by
    /// id.
    pub(crate) started: Vec<(AlertId, Timestamp)>,
    /// When a reload last added an integration to the group's receiver. The new integration gets a
    /// full `after` before its alerts count as undelivered.
    pub(crate) integration_added_at: Timestamp,
    /// When the clocks are next compared with the rules.
    pub(crate) check_at: Option<Timestamp>,
}

impl Clocks {
    /// Keeps only these alerts' clocks. Each alert comes with whether its page has been attempted,
    /// and its clock restarts until then. Returns true if any changed.
    pub(crate) fn keep_running(&mut self, alerts: Vec<(AlertId, bool)>, now: Timestamp) -> bool {
        let started = |(id, was_attempted): (AlertId, bool)| {
            (id, self.find(id).filter(|_| was_attempted).map_or(now, |index| self.started[index].1))
        };
        let mut started: Vec<_> = alerts.into_iter().map(started).collect();
        started.sort_unstable();
        std::mem::replace(&mut self.started, started) != self.started
    }

    /// The index of an alert's clock, if it is running.
    pub(super) fn find(&self, id: AlertId) -> Option<usize> {
        id.search_in(&self.started, |(id, _)| *id).ok()
    }

    /// Clears a clock that started before `at`.
    pub(crate) fn clear_if_before(&mut self, id: AlertId, at: Timestamp) {
        if let Some(index) = self.find(id).filter(|index| self.started[*index].1 < at) {
            self.started.remove(index);
        }
    }

    /// When each alert is due under `rule`.
    pub(crate) fn deadlines<'a>(
        &'a self,
        rule: &Escalation,
    ) -> impl Iterator<Item = (AlertId, Timestamp)> + use<'a> {
        let (earliest, after) = (self.earliest_start(rule), rule.after);
        self.started.iter().map(move |(id, started)| (*id, earliest.max(*started) + after))
    }

    fn earliest_start(&self, rule: &Escalation) -> Timestamp {
        match rule.when {
            EscalateWhen::Undelivered => self.integration_added_at,
            EscalateWhen::Unacknowledged | EscalateWhen::Acknowledged => Timestamp::ZERO,
        }
    }

    /// Moves the clocks back with the system clock. The dispatcher moves `check_at`.
    pub(crate) fn set_back(&mut self, by: Duration) {
        self.started.iter_mut().for_each(|(_, started)| *started = *started - by);
        self.integration_added_at = (self.integration_added_at - by).max(Timestamp::ZERO);
    }
}
