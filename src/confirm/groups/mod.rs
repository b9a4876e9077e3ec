//! Works out when Alertmanager flushes an alert's group, which its API does not show.
//!
//! Suppose that two receivers use PagerDuty. Alertmanager counts their failures together, and
//! counts one at 10:00:30. An alert for one of them was accepted at 10:00, and has no log entry at
//! 10:01:15.
//!
//! - If the alert is the first of its group, it was flushed at 10:00:30, after `group_wait`. So its
//!   own pager has failed, and tocsin can page the backup at once.
//! - If it joined a group that was flushed at 09:59, it is not due before 10:04. The failure is the
//!   other receiver's, and a page would be needless.
//!
//! An alert counts as the first only if neither the log, Alertmanager's list of alerts nor tocsin's
//! own alerts show an older group. `schedule` predicts the flushes for any other alert.

pub(super) mod schedule;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use super::expectation::{Expectation, group_keys, routes};
use super::listing::summary::Unmuted;
use super::round::Round;
use crate::engine::Plan;
use crate::engine::routing::route::group_key;
use crate::model::{IntegrationId, LabelSet, LogEntry, LogKey, Timestamp};

/// What the logs show about the groups, as last read.
#[derive(Debug, Default)]
pub(super) struct LogActivity {
    /// The log entries that list a firing alert, by group key.
    open_groups: HashMap<Arc<str>, Vec<OpenGroup>>,
}

/// A log entry that lists a firing alert. It outlives a group whose resolve was muted or lost.
#[derive(Debug)]
pub(super) struct OpenGroup {
    receiver: Arc<str>,
    /// The log entry's timestamp.
    pub(super) notified_at: Timestamp,
    /// Until when one of the log entry's alerts is known to fire.
    firing_until: Timestamp,
}

impl LogActivity {
    /// Takes a log entry, whose alerts are known to fire until `firing_until`.
    pub(super) fn add(&mut self, key: &LogKey, entry: &LogEntry, firing_until: Timestamp) {
        if !entry.firing.is_empty() {
            let receiver = Arc::clone(&key.integration.receiver);
            let open = self.open_groups.entry(Arc::clone(&key.group_key)).or_default();
            open.push(OpenGroup { receiver, notified_at: entry.timestamp, firing_until });
        }
    }

    /// The last notification of the alert's group at a receiver, if it has only one group there, and
    /// that is still open.
    pub(super) fn open_group(
        &self,
        plans: &[Arc<Plan>],
        labels: &LabelSet,
        receiver: &str,
    ) -> Option<&OpenGroup> {
        let keys = BTreeSet::from_iter(group_keys(plans, labels, receiver));
        if keys.len() > 1 {
            return None;
        }

        let entries = self.open_groups.get(keys.first()?.as_str())?.iter();
        entries.filter(|it| *it.receiver == *receiver).max_by_key(|it| it.notified_at)
    }
}

/// The time in which tocsin's own alerts kept a group alive at the Alertmanagers.
#[derive(Debug, Clone, Copy)]
struct Occupancy {
    since: Timestamp,
    until: Timestamp,
}

impl Occupancy {
    /// Returns true if an alert that was accepted at this time may have found the group past its
    /// first flush, and not yet removed. It then waits for `group_interval`.
    fn may_delay(self, accepted_at: Timestamp, expected: &Expectation) -> bool {
        let has_missed_first_flush =
            self.since < accepted_at && self.since + expected.group_wait <= accepted_at;
        has_missed_first_flush && self.until + expected.flush_within > accepted_at
    }
}

/// What is known about the groups of one entry in one round.
#[derive(Debug)]
pub(super) struct Groups<'a> {
    plans: &'a [Arc<Plan>],
    log: &'a LogActivity,
    /// By receiver and group key. Alertmanager's list cannot replace this, because tocsin asks only
    /// for the alerts of some names, and a group can have others.
    occupied: HashMap<(Arc<str>, String), Occupancy>,
}

impl<'a> Groups<'a> {
    pub(super) fn new(plans: &'a [Arc<Plan>], log: &'a LogActivity) -> Self {
        Self { plans, log, occupied: HashMap::new() }
    }

    /// Notes that an alert was in its groups at the pager's receiver during this time.
    pub(super) fn occupy(
        &mut self,
        labels: &LabelSet,
        pager: &IntegrationId,
        since: Timestamp,
        until: Timestamp,
    ) {
        for key in group_keys(self.plans, labels, &pager.receiver) {
            let known = self.occupied.entry((Arc::clone(&pager.receiver), key));
            let known = known.or_insert(Occupancy { since, until });
            known.since = known.since.min(since);
            known.until = known.until.max(until);
        }
    }

    /// The alert's open group at the pager's receiver, and its `group_interval`.
    pub(super) fn open_group(
        &self,
        labels: &LabelSet,
        pager: &IntegrationId,
    ) -> Option<(&OpenGroup, Duration)> {
        let group = self.log.open_group(self.plans, labels, &pager.receiver)?;
        let own = routes(self.plans, labels).filter(|it| it.options.receiver == pager.receiver);
        Some((group, own.map(|it| it.options.group_interval).max()?))
    }

    /// Returns true if the Alertmanagers list the alert, and flush it after `group_wait`.
    pub(super) fn is_first_in_group(
        &self,
        labels: &LabelSet,
        expected: &Expectation,
        accepted_at: Timestamp,
        listed: &Unmuted,
        round: &Round<'_>,
    ) -> bool {
        let Some(IntegrationId { receiver, .. }) = expected.integration() else { return false };

        // Alertmanager lacks the alert, or lists a much older one in its group.
        if listed.starts_at.is_none() || listed.group_age > expected.group_wait {
            return false;
        }
        // The log that is missing may have the group's last notification.
        if listed.unknown.is_some() {
            return false;
        }

        // A log entry shows that the group is older than the alert, unless it is from the alert's own
        // first flush. Another integration of the receiver may have got that one.
        let first_flush = accepted_at..accepted_at + expected.group_wait + round.margins.retries;
        let was_notified = |key: &str| {
            let mut entries = self.log.open_groups.get(key).into_iter().flatten();
            entries.any(|OpenGroup { receiver: to, notified_at: at, .. }| {
                to == receiver && (*at == accepted_at || !first_flush.contains(at))
            })
        };

        for route in routes(self.plans, labels).filter(|it| it.options.receiver == *receiver) {
            let key = group_key(&route.key, &route.options.group_labels(labels));
            // Alertmanager does not print `group_by: []`, so the route may have a single group.
            if was_notified(&key) || was_notified(&group_key(&route.key, &LabelSet::default())) {
                return false;
            }
            if let Some(occupied) = self.occupied.get(&(Arc::clone(receiver), key))
                && occupied.may_delay(accepted_at, expected)
            {
                return false;
            }
        }
        true
    }
}
