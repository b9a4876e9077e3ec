//! The escalation clocks of a source group.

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
    /// Keeps or starts the clocks of `ids`, and clears all others. Returns true if any changed.
    pub(crate) fn keep_running(&mut self, ids: Vec<AlertId>, now: Timestamp) -> bool {
        let started = |id: AlertId| {
            let index = id.search_in(&self.started, |(id, _)| *id);
            (id, index.map_or(now, |index| self.started[index].1))
        };
        let mut started: Vec<_> = ids.into_iter().map(started).collect();
        started.sort_unstable();
        std::mem::replace(&mut self.started, started) != self.started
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
            EscalateWhen::Unacknowledged => Timestamp::ZERO,
        }
    }

    /// Moves the clocks back with the system clock. The dispatcher moves `check_at`.
    pub(crate) fn set_back(&mut self, by: Duration) {
        self.started.iter_mut().for_each(|(_, started)| *started = *started - by);
        self.integration_added_at = (self.integration_added_at - by).max(Timestamp::ZERO);
    }
}
